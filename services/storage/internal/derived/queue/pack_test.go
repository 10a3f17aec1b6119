package queue

import (
	"errors"
	"io/fs"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/queuefile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/summary"
)

// shelfRig has a log of messages of topic T, as gather makes them, in files of five units.
type shelfRig struct {
	*Set

	t       *testing.T
	fs      *memfs.FS
	deleted bool
	reread  bool // the last start has read some of the log again
}

func startShelfRig(t *testing.T, fsys *memfs.FS, first, messages int64) *shelfRig {
	t.Helper()
	r := &shelfRig{t: t, fs: fsys, deleted: true}
	r.Set = open(t, fsys, Options{FileSize: 100, Deleted: func(string) (bool, bool) { return r.deleted, true }})
	from, err := r.Resume(100*first, 100*messages)
	testkit.Must(t, err)
	r.reread = from < 100*messages
	gather(t, r.Set, from/100, messages)
	testkit.Must(t, r.Settle(true))
	return r
}

func (r *shelfRig) tick(times int) {
	r.t.Helper()
	for range times {
		testkit.Must(r.t, errors.Join(r.Flush(), r.Tidy()))
	}
}

func (r *shelfRig) has(name string) bool {
	_, err := r.fs.Stat("/s/" + name)
	return !errors.Is(err, fs.ErrNotExist)
}

func (r *shelfRig) expect(when string, files bool, units int64) {
	r.t.Helper()
	if got := r.has("consumequeue/T"); got != files || r.has(queuefile.PackedFileName) == files {
		r.t.Errorf("%s: the topic has a folder: %t; there is a shelf: %t", when, got, r.has(queuefile.PackedFileName))
	}
	checkUnits(r.t, r.Lookup("T", 0), units)
}

func TestADeletedTopicKeepsItsUnitsWithoutFiles(t *testing.T) {
	for _, n := range []int64{1, 10, 12} {
		r := startShelfRig(t, newFS(t), 0, n)
		r.tick(1)
		r.expect("just deleted", true, n)
		r.tick(1)
		r.expect("deleted", false, n)

		testkit.Must(t, r.Close())
		if r = startShelfRig(t, r.fs, 0, n); r.reread {
			t.Error("a restart has read the log")
		}
		r.expect("restarted", false, n)

		testkit.Must(t, errors.Join(r.Close(), summary.Remove(r.fs, "/s")))
		r = startShelfRig(t, r.fs, 0, n)
		r.tick(2)
		r.expect("rebuilt", false, n)

		gather(t, r.Set, n, n+7)
		r.tick(1)
		r.expect("written to", true, n+7)
		r.tick(1)
		testkit.Must(t, r.Truncate(100*(n+1)))
		r.tick(1)
		r.expect("truncated", true, n+1)

		r.tick(1)
		r.deleted = false
		r.tick(2)
		r.expect("created again", true, n+1)
		if r = startShelfRig(t, r.fs.CrashClone(memfs.OnlySynced), 0, n+1); r.reread {
			t.Error("the files that have come back are not durable")
		}
		r.expect("after a power loss", true, n+1)
	}
}

func TestAShelvedQueueFollowsRetention(t *testing.T) {
	for _, first := range []int64{7, 12} {
		r := startShelfRig(t, newFS(t), 0, 12)
		r.tick(2)
		testkit.Must(t, r.DropBefore(func() int64 { return 100 * first }))
		r.tick(1)
		testkit.Must(t, r.Close())
		r = startShelfRig(t, r.fs, first, 12)
		if q := r.Lookup("T", 0); r.reread || r.has("consumequeue/T") || q.Min() != first || q.Max() != 12 {
			t.Errorf("log from %d on: the queue has %d to %d; read again: %t", first, q.Min(), q.Max(), r.reread)
		}
		gather(t, r.Set, 12, 13)
		r.tick(1)
		if units := all(t, r.Lookup("T", 0)); int64(len(units)) != 13-first || units[0].LogOffset != 100*first {
			t.Errorf("log from %d on: %v", first, units)
		}
	}
}

func TestTheShelfShrinksWithTheLog(t *testing.T) {
	const n = 60_000
	fsys := newFS(t)
	s := open(t, fsys, Options{Deleted: func(string) (bool, bool) { return true, true }})
	r := &shelfRig{Set: s, t: t, fs: fsys}
	gather(t, s, 0, n)
	testkit.Must(t, s.Settle(true))
	r.tick(2)
	testkit.Must(t, s.DropBefore(func() int64 { return 100 * (n - 2) }))
	r.tick(1)
	want := []Unit{{LogOffset: 100 * (n - 2), Size: 100}, {LogOffset: 100 * (n - 1), Size: 100}}
	size, got := len(testkit.ReadFile(t, fsys, "/s/"+queuefile.PackedFileName)), all(t, s.Lookup("T", 0))
	if size > 100 ||
		!slices.Equal(got, want) {
		t.Errorf("%d bytes for %v", size, got)
	}
}

func TestNoCrashAroundTheShelfLosesAUnit(t *testing.T) {
	r := startShelfRig(t, newFS(t), 0, 12)
	r.tick(1)
	var crashes []*memfs.FS
	r.fs.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind.Mutates() {
			crashes = append(crashes, r.fs.CrashClone(memfs.OnlySynced), r.fs.CrashClone(memfs.All),
				r.fs.CrashClone(memfs.Torn(uint32(op.N))))
		}
		return memfs.Action{}
	})
	testkit.Must(t, r.Tidy())
	r.deleted = false
	testkit.Must(t, r.Tidy())
	r.fs.SetHook(nil)
	if len(crashes) < 30 {
		t.Fatalf("only %d crashes", len(crashes))
	}
	for _, fsys := range crashes {
		after := startShelfRig(t, fsys, 0, 12)
		checkUnits(t, after.Lookup("T", 0), 12)
		after.tick(2)
		after.expect("after a crash", false, 12)
	}
}

func TestAFullDiskLeavesAQueueWhereItIs(t *testing.T) {
	r := startShelfRig(t, newFS(t), 0, 12)
	r.tick(1)
	for _, deleted := range []bool{true, false} {
		r.deleted = deleted
		r.fs.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindWrite {
				return memfs.FailBefore(vfs.ErrNoSpace)
			}
			return memfs.Action{}
		})
		testkit.Must(t, r.Tidy())
		if r.has("consumequeue/T") != deleted {
			t.Errorf("deleted %t: the queue has moved", deleted)
		}
		checkUnits(t, r.Lookup("T", 0), 12)
		r.fs.SetHook(nil)
		r.tick(2)
		r.expect("with space", !deleted, 12)
	}
}

func TestAPutWhileAQueueIsShelvedStays(t *testing.T) {
	r := startShelfRig(t, newFS(t), 0, 12)
	r.tick(1)
	hang := testkit.HangOn(t, r.fs, func(op memfs.Op) bool { return op.Kind == memfs.KindSync })
	done := make(chan error)
	go func() { done <- r.Tidy() }()
	hang.Await()
	gather(t, r.Set, 12, 13)
	hang.End()
	testkit.Must(t, <-done)
	r.expect("written to meanwhile", true, 13)
}
