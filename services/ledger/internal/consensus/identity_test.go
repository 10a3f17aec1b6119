package consensus

import (
	"testing"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// TestIdIsSettledWhenAllHaveIt, and outlives a leader before that.
func TestIdIsSettledWhenAllHaveIt(t *testing.T) {
	c := newCluster(t, 3)
	c.isolate("c", true)
	l := c.elect("a")
	c.pass(300)
	drawn := l.hard.Group
	l.want("an id that is not settled", drawn.ID != 0 && !drawn.Settled, true)
	l.c.Transfer(l.now, "b")
	c.pass(100)
	c.isolate("c", false)
	c.pass(300)
	for _, b := range c.nodes {
		b.want("the id", b.hard.Group, raft.Identity{ID: drawn.ID, Settled: true})
	}
}

func TestWhoIsOfAnotherGroup(t *testing.T) {
	none, drawn, settled := raft.Identity{}, raft.Identity{ID: 7}, raft.Identity{ID: 7, Settled: true}
	for _, tc := range []struct {
		own, other raft.Identity
		want       raft.Reason
	}{
		{none, none, raft.OK},
		{none, drawn, raft.OK},
		{drawn, raft.Identity{ID: 9}, raft.OK},
		{drawn, settled, raft.OK},
		{settled, drawn, raft.OK},
		{none, settled, raft.WrongGroup},
		{settled, none, raft.WrongGroup},
		{settled, raft.Identity{ID: 9}, raft.WrongGroup},
		{drawn, raft.Identity{ID: 9, Settled: true}, raft.WrongGroup},
	} {
		b := newBench(t, testConfig("a", 3), raft.HardState{Voter: true, Group: tc.own}, runs(), raft.NoIndex)
		got := b.step(raft.Message{Type: raft.Vote, From: "b", Term: 5, Force: true, Group: tc.other})
		if got != tc.want || (b.hard.Term == 5) != (got == raft.OK) {
			t.Errorf("%#v asks %#v: %v, %+v", tc.other, tc.own, got, b.hard)
		}
	}
}

// TestBlankNodeJoinsOnlyALeader: a node of another group that merely asks does not keep it from its own group.
func TestBlankNodeJoinsOnlyALeader(t *testing.T) {
	b := wiped(t, "a", 0)
	other := raft.Message{From: "b", Term: 9, Group: raft.Identity{ID: 9, Settled: true}}
	other.Generation = raft.Generation{Number: 3, ID: 1}
	for _, other.Type = range []raft.MessageType{raft.PreVote, raft.Vote, raft.Rejoin, raft.ReadIndex, raft.VoteAnswer} {
		b.step(other)
		b.want("after "+other.Type.String(), b.hard, raft.HardState{})
	}
	own := raft.Identity{ID: 7, Settled: true}
	b.step(raft.Message{Type: raft.Heartbeat, From: "c", Term: 2, Group: own})
	b.want("after a heartbeat", b.hard, raft.HardState{Term: 2, Group: own})
}

// TestSceneWipedNodeWithOtherPeers gets no vote while heartbeats are lost, and then counts with the leader's members.
func TestSceneWipedNodeWithOtherPeers(t *testing.T) {
	c := newCluster(t, 5)
	c.elect("a")
	c.drop = func(m raft.Message) bool { return m.To == "c" && m.Type == raft.Heartbeat }
	b := c.startEmpty("c", 3)
	for range 10 {
		c.leader().propose(1)
		c.pass(30)
	}
	c.same()
	b.want("a voter among three", b.hard.Voter, false)
	b.want("Status says why", b.c.Status().OtherPeers, raft.NodeID("a"))
	c.drop = nil
	c.pass(100)
	b.want("a voter", b.hard.Voter, true)
	b.want("voters", b.c.record().Voters(), 5)
}

// TestVotersWithOtherPeers refuse each other: their majorities need not overlap.
func TestVotersWithOtherPeers(t *testing.T) {
	c := newCluster(t, 5)
	c.nodes["a"] = newBench(t, testConfig("a", 3), raft.Bootstrap(), runs(), raft.NoIndex)
	c.nodes["d"], c.nodes["e"] = nil, nil
	c.pass(2000)
	if l := c.leader(); l != nil {
		t.Errorf("%s leads", l.cfg.ID)
	}
	c.nodes["b"].want("counted", c.nodes["b"].c.counters.Refused[raft.PeersDiffer] > 0, true)
}
