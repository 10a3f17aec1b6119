package entrylog_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
)

// TestWhatIsWrittenIsRead appends over many files of entries and of the index, closes cleanly and by a crash, and reads all.
func TestWhatIsWrittenIsRead(t *testing.T) {
	for _, clean := range []bool{true, false} {
		fsys := memfs.New()
		l, r := open(t, fsys, options())
		if r.Last != raft.NoIndex || r.Voter || r.Clean {
			t.Fatalf("new folder: %+v", r)
		}
		var all []raft.Entry
		for term := raft.Term(1); term < 8; term++ {
			all = append(all, noOp(raft.Index(len(all)), term)...)
			appendTo(t, l, noOp(all[len(all)-1].Index, term))
			for range 5 {
				batch := made(raft.Index(len(all)), 1+len(all)%23, term)
				appendTo(t, l, batch)
				all = append(all, batch...)
				sync(t, l)
			}
		}
		testkit.Must(t, l.SaveHard(raft.HardState{Term: 9, Vote: "n1", Voter: true}))
		testkit.Must(t, l.Checkpoint(raft.Index(len(all)-3)))
		testkit.Must(t, same(contents(t, l), all))
		if clean {
			closeLog(t, l)
		} else {
			fsys = powerLoss(fsys)
		}
		l, r = open(t, fsys, options())
		testkit.Must(t, same(contents(t, l), all))
		checkStart(t, l, r)
		want := raft.HardState{Term: 9, Vote: "n1", Voter: true}
		if r.HardState != want || r.Committed != raft.Index(len(all)-3) || r.Clean != clean || r.Java || r.TailCleared {
			t.Fatalf("recovered %+v", r)
		}
		if r.Scanned != 0 || r.Rebuilt != 0 {
			t.Errorf("read %d bytes and wrote %d units behind the checkpoint", r.Scanned, r.Rebuilt)
		}
		closeLog(t, l)
	}
}

func TestExtentIsWhatViewGives(t *testing.T) {
	l, _ := open(t, memfs.New(), options())
	for i := range 20 {
		appendTo(t, l, made(raft.Index(10*i), 10, 1))
	}
	for first := raft.Index(0); first <= l.Last(); first++ {
		for _, limit := range []int64{1, 400, 2000, 1 << 20} {
			for _, most := range []int{1, 3, 1000} {
				count, bytes := l.Extent(first, l.Last(), most, limit)
				b, n, release, err := l.View(first, most, limit)
				if err != nil || n != count || int64(len(b)) != bytes || n == 0 {
					t.Fatalf("from %d, at most %d of %d bytes: extent %d, %d; view %d, %d, %v", first, most, limit, count, bytes, n, len(b), err)
				}
				release()
			}
		}
	}
	if n, _ := l.Extent(l.Last()+1, l.Last()+1, 1, 1); n != 0 {
		t.Error("extent beyond the end")
	}
	closeLog(t, l)
}

// TestResetAndPurge begins anew after what the leader has purged, at its place, and purges in turn.
func TestResetAndPurge(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	appendTo(t, l, made(0, 50, 1))
	testkit.Must(t, l.Truncate(consensus.Truncation{Last: 499, Term: 7, Reset: true}))
	if l.First() != 500 || l.Last() != 499 {
		t.Fatalf("%d to %d after a reset", l.First(), l.Last())
	}
	left := powerLoss(fsys)
	l2, r := open(t, left, options())
	if r.Base != (raft.Mark{Index: 499, Term: 7}) || r.Last != 499 || r.Committed != 499 {
		t.Fatalf("after a reset: %+v", r.Start)
	}
	closeLog(t, l2)
	var all []raft.Entry
	for i := range 30 {
		batch := made(raft.Index(500+10*i), 10, raft.Term(7+i/10))
		appendTo(t, l, batch)
		all = append(all, batch...)
	}
	sync(t, l)
	testkit.Must(t, same(contents(t, l), all))
	testkit.Must(t, l.Checkpoint(700))
	testkit.Must(t, l.Purge(612, 0))
	for _, fsys := range []*memfs.FS{powerLoss(fsys), killed(fsys)} {
		l, r := open(t, fsys, options())
		checkStart(t, l, r)
		testkit.Must(t, same(contents(t, l), all[113:]))
		if r.Base != (raft.Mark{Index: 612, Term: 8}) {
			t.Fatalf("base %v", r.Base)
		}
		closeLog(t, l)
		l, r = open(t, fsys, options())
		checkStart(t, l, r)
		testkit.WantError(t, l.Truncate(truncateTo(600, 7)), entrylog.ErrCommitted)
		testkit.Must(t, l.Truncate(truncateTo(750, 9)))
		closeLog(t, l)
	}
	closeLog(t, l)
}
