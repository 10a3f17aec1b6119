package durable_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

func TestAReserveServesAgainAndAgainBesideAnotherWriter(t *testing.T) {
	disk := fullDisk(t, 1)
	reserve := durable.Reserve{FS: disk, Path: "x.reserve"}
	testkit.WantError(t, reserve.WriteChecked("x", nil), vfs.ErrNoSpace)
	disk.SetQuota(0)
	testkit.Must(t, reserve.Keep())
	old := before
	for i := range 5 {
		var crashes []*memfs.FS
		disk.SetHook(func(memfs.Op) memfs.Action {
			disk.SetQuota(disk.Used()) // The other writer takes every free block at once.
			crashes = append(crashes, disk.Fork(), disk.CrashClone(memfs.OnlySynced), disk.CrashClone(memfs.Torn(1)))
			return memfs.Proceed
		})
		after := fmt.Sprint("version ", i)
		testkit.Must(t, reserve.WriteChecked("x", []byte(after)))
		disk.SetHook(nil)
		for j, crashed := range append(crashes, disk.CrashClone(memfs.OnlySynced)) {
			data, source, err := durable.ReadChecked(crashed, "x")
			if err != nil || source != durable.Main || string(data) != after && (string(data) != old || j == len(crashes)) {
				t.Errorf("crash %d of write %d leaves %q from source %d, %v", j, i, data, source, err)
			}
		}
		old = after
	}
}

func TestAReserveBecomesAFileThatIsWrittenForTheFirstTime(t *testing.T) {
	disk := memfs.New()
	reserve := durable.Reserve{FS: disk, Path: "x.reserve"}
	testkit.Must(t, reserve.Keep())
	disk.SetQuota(disk.Used())
	testkit.Must(t, reserve.WriteFile("x", []byte("first")))
	if data := testkit.ReadFile(t, disk.CrashClone(memfs.OnlySynced), "x"); string(data) != "first" {
		t.Errorf("the disk has %q", data)
	}
}

type withoutExchange struct{ vfs.FS }

func (withoutExchange) Exchange(string, string) error { return errors.ErrUnsupported }

func TestAReserveServesOnceWhereFilesCannotBeExchanged(t *testing.T) {
	disk := memfs.New()
	reserve := durable.Reserve{FS: withoutExchange{disk}, Path: "x.reserve"}
	testkit.Must(t, reserve.WriteFile("x", []byte("first")))
	testkit.Must(t, reserve.Keep())
	disk.SetQuota(disk.Used())
	testkit.Must(t, reserve.WriteFile("x", []byte("second")))
	if data := testkit.ReadFile(t, disk.CrashClone(memfs.OnlySynced), "x"); string(data) != "second" {
		t.Errorf("the disk has %q", data)
	}
}
