package consensus

import (
	"testing"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// TestLeaderKeepsWhatAFollowerLacks: but only while that follower makes progress.
func TestLeaderKeepsWhatAFollowerLacks(t *testing.T) {
	c := newCluster(t, 3)
	l := c.elect("a")
	c.pass(500) // a quiet log is no lack of progress
	has := l.committed
	c.isolate("c", true)
	l.propose(10)
	c.pass(50)
	l.want("at first", l.c.Purgeable(), Purgeable{Limit: has + 10, Copied: has})
	c.pass(l.cfg.ElectionMax)
	l.want("later", l.c.Purgeable(), Purgeable{Limit: has + 10, Copied: has + 10})
}

func TestFloorReachesAllMembers(t *testing.T) {
	c := newCluster(t, 3)
	l := c.elect("a")
	l.propose(10)
	c.pass(50)
	c.nodes["b"].c.RaiseFloor(1000)
	c.pass(100)
	for _, b := range c.nodes {
		b.want("floor", b.c.Purgeable().Floor, l.committed+1)
	}
}

// TestFloorIsAboutSharedEntries: that of a member with another log says nothing about the leader's entries.
func TestFloorIsAboutSharedEntries(t *testing.T) {
	b := newBench(t, testConfig("a", 3), raft.HardState{Term: 2, Voter: true}, runs(1, 1, 2, 2, 2), 4)
	b.lead()
	b.step(raft.Message{Type: raft.HeartbeatAnswer, From: "b", Term: b.hard.Term, Sent: b.now, Floor: 4})
	b.want("the leader's floor", b.c.Purgeable().Floor, raft.Index(0))
	b.c.RaiseFloor(4)
	b.pass(b.cfg.Heartbeat)
	beats := b.take(raft.Heartbeat)
	b.want("heartbeats", len(beats), 2)
	for _, m := range beats {
		b.want("the floor for "+string(m.To), m.Floor, raft.Index(0))
	}
}

// TestContradictingMemberKeepsItsLog: it neither purges nor begins anew.
func TestContradictingMemberKeepsItsLog(t *testing.T) {
	b := newBench(t, testConfig("a", 3), raft.HardState{Term: 1, Voter: true}, runs(1, 1, 1, 1), 3)
	b.want("compare", b.step(raft.Message{Type: raft.Compare, From: "b", Term: 2, Index: 3, LogTerm: 2}), raft.CommittedConflict)
	b.want("purgeable", b.c.Purgeable(), Purgeable{Limit: raft.NoIndex, Copied: raft.NoIndex, Contradicted: true})
	reset := raft.Message{Type: raft.Truncate, From: "b", Term: 2, Index: 50, LogTerm: 2, Reset: true}
	b.want("reset", b.step(reset), raft.CommittedConflict)
	b.want("last", b.disk.last(), raft.Index(3))
}

func TestResetForAnotherIncarnation(t *testing.T) {
	b := newBench(t, testConfig("a", 3), raft.HardState{Term: 1, Voter: true}, runs(1, 1), 1)
	reset := raft.Message{Type: raft.Truncate, From: "b", Term: 2, Index: 50, LogTerm: 2, Reset: true}
	reset.Nonce = b.c.incarnation + 1
	b.want("reset", b.step(reset), raft.TruncateStale)
	b.want("last", b.disk.last(), raft.Index(1))
}
