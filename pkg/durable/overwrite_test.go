package durable_test

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

const before = "the data before"

// fullDisk has no free byte, and the file x, which was written so many times.
func fullDisk(t *testing.T, writes int) *memfs.FS {
	t.Helper()
	disk := memfs.New()
	for range writes {
		testkit.Must(t, durable.WriteChecked(disk, "x", []byte(before)))
	}
	disk.SetQuota(disk.Used())
	return disk
}

func TestOverwriteSurvivesACrashAtEachStep(t *testing.T) {
	for _, after := range []string{"short", before + ", and more"} {
		disk := fullDisk(t, 2)
		var crashes []*memfs.FS
		disk.SetHook(func(memfs.Op) memfs.Action {
			crashes = append(crashes, disk.Fork(), disk.CrashClone(memfs.OnlySynced), disk.CrashClone(memfs.Torn(1)))
			return memfs.Proceed
		})
		testkit.Must(t, durable.OverwriteChecked(disk, "x", []byte(after)))
		disk.SetHook(nil)
		for i, crashed := range crashes {
			data, source, err := durable.ReadChecked(crashed, "x")
			if err != nil || string(data) != after && (string(data) != before || source != durable.Main) {
				t.Errorf("crash %d leaves %q from source %d, %v", i, data, source, err)
			}
		}
		data, source, err := durable.ReadChecked(disk.CrashClone(memfs.OnlySynced), "x")
		if err != nil || string(data) != after || source != durable.Main {
			t.Errorf("the disk has %q from source %d, %v", data, source, err)
		}
	}
}

func TestOverwriteThatNeedsSpaceChangesNothing(t *testing.T) {
	for writes, after := range map[int]string{1: "no backup", 2: strings.Repeat("another block ", 10_000)} {
		disk := fullDisk(t, writes)
		if err := durable.OverwriteChecked(disk, "x", []byte(after)); !vfs.IsScarce(err) {
			t.Errorf("%.13s: %v", after, err)
		}
		data, source, err := durable.ReadChecked(disk, "x")
		if err != nil || string(data) != before || source != durable.Main {
			t.Errorf("%.13s: the disk has %q from source %d, %v", after, data, source, err)
		}
	}
}
