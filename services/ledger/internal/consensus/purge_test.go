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

// TestSceneContradictingMemberKeepsItsLog: it neither purges nor begins anew.
func TestSceneContradictingMemberKeepsItsLog(t *testing.T) {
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

// purge removes the entries up to last, as the driver does.
func (b *bench) purge(last raft.Index) {
	base, why := b.c.Purge(b.now, last)
	b.want("purge", why, raft.OK)
	b.disk = memLog{base: base, record: b.c.baseRecord(), log: b.disk.log[base.Index-b.disk.base.Index:]}
}

// TestSceneSlowFollower takes half of what is written. The leader keeps what it lacks, unless a limit of size forbids
// that: then Status shows that it begins anew again and again. It catches up once the writers pause.
func TestSceneSlowFollower(t *testing.T) {
	for _, limited := range []bool{false, true} {
		c := newCluster(t, 3)
		l := c.nodes["a"]
		l.c.cfg.MaxBatchEntries, l.c.cfg.MaxInflightBatches = 5, 2
		c.elect("a")
		var link []raft.Message // to c; one is delivered in each step
		c.drop = func(m raft.Message) bool {
			held := m.To == "c" && m.Type == raft.Append
			if held {
				link = append(link, m)
			}
			return held
		}
		for step := range 500 {
			if step < 200 {
				l.propose(10)
			}
			if len(link) > 0 {
				c.nodes["c"].step(link[0])
				link = link[1:]
			}
			c.pass(5)
			if p := l.c.Purgeable(); limited {
				l.purge(max(p.Copied, p.Limit-100))
			} else {
				l.purge(p.Copied)
			}
		}
		c.same()
		s := l.c.Status()
		l.want("first", s.First, raft.Index(2001))
		if resets := s.Peers[1].Resets; limited && resets < 2 || !limited && resets > 0 || s.Peers[0].Resets > 0 {
			t.Errorf("limited %t: %+v", limited, s.Peers)
		}
	}
}
