//go:build unix

package replica

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

func TestAFullLedgerIsPurgedUpToItsNewestCompleteSnapshot(t *testing.T) {
	t.Parallel()
	client := ledgertest.Start(t)
	publisher, r := start(t, client, Options{}), start(t, client, Options{Purge: true})
	publisher.add(3)
	testkit.Must(t, publisher.Snapshot(t.Context()))
	appendRaw(t, client, markChannel, mark{token: newToken(), previous: unconditional}.encode()) // It has no end.
	r.state(3)
	r.noteFailure(vfs.ErrNoSpace)
	r.awaitLog("was purged up to its newest snapshot")
	if first, want := bounds(t, client).GetFirstIndex(), r.Status().Published.Index; first != want {
		t.Errorf("the log begins at %d, want %d", first, want)
	}
	start(t, client, Options{}).state(3)
	testkit.Eventually(t, "the advice to enlarge the disks", func() bool {
		r.noteFailure(vfs.ErrNoSpace)
		return strings.Contains(r.log.String(), "enlarge the members' disks")
	})
}

func TestAnOvertakenReplicaMakesRoomOrEnds(t *testing.T) {
	t.Parallel()
	client, disk := ledgertest.Start(t), memfs.New()
	disk.SetQuota(3 << 20)
	onDisk := func(r *testReplica) { r.folder.fs = disk }
	roomy := start(t, client, Options{Purge: true}, padded(2<<20))
	for count := range int64(2) { // The volume has room for one snapshot, but not for two.
		roomy.add(1)
		testkit.Must(t, roomy.Snapshot(t.Context()))
		small := start(t, client, Options{Dir: "/small"}, onDisk)
		small.state(count + 1)
		small.stop()
	}
	testkit.WantError(t, start(t, client, Options{Dir: "/smaller"}, onDisk).ended(), errDirectory)
}
