package entrylog_test

import (
	"bytes"
	"errors"
	"runtime"
	gosync "sync"
	"sync/atomic"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
)

// TestDiskFullAndBack fills the disk: nothing of a refused batch is in the log, reading and restarting work, and after
// space was made the log goes on by itself.
func TestDiskFullAndBack(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	testkit.Must(t, l.SaveHard(raft.HardState{Term: 1, Vote: "n0", Voter: true}))
	appendTo(t, l, made(0, 10, 1))
	fsys.SetQuota(fsys.Used() + 2*dataSize)
	var full error
	for full == nil {
		batch := made(l.Last()+1, 30, 1)
		before := l.Last()
		if full = l.Append(batch); full != nil && l.Last() != before {
			t.Fatalf("refused, but the log goes to %d", l.Last())
		}
	}
	testkit.WantError(t, full, vfs.ErrNoSpace)
	testkit.WantError(t, l.Reserve(1000, 3*dataSize), vfs.ErrNoSpace)
	testkit.Must(t, errors.Join(l.Sync(), l.Err()))
	want := contents(t, l)
	fsys.SetQuota(1) // nothing more at all
	left := killed(fsys)
	l2, r := open(t, left, options())
	if err := same(contents(t, l2), want); err != nil || !r.Voter {
		t.Fatalf("restarted on a full disk: %v, %+v", err, r)
	}
	testkit.WantError(t, l2.Append(made(l2.Last()+1, 30, 1)), vfs.ErrNoSpace)
	left.SetQuota(0)
	appendTo(t, l2, made(l2.Last()+1, 30, 1))
	closeLog(t, l2)
	fsys.SetQuota(0)
	testkit.Must(t, l.Reserve(1000, 3*dataSize))
	more := made(l.Last()+1, 60, 1)
	appendTo(t, l, more)
	testkit.Must(t, same(contents(t, l), append(want, more...)))
	closeLog(t, l)
	l, r = open(t, fsys, options())
	if r.TailCleared || r.Last != raft.Index(len(want)+59) {
		t.Errorf("%+v", r)
	}
	closeLog(t, l)
}

// TestARefusedBatchIsGoneAfterAStop: on a full copy-on-write disk what was written of it cannot be overwritten at once.
func TestARefusedBatchIsGoneAfterAStop(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	appendTo(t, l, made(0, 3, 1))
	written := false
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		switch {
		case op.Kind == memfs.KindWritev && !written:
			written = true
			return memfs.FailAfter(vfs.ErrNoSpace)
		case op.Kind == memfs.KindWrite || op.Kind == memfs.KindZero:
			return memfs.FailBefore(vfs.ErrNoSpace)
		}
		return memfs.Proceed
	})
	testkit.WantError(t, l.Append(made(3, 3, 1)), vfs.ErrNoSpace)
	fsys.SetHook(nil)
	closeLog(t, l)
	l, r := open(t, fsys, options())
	if r.Last != 2 || !r.Clean || r.TailCleared {
		t.Errorf("%+v", r)
	}
	closeLog(t, l)
}

// TestReservedSpaceIsEnough: after Reserve a batch of those entries and bytes finds its place whatever the sizes are.
func TestReservedSpaceIsEnough(t *testing.T) {
	for _, size := range []int{49, 100, 1000, 2700, 4000, 4090, dataSize/2 - 4, dataSize - 9, dataSize - 8} {
		for _, n := range []int{1, 2, 5, 17} {
			fsys := memfs.New()
			l, _ := open(t, fsys, options())
			appendTo(t, l, made(0, 12, 1))
			var batch []raft.Entry
			for i := range n {
				p := entry.New(0, bytes.Repeat([]byte("x"), size-entry.HeaderSize))
				batch = append(batch, raft.Entry{Index: raft.Index(12 + i), Term: 1, Size: size, Payload: p})
			}
			testkit.Must(t, l.Reserve(n, int64(n*size)))
			fsys.SetQuota(fsys.Used())
			if err := l.Append(batch); err != nil {
				t.Fatalf("%d entries of %d bytes: %v", n, size, err)
			}
			fsys.SetQuota(0)
			closeLog(t, l)
			l, r := open(t, fsys, options())
			checkStart(t, l, r)
			closeLog(t, l)
		}
	}
}

// TestReserveNotesHowFarIsWritten: that takes space of its own, which an append that was promised room must not have to wait for.
func TestReserveNotesHowFarIsWritten(t *testing.T) {
	testmark.Sequential(t)
	fsys, o := memfs.New(), options()
	o.DataFileSize = 160 << 20
	l, _ := open(t, fsys, o)
	appendTo(t, l, made(0, 1, 1))
	fsys.SetQuota(fsys.Used())
	large := entry.New(0, make([]byte, 1<<20))
	var err error
	for err == nil {
		if err = l.Reserve(1, int64(len(large))); err == nil {
			appendTo(t, l, []raft.Entry{{Index: l.Last() + 1, Term: 1, Size: len(large), Payload: large}})
		}
	}
	testkit.WantError(t, err, vfs.ErrNoSpace)
	fsys.SetQuota(0)
	if err := l.Reserve(1, int64(len(large))); err != nil {
		t.Error(err)
	}
	closeLog(t, l)
}

func TestWhatDoesNotFollowIsRefused(t *testing.T) {
	l, _ := open(t, memfs.New(), options())
	appendTo(t, l, made(0, 10, 3))
	large := entry.New(0, make([]byte, dataSize-7-entry.HeaderSize))
	short := made(10, 1, 3)
	short[0].Size--
	fat := noOp(10, 3)
	fat[0].Size++
	for name, c := range map[string]struct {
		batch []raft.Entry
		err   error
	}{
		"gap":      {made(11, 1, 3), entrylog.ErrOrder},
		"repeated": {made(9, 1, 3), entrylog.ErrOrder},
		"old term": {made(10, 1, 2), entrylog.ErrOrder},
		"hole":     {append(made(10, 1, 3), made(12, 1, 3)...), entrylog.ErrOrder},
		"large":    {[]raft.Entry{{Index: 10, Term: 3, Size: len(large), Payload: large}}, entrylog.ErrTooLarge},
		"short":    {short, entrylog.ErrPayload},
		"no-op":    {fat, entrylog.ErrPayload},
	} {
		if err := l.Append(c.batch); !errors.Is(err, c.err) || l.Last() != 9 {
			t.Errorf("%s: %v, last %d", name, err, l.Last())
		}
	}
	testkit.Must(t, l.Checkpoint(7))
	testkit.WantError(t, l.Truncate(truncateTo(6, 3)), entrylog.ErrCommitted)
	testkit.WantError(t, l.Truncate(truncateTo(10, 3)), entrylog.ErrOutOfRange)
	testkit.WantError(t, l.Purge(9, 0), entrylog.ErrOutOfRange) // not durable
	testkit.WantError(t, l.Purge(raft.NoIndex, 10), entrylog.ErrOutOfRange)
	sync(t, l)
	for _, i := range []raft.Index{-1, 10} {
		_, _, _, err := l.View(i, 1, 1)
		testkit.WantError(t, err, entrylog.ErrOutOfRange)
	}
	if l.Err() != nil || l.Last() != 9 {
		t.Fatal(l.Err())
	}
	appendTo(t, l, made(10, 1, 3))
	closeLog(t, l)
	testkit.WantError(t, l.Append(made(11, 1, 3)), entrylog.ErrClosed)
	_, _, _, err := l.View(1, 1, 1)
	testkit.WantError(t, err, entrylog.ErrClosed)
	for _, o := range []entrylog.Options{{DataFileSize: 100}, {IndexFileSize: 4097}, {MaxEntry: 48}, {MaxEntry: 4<<20 + 1}} {
		if _, _, err := entrylog.Open(memfs.New(), root, o); errdefs.ReasonOf(err) != "INVALID_FIELD" {
			t.Errorf("%+v is taken: %v", o, err)
		}
	}
}

// TestTruncatedEntriesStayTruncated: the old leader's entries are gone for good once another leader's are in their place.
func TestTruncatedEntriesStayTruncated(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	appendTo(t, l, made(0, 100, 1))
	sync(t, l)
	testkit.Must(t, errors.Join(l.Checkpoint(40), l.SaveHard(raft.HardState{Term: 2, Voter: true}), l.Truncate(truncateTo(41, 1))))
	for _, left := range []*memfs.FS{powerLoss(fsys), killed(fsys)} {
		l, r := open(t, left, options())
		if r.Last != 41 || r.Committed != 40 {
			t.Errorf("%+v", r)
		}
		appendTo(t, l, made(42, 1, 2))
		closeLog(t, l)
		l, r = open(t, left, options())
		if r.Last != 42 || r.Runs[1] != (raft.Run{First: 42, Term: 2}) {
			t.Errorf("%+v", r)
		}
		closeLog(t, l)
	}
	closeLog(t, l)
}

// TestAsyncLosesItsVoteWithTheMachine: what was acknowledged before it was durable may be gone, but only when the machine
// went down, not the process.
func TestAsyncLosesItsVoteWithTheMachine(t *testing.T) {
	o := options()
	hard := raft.HardState{Term: 4, Vote: "n1", Voter: true, Key: 7}
	for _, c := range []struct {
		boot  string
		clean bool
		sync  bool
		voter bool
	}{{boot, false, false, true}, {"boot-2", false, false, false}, {"", false, false, false}, {"boot-2", true, false, true}, {"boot-2", false, true, true}} {
		o.Async = !c.sync
		fsys := memfs.New()
		l, _ := open(t, fsys, o)
		testkit.Must(t, l.SaveHard(hard))
		appendTo(t, l, made(0, 10, 4))
		left := killed(fsys)
		closeLog(t, l)
		if c.clean {
			left = fsys
		}
		o2 := o
		o2.BootID = c.boot
		for range 2 { // also at the start after that
			l, r := open(t, left, o2)
			if r.Voter != c.voter || r.Term != 4 || (r.Vote == "n1") != c.voter {
				t.Errorf("%+v: %+v", c, r)
			}
			closeLog(t, l)
		}
	}
}

// TestOpenMakesDurableWhatItFound: the node will answer for it, though the process before had not synced it.
func TestOpenMakesDurableWhatItFound(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	appendTo(t, l, made(0, 30, 1))
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindWritev {
			return memfs.FailBefore(nil)
		}
		return memfs.Proceed
	})
	testkit.WantError(t, l.Append(made(30, 2, 1)), entrylog.ErrFaulted)
	fsys.SetHook(nil)
	closeLog(t, l) // as a process that ends: nothing is synced
	l, _ = open(t, fsys, options())
	l2, r := open(t, powerLoss(fsys), options())
	if r.Last != 29 {
		t.Errorf("%d entries are durable", r.Last+1)
	}
	closeLog(t, l2)
	closeLog(t, l)
}

// TestSyncPromisesWhatWasThere: entries that are appended while a sync runs are not counted as durable.
func TestSyncPromisesWhatWasThere(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	appendTo(t, l, made(0, 5, 1))
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindSync && l.Last() == 4 {
			appendTo(t, l, made(5, 5, 1))
		}
		return memfs.Proceed
	})
	sync(t, l)
	if l.Synced() != 4 || l.Last() != 9 {
		t.Errorf("synced %d of %d", l.Synced(), l.Last())
	}
	closeLog(t, l)
}

// TestFailedSyncIsTheEnd: it is never tried again, and reading goes on.
func TestFailedSyncIsTheEnd(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	appendTo(t, l, made(0, 5, 1))
	syncs := 0
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindSync {
			syncs++
			return memfs.FailBefore(nil)
		}
		return memfs.Proceed
	})
	testkit.WantError(t, l.Sync(), entrylog.ErrFaulted)
	for _, err := range []error{l.Sync(), l.Append(made(5, 1, 1)), l.Checkpoint(1), l.Truncate(truncateTo(2, 1)), l.SaveHard(raft.HardState{Term: 2})} {
		testkit.WantError(t, err, entrylog.ErrFaulted)
	}
	if syncs != 1 || len(contents(t, l)) != 5 || l.Synced() != raft.NoIndex {
		t.Errorf("%d syncs, %d entries, synced %d", syncs, len(contents(t, l)), l.Synced())
	}
	closeLog(t, l)
}

// TestReadersBesideTheWriter reads all the time while entries are appended, truncated, purged and synced.
func TestReadersBesideTheWriter(t *testing.T) {
	l, _ := open(t, memfs.New(), options())
	var stop atomic.Bool
	var wg gosync.WaitGroup
	var reads atomic.Int64
	for range 2 {
		wg.Go(func() {
			for !stop.Load() {
				for i := l.First(); i <= l.Last(); i += 7 {
					b, n, release, err := l.View(i, 20, 4096)
					if errors.Is(err, entrylog.ErrOutOfRange) || errors.Is(err, entrylog.ErrTruncating) {
						continue
					}
					if err != nil {
						t.Error(err)
						return
					}
					if part, err := entry.Split(nil, b); err != nil || len(part) != n || part[0].Index != i {
						t.Errorf("%d entries of %d from %d: %v", len(part), n, i, err)
					}
					release()
					l.Extent(i, l.Last(), 50, 5000)
					reads.Add(1)
				}
				runtime.Gosched()
			}
		})
	}
	wg.Go(func() {
		for !stop.Load() {
			if err := errors.Join(l.Sync(), l.Checkpoint(l.First())); err != nil {
				t.Error(err)
			}
			runtime.Gosched()
		}
	})
	term := raft.Term(1)
	for round := range 60 {
		for range 5 {
			appendTo(t, l, made(l.Last()+1, 20, term))
		}
		sync(t, l)
		if round%3 == 1 {
			last := l.Last() - 30
			testkit.Must(t, l.Truncate(truncateTo(last, term)))
			term++
		}
		if round%10 == 9 {
			testkit.Must(t, l.Purge(l.First()+200, 0))
		}
	}
	stop.Store(true)
	wg.Wait()
	if reads.Load() == 0 {
		t.Error("no reader read anything")
	}
	closeLog(t, l)
}

// TestHotPathAllocatesNothing appends, syncs, measures and reads.
func TestHotPathAllocatesNothing(t *testing.T) {
	o := options()
	o.DataFileSize, o.IndexFileSize = 16<<20, 1<<20
	l, _, err := entrylog.Open(vfs.OS(), t.TempDir(), o)
	testkit.Must(t, err)
	batch := made(0, 10, 1)
	next := raft.Index(0)
	if n := testing.AllocsPerRun(200, func() {
		for i := range batch {
			batch[i].Index = next
			next++
		}
		appendTo(t, l, batch)
		sync(t, l)
	}); n != 0 {
		t.Errorf("append: %v allocations", n)
	}
	if n := testing.AllocsPerRun(200, func() {
		n, size := l.Extent(100, l.Last(), 64, 10_000)
		b, m, release, err := l.View(100, n, size)
		if err != nil || m != n || int64(len(b)) != size {
			t.Fatal(m, err)
		}
		release()
	}); n != 0 {
		t.Errorf("read: %v allocations", n)
	}
	closeLog(t, l)
}
