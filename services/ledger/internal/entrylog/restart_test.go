package entrylog_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
)

// TestALostVoteStaysLost: a start that takes the vote from a node, as its machine went down with entries that were acknowledged
// from the page cache, is killed at each of its steps. No later start gives the vote back.
func TestALostVoteStaysLost(t *testing.T) {
	o := options()
	o.Async = true
	fsys := memfs.New()
	l, _ := open(t, fsys, o)
	testkit.Must(t, l.SaveHard(raft.HardState{Term: 4, Vote: "n1", Voter: true}))
	appendTo(t, l, made(0, 10, 4))
	down := powerLoss(fsys)
	closeLog(t, l)

	o.BootID = "boot-2"
	var left []*memfs.FS
	down.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind.Mutates() {
			left = append(left, killed(down), powerLoss(down))
		}
		return memfs.Proceed
	})
	l, r := open(t, down, o)
	if r.Voter || len(left) < 4 {
		t.Fatalf("%+v, crashed %d times", r, len(left))
	}
	closeLog(t, l)
	for i, fsys := range left {
		l, r := open(t, fsys, o)
		if r.Voter || r.Term != 4 {
			t.Errorf("crash %d: the node votes again, though its log has %d entries of 10: %+v", i, r.Last+1, r.HardState)
		}
		closeLog(t, l)
	}
}

// TestAPromiseThatAFailedSyncLeft: a vote whose folder could not be synced was promised to no caller. The next process finds it, and may
// say it again: then it is on the disk.
func TestAPromiseThatAFailedSyncLeft(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	testkit.Must(t, l.SaveHard(raft.HardState{Term: 4, Voter: true}))
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindSyncDir {
			return memfs.FailBefore(nil)
		}
		return memfs.Proceed
	})
	testkit.WantError(t, l.SaveHard(raft.HardState{Term: 5, Vote: "n1", Voter: true}), entrylog.ErrFaulted)
	fsys.SetHook(nil)
	closeLog(t, l)
	l, found := open(t, fsys, options())
	l2, after := open(t, powerLoss(fsys), options())
	if after.HardState != found.HardState {
		t.Errorf("the node may have said %+v, after a loss of power it knows of %+v", found.HardState, after.HardState)
	}
	closeLog(t, l2)
	closeLog(t, l)
}

// TestAsyncLosesItsVoteWithTheDisk: a failed sync may have taken with it what was acknowledged before it was durable.
func TestAsyncLosesItsVoteWithTheDisk(t *testing.T) {
	for _, async := range []bool{false, true} {
		o := options()
		o.Async = async
		fsys := memfs.New()
		l, _ := open(t, fsys, o)
		testkit.Must(t, l.SaveHard(raft.HardState{Term: 4, Voter: true}))
		appendTo(t, l, made(0, 10, 4))
		fsys.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindSync {
				fsys.SetHook(nil)
				return memfs.FailBefore(nil)
			}
			return memfs.Proceed
		})
		testkit.WantError(t, l.Sync(), entrylog.ErrFaulted)
		closeLog(t, l)
		l, r := open(t, fsys, o)
		if r.Voter == async || r.Term != 4 || r.Clean {
			t.Errorf("async %v: %+v", async, r)
		}
		closeLog(t, l)
	}
}

// TestWhatAFailedSyncLeft: after a failed sync the kernel calls pages clean that are not on the disk, so that a sync of the next
// process says nothing of them. What that process finds, and answers for, is durable all the same.
func TestWhatAFailedSyncLeft(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	appendTo(t, l, made(0, 10, 1))
	sync(t, l)
	appendTo(t, l, made(10, 20, 1))
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindSync {
			return memfs.FailBefore(nil)
		}
		return memfs.Proceed
	})
	testkit.WantError(t, l.Sync(), entrylog.ErrFaulted)
	fsys.SetHook(nil)
	closeLog(t, l)

	l, r := open(t, fsys, options())
	promised := r.Last
	testkit.Must(t, l.Checkpoint(promised))
	l2, r := open(t, powerLoss(fsys), options())
	if r.Last != promised {
		t.Errorf("the start found entries up to %d, after a loss of power they end at %d", promised, r.Last)
	}
	checkStart(t, l2, r)
	closeLog(t, l2)
	closeLog(t, l)
}

// TestCommitIndexSurvivesAKill: what was committed since the last checkpoint is so after a kill. A note of an entry that the log does not
// have, or has of another term, is worth nothing.
func TestCommitIndexSurvivesAKill(t *testing.T) {
	fsys := memfs.New()
	l, _ := open(t, fsys, options())
	appendTo(t, l, made(0, 100, 1))
	sync(t, l)
	testkit.Must(t, l.Checkpoint(50))
	l.NoteCommitted(99)
	left := killed(fsys)
	next, r := open(t, left, options())
	if r.Committed != 99 {
		t.Errorf("committed up to %d", r.Committed)
	}
	testkit.WantError(t, next.Truncate(truncateTo(98, 1)), entrylog.ErrCommitted)
	closeLog(t, next)

	testkit.Must(t, l.Truncate(truncateTo(59, 1)))
	if _, r := open(t, killed(fsys), options()); r.Committed != 50 {
		t.Errorf("without the entry: committed up to %d", r.Committed)
	}
	appendTo(t, l, made(60, 60, 2))
	sync(t, l)
	if _, r := open(t, killed(fsys), options()); r.Committed != 50 {
		t.Errorf("with another entry: committed up to %d", r.Committed)
	}
	closeLog(t, l)
}

// TestAStartLooksAsFarAsWasWritten: whoever has had the folder, bytes behind the end are found and cleared.
func TestAStartLooksAsFarAsWasWritten(t *testing.T) {
	if testing.Short() {
		t.Skip("-short leaves out large files; make test-long writes them")
	}
	o := options()
	o.DataFileSize = 80 << 20
	large := entry.New(0, make([]byte, 1<<20))
	for _, tc := range []struct {
		name    string
		entries raft.Index
		behind  int64 // the end, where the disk has bytes
		dledger bool
	}{
		{"torn", 1, 10, false},
		{"torn, after many entries", 66, 10, false},
		{"far behind", 1, 72 << 20, false},
		{"far behind, by DLedger", 1, 72 << 20, true},
	} {
		fsys := memfs.New()
		l, _ := open(t, fsys, o)
		for i := range tc.entries {
			appendTo(t, l, []raft.Entry{{Index: i, Term: 1, Size: len(large), Payload: large}})
		}
		left := killed(fsys)
		closeLog(t, l)
		patch(t, left, root+"/data/"+mappedfile.Name(0), int64(tc.entries)*int64(len(large))+tc.behind, []byte("x"))
		if tc.dledger {
			write(t, left, "/currterm", []byte("voteLeader=n1\ncurrTerm=7\n"))
		}
		l, r := open(t, left, o)
		if !r.TailCleared || r.Last != tc.entries-1 {
			t.Errorf("%s: %+v", tc.name, r)
		}
		closeLog(t, l)
	}
}
