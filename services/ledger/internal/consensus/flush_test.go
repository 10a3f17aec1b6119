package consensus

import (
	"testing"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

func (b *bench) endFlush() {
	b.c.Flushed()
	b.work()
}

// acked returns the highest index that was acknowledged since the last take.
func (b *bench) acked() raft.Index {
	last := raft.NoIndex
	for _, m := range b.take(raft.AppendAnswer, raft.CommitAnswer, raft.CompareAnswer) {
		last = max(last, m.Index)
	}
	return last
}

// slowFollower has flushed entry 0, and is flushing entry 1.
func slowFollower(t *testing.T) *bench {
	b := newBench(t, testConfig("a", 3), raft.HardState{Term: 1, Voter: true}, runs(1), 0)
	b.slowDisk = true
	b.step(pushOf(1, 1))
	return b
}

// pushOf is the push of an entry of term 1 by the leader of a term.
func pushOf(i raft.Index, term raft.Term) raft.Message {
	entries := []raft.Entry{{Index: i, Term: 1, Size: 100}}
	return raft.Message{Type: raft.Append, From: "b", Term: term, Index: i - 1, LogTerm: 1, Entries: entries}
}

func TestFollowerCountsOnlyFlushedEntries(t *testing.T) {
	b := slowFollower(t)
	b.step(raft.Message{Type: raft.Heartbeat, From: "b", Term: 1})
	b.want("answers during the flush", len(b.out), 1)
	b.want("answers to heartbeats", len(b.take(raft.HeartbeatAnswer)), 1)
	b.step(pushOf(2, 1))
	b.step(raft.Message{Type: raft.Commit, From: "b", Term: 1, Index: 2, LogTerm: 1, Commit: 2})
	b.step(raft.Message{Type: raft.Compare, From: "c", Term: 2, Index: 2, LogTerm: 1})
	b.want("acknowledged during the flush", b.acked(), raft.NoIndex)
	for _, flushed := range []raft.Index{1, 2} {
		b.endFlush()
		b.c.RaiseFloor(3)
		b.want("acknowledged", b.acked(), flushed)
		b.want("published", b.committed, flushed)
		b.want("purgeable", b.c.Purgeable(), Purgeable{Limit: flushed, Copied: flushed, Floor: flushed + 1})
	}
}

func TestLeaderPushesDuringItsFlushAndCommitsAfterIt(t *testing.T) {
	c := newCluster(t, 3)
	l := c.elect("a")
	l.slowDisk = true
	first, _ := l.propose(1)
	l.propose(1)
	c.deliver()
	l.want("the follower's last entry", c.nodes["b"].disk.last(), first.Index+1)
	l.want("committed during the flush", l.c.committed, first.Index-1)
	l.endFlush()
	l.want("committed after it", l.committed, first.Index)
}

// TestSceneEntryReturnsDuringItsFlush: one leader truncates the entry, and the next one pushes it again. The flush of
// the first copy says nothing about the second.
func TestSceneEntryReturnsDuringItsFlush(t *testing.T) {
	b := slowFollower(t)
	b.want("truncation", b.step(raft.Message{Type: raft.Truncate, From: "c", Term: 2, LogTerm: 1}), raft.OK)
	b.want("push", b.step(pushOf(1, 3)), raft.OK)
	b.endFlush()
	b.want("acknowledged after the first flush", b.acked(), raft.NoIndex)
	b.endFlush()
	if acks := b.take(raft.AppendAnswer); len(acks) != 1 || acks[0].Term != 3 || acks[0].Index != 1 {
		t.Errorf("after the second flush, the acks are %+v", acks)
	}
}

func TestResetDuringAFlush(t *testing.T) {
	b := slowFollower(t)
	b.step(raft.Message{Type: raft.Truncate, From: "b", Term: 2, Index: 5, LogTerm: 1, Reset: true})
	b.step(pushOf(6, 2))
	b.endFlush()
	b.want("acknowledged after the first flush", b.acked(), raft.NoIndex)
	b.want("published", b.committed, raft.Index(5))
	b.endFlush()
	b.want("acknowledged after the second flush", b.acked(), raft.Index(6))
}
