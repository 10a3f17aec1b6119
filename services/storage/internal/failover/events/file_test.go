package events

import (
	"context"
	"encoding/hex"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

func open(disk *memfs.FS) (*Journal, *File) {
	j := NewJournal("a")
	return j, OpenFile(j, disk, "/", slog.New(slog.DiscardHandler))
}

// withFile runs a scene in a bubble, beside a file that saves the journal until stop is called.
func withFile(t *testing.T, scene func(t *testing.T, j *Journal, disk *memfs.FS, stop func())) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.New()
		testkit.Must(t, durable.MkdirAll(disk, "/tandem"))
		j, f := open(disk)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = f.Run(ctx) })
		stop := func() { cancel(); running.Wait() }
		defer stop()
		scene(t, j, disk, stop)
	})
}

// wantSaved checks what a loss of power would leave after a time.
func wantSaved(t *testing.T, disk *memfs.FS, after time.Duration, want ...int64) {
	t.Helper()
	synctest.Sleep(after)
	j, _ := open(disk.CrashClone(memfs.OnlySynced))
	if got := epochsOf(j.List(nil)); !slices.Equal(got, want) {
		t.Errorf("the disk has %v, want %v", got, want)
	}
}

func TestEventsAreSavedInTime(t *testing.T) {
	withFile(t, func(t *testing.T, j *Journal, disk *memfs.FS, stop func()) {
		recordAt(j, behind, 1)
		wantSaved(t, disk, time.Second)
		recordAt(j, election, 2)
		wantSaved(t, disk, majorDelay, 2, 1)
		recordAt(j, behind, 3)
		wantSaved(t, disk, minorDelay, 3, 2, 1)
		before := disk.Ops()
		if synctest.Sleep(time.Hour); disk.Ops() != before {
			t.Error("an idle journal uses the disk")
		}
		recordAt(j, behind, 4)
		stop()
		wantSaved(t, disk, 0, 4, 3, 2, 1)
	})
}

func TestASaveLeavesTheLastSpaceToElections(t *testing.T) {
	withFile(t, func(t *testing.T, j *Journal, disk *memfs.FS, _ func()) {
		disk.SetQuota(spareSpace)
		recordAt(j, election, 1)
		if wantSaved(t, disk, time.Minute); disk.Used() > 0 {
			t.Errorf("%d bytes of a nearly full disk are used", disk.Used())
		}
		disk.SetQuota(0)
		wantSaved(t, disk, minorDelay, 1)
	})
}

func TestAFailedSaveIsRepeated(t *testing.T) {
	withFile(t, func(t *testing.T, j *Journal, disk *memfs.FS, _ func()) {
		disk.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindSync {
				return memfs.FailBefore(nil)
			}
			return memfs.Proceed
		})
		recordAt(j, election, 1)
		wantSaved(t, disk, time.Minute)
		disk.SetHook(nil)
		wantSaved(t, disk, minorDelay, 1)
	})
}

func TestNobodyWaitsForAHangingDisk(t *testing.T) {
	withFile(t, func(t *testing.T, j *Journal, disk *memfs.FS, _ func()) {
		hang := testkit.HangSyncs(t, disk)
		recordAt(j, election, 1)
		hang.Await()
		hang.Meanwhile("an event", func() error {
			recordAt(j, election, 2)
			if n := len(j.List(nil)); n != 2 {
				t.Errorf("%d events are listed", n)
			}
			return nil
		})
		hang.End()
		wantSaved(t, disk, majorDelay, 2, 1)
	})
}

func TestABrokenFileIsReplaced(t *testing.T) {
	withFile(t, func(t *testing.T, j *Journal, disk *memfs.FS, _ func()) {
		testkit.Must(t, durable.WriteFile(disk, "/"+FileName, []byte("no events")))
		wantSaved(t, disk, 0)
		recordAt(j, election, 1)
		wantSaved(t, disk, majorDelay, 1)
	})
}

func TestTheExampleOfTheFormatIsRead(t *testing.T) {
	page, err := os.ReadFile("FORMAT.md")
	testkit.Must(t, err)
	example := strings.TrimPrefix(strings.Split(string(page), "```")[1], "hex")
	data, err := hex.DecodeString(strings.Join(strings.Fields(example), ""))
	testkit.Must(t, err)
	disk := memfs.New()
	testkit.Must(t, durable.WriteNote(disk, "/"+FileName, data))
	j, _ := open(disk)
	got := j.List(nil)
	if len(got) != 1 || got[0].GetKind() != election || got[0].GetNode() != "b:1" || got[0].GetEpoch() != 2 {
		t.Fatalf("got %v", got)
	}
	recordAt(j, behind, 1)
	for _, e := range j.List(nil) {
		if len(e.GetId()) != 24 || !strings.HasPrefix(e.GetId(), "000000003b9aca00") || e.GetTime().GetSeconds() != 1 {
			t.Errorf("the id or the time of %v differs from the example", e)
		}
	}
}
