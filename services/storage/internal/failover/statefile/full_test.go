package statefile

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

func TestANodeWithAFullDiskPromisesAndIsNoCandidate(t *testing.T) {
	disk := memfs.New()
	f := opened(t, disk)
	next := sampleLineage()
	next.DurableEnd = 200
	if err := f.WriteLineage(next); err != nil {
		t.Fatal(err)
	}
	disk.SetQuota(disk.Used())
	for next = epoch.AfterStepDown(next); next.Promised.Number < 12; {
		next.Promised.Number++
		if err := f.WriteLineage(next); err != nil {
			t.Fatalf("promise %d: %v", next.Promised.Number, err)
		}
	}
	next.CandidateEpoch = epochs.Key{Number: 13, ID: 13}
	if err := f.WriteLineage(next); !vfs.IsScarce(err) {
		t.Errorf("a candidacy: %v", err)
	}
	l, _, backup, err := New(disk.CrashClone(memfs.OnlySynced), "root").ReadLineage()
	if err != nil || backup || l.Role != epoch.RoleSlave || l.Promised.Number != 12 || l.CandidateEpoch.Number != 0 {
		t.Errorf("the disk has %+v, from the backup: %t, %v", l, backup, err)
	}
}
