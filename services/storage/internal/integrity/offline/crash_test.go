package offline_test

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/offline"
)

// findingsAbout returns the findings about a file, or of bad records.
func findingsAbout(found []check.Finding, file string) (about []check.Finding) {
	for _, f := range found {
		if f.File == file && (file != "" || f.Kind == check.BadRecord) {
			about = append(about, f)
		}
	}
	return about
}

// What a crash leaves and the next start puts right is a note. The same after a clean stop is damage.
func TestWhatACrashLeaves(t *testing.T) {
	for _, tc := range []struct {
		name, file string
		spoil      func(t *testing.T, fsys *memfs.FS, end int64)
	}{
		{"a hole where nothing was durable yet", "", func(t *testing.T, fsys *memfs.FS, _ int64) {
			f, err := fsys.OpenFile("/s/commitlog/00000000000000016384", os.O_RDWR, 0)
			testkit.Must(t, err)
			_, err = f.WriteAt(make([]byte, 1000), 2000)
			testkit.Must(t, err)
			testkit.Must(t, f.Close())
		}},
		{"slaves had more than the disk", "checkpoint", func(t *testing.T, fsys *memfs.FS, end int64) {
			c, err := checkpoint.Load(fsys, "/s/checkpoint")
			testkit.Must(t, err)
			c.Set(checkpoint.Confirm, end+5000)
			testkit.Must(t, c.Write())
		}},
		{"an epoch began before a flush", "tandem/lineage", func(t *testing.T, fsys *memfs.FS, end int64) {
			history := epochs.History{{Epoch: 1, ID: 7}, {Epoch: 2, Start: end + 5000, ID: 8}}
			data, err := epoch.Lineage{Role: epoch.RoleSyncMaster, Epochs: history, WasWritable: true}.MarshalText()
			testkit.Must(t, err)
			testkit.Must(t, durable.MkdirAll(fsys, "/s/tandem"))
			testkit.Must(t, durable.WriteChecked(fsys, "/s/tandem/lineage", data))
		}},
	} {
		for _, clean := range []bool{false, true} {
			fsys, l := slave(t, all)
			end := l.End()
			left := fsys.CrashClone(memfs.All)
			if clean {
				testkit.Must(t, l.Close(true))
				left = fsys
			}
			tc.spoil(t, left, end)
			r, found := inspect(t, left, "/s")
			if about := findingsAbout(found, tc.file); len(about) != 1 || about[0].Harmless == clean || r.DamageCount > 0 != clean {
				t.Errorf("%s, clean stop %t: %+v", tc.name, clean, found)
			}
		}
	}
}

// A hole in a log whose machine has not gone down is not truncated by the next start, and so it is damage: in a copy of a running node too.
func TestAHoleIsWhatTheNextStartMakesOfIt(t *testing.T) {
	for _, run := range []string{"boot", "another boot"} {
		fsys, l := slave(t, all)
		end := l.End()
		left := fsys.CrashClone(memfs.All)
		f, err := left.OpenFile("/s/commitlog/00000000000000016384", os.O_RDWR, 0)
		testkit.Must(t, err)
		_, err = f.WriteAt(make([]byte, 1000), 2000)
		testkit.Must(t, errors.Join(err, f.Close()))
		var found []check.Finding
		r, err := offline.Check(t.Context(), left, "/s", offline.Options{
			BootID: run, Now: time.Now(), OnFinding: func(f check.Finding) error { found = append(found, f); return nil },
		})
		testkit.Must(t, err)
		l, rec, err := commitlog.Open(left, "/s", commitlog.Options{BootID: run})
		testkit.Must(t, err)
		testkit.Must(t, l.Close(false))
		about := findingsAbout(found, "")
		if kept := rec.End == end; kept != (run == "boot") || len(about) != 1 ||
			about[0].Harmless == kept || r.DamageCount > 0 != kept {
			t.Errorf("%s: the start has kept %t: %+v", run, kept, found)
		}
	}
}

// A slave's flush may end within a record. A hole in the rest of it is no damage, and the next start truncates there.
func TestAHoleInTheRecordAtTheFlushedEnd(t *testing.T) {
	src := some()
	second := record.Claims(src)
	flushed, third := second+100, second+record.Claims(src[second:])
	for hole, harmless := range map[int]bool{flushed: true, third - 20: true, 100: false} {
		fsys, l := slave(t, func(int) int { return flushed })
		testkit.Must(t, l.Close(false))
		const file = "/s/commitlog/00000000000000000000"
		testkit.PatchFile(t, fsys, file, 0, src[:fileSize/2])
		testkit.PatchFile(t, fsys, file, int64(hole), make([]byte, 20))
		r, found := inspect(t, fsys, "/s")
		if about := findingsAbout(found, ""); len(about) == 0 || about[0].Harmless != harmless ||
			r.DamageCount > 0 == harmless {
			t.Errorf("a hole at %d: %+v", hole, found)
		}
	}
}

// The process ended between a truncation and the lineage that knows of it: what is missing was kept. Without that it is damage.
func TestATruncationThatTheLineageDoesNotKnow(t *testing.T) {
	for _, keep := range []bool{true, false} {
		fsys, l := slave(t, all)
		end := l.End()
		lin := epoch.NewLineage(epoch.StartupFacts{Role: epoch.RoleSlave, End: end})
		lin.DurableEnd = end
		data, err := lin.MarshalText()
		testkit.Must(t, err)
		testkit.Must(t, durable.MkdirAll(fsys, "/s/tandem"))
		testkit.Must(t, durable.WriteChecked(fsys, "/s/tandem/lineage", data))
		if keep {
			_, err := l.Rollback(8<<10, 7, 1<<30)
			testkit.Must(t, err)
		}
		testkit.Must(t, l.Truncate(8<<10))
		r, found := inspect(t, fsys.CrashClone(memfs.All), "/s")
		if about := findingsAbout(found, "tandem/lineage"); len(about) != 1 ||
			about[0].Harmless != keep || r.DamageCount > 0 == keep {
			t.Errorf("kept %t: %+v", keep, found)
		}
	}
}

// A crash may leave queue files that are still empty, and no others.
func TestEmptyQueueFiles(t *testing.T) {
	fsys, l := slave(t, all)
	testkit.Must(t, durable.MkdirAll(fsys, "/s/consumequeue/Topic/0"))
	f, err := fsys.OpenFile("/s/consumequeue/Topic/0/00000000000000000000", os.O_RDWR|os.O_CREATE, 0o644)
	testkit.Must(t, err)
	testkit.Must(t, f.Close())
	left := fsys.CrashClone(memfs.All)
	if r, found := inspect(t, left, "/s"); r.DamageCount > 0 || r.QueueCount != 1 {
		t.Errorf("%+v: %+v", r, found)
	}
	testkit.Must(t, l.Close(false))
	l, _, err = commitlog.Open(left, "/s", commitlog.Options{})
	testkit.Must(t, err)
	testkit.Must(t, l.Close(true))
	if r, found := inspect(t, left, "/s"); r.DamageCount > 0 || r.UndispatchedRecords != 80 || len(found) != 2 { // the next start builds the queues
		t.Errorf("after a clean stop: %+v: %+v", r, found)
	}
}
