package consensus

import (
	"errors"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Scenes of whole groups whose members change. Most were faults of other implementations of Raft.

// startEmpty starts a node on an empty disk, with so many founders as its peers; 0: only itself.
func (c *cluster) startEmpty(id raft.NodeID, founders int) *bench {
	cfg := testConfig(id, founders)
	if founders == 0 {
		cfg.Peers = []raft.NodeID{id}
	}
	if !slices.Contains(c.order, id) {
		c.order = append(c.order, id)
	}
	c.nodes[id] = newBench(c.t, cfg, raft.HardState{}, runs(), raft.NoIndex)
	return c.nodes[id]
}

// add has the leader add a node that is started empty.
func (c *cluster) add(id raft.NodeID) *bench {
	b, l := c.startEmpty(id, 0), c.leader()
	b.hard, _ = b.c.Enlisted(l.hard.Group, l.hard.Generation)
	b.c.Begin(b.now, b.hard)
	l.want("add "+string(id), l.change(Add, id, b.hard.Key), nil)
	return b
}

// change lets the group settle, has its leader make a change, and lets that spread.
func (c *cluster) change(kind ChangeKind, id raft.NodeID) {
	c.t.Helper()
	c.pass(300)
	l := c.leader()
	l.want("change of "+string(id), l.change(kind, id, 0), nil)
	c.pass(20)
}

// commits wants a leader soon that commits an entry, and returns it.
func (c *cluster) commits() *bench {
	c.t.Helper()
	for range 100 {
		c.pass(20)
		if c.leader() == nil {
			continue
		}
		l := c.leader()
		at, why := l.propose(1)
		c.pass(20)
		if why == raft.OK && l.committed >= at.Index && l.c.log.Has(at) {
			return l
		}
	}
	c.t.Fatal("nothing is committed")
	return nil
}

// TestScenePromotedWithoutKnowing: the vote of a member that takes itself for a non-voter is needed.
func TestScenePromotedWithoutKnowing(t *testing.T) {
	c := newCluster(t, 3)
	l := c.elect("a")
	d := c.add("d")
	c.pass(300)
	c.isolate("d", true)
	l.want("promote", l.change(Promote, "d", 0), nil)
	c.pass(20)
	l.want("committed", l.c.recordCommitted(), true)
	d.want("stands", d.c.stands(), false)
	c.nodes["a"] = nil
	c.isolate("d", false)
	c.commits()
}

// TestSceneLeaderIsRemoved under a writer. It is killed at each message of the hand-over and the removal, or not at all.
func TestSceneLeaderIsRemoved(t *testing.T) {
	for _, priority := range []map[raft.NodeID]int{nil, {"a": 1}} {
		for killAt := 1; removeLeader(t, priority, killAt); killAt++ {
		}
	}
}

// removeLeader returns whether there were so many messages.
func removeLeader(t *testing.T, priority map[raft.NodeID]int, killAt int) (killed bool) {
	c := newCluster(t, 3)
	for _, b := range c.nodes {
		b.c.cfg.Priority, b.c.cfg.PriorityInterval = priority, 300
	}
	old := c.elect("a")
	c.drop = func(raft.Message) bool {
		killAt--
		if killAt == 0 {
			c.nodes["a"], killed = nil, true
			c.isolate("a", true)
		}
		return false
	}
	var acknowledged raft.Mark
	for range 200 {
		if l := c.leader(); l != nil {
			if l.committed > acknowledged.Index {
				acknowledged.Index = l.committed
				acknowledged.Term, _ = l.c.log.Term(l.committed)
			}
			l.propose(1)
			err := l.change(Remove, "a", 0)
			if errors.Is(err, ErrNoMember) {
				break
			}
			if errors.Is(err, ErrIsLeader) {
				l.c.Transfer(l.now, "b")
			}
		}
		c.pass(5)
	}
	c.drop = nil
	c.pass(1000) // a preferred leader would be back by now
	l := c.commits()
	l.want("voters", l.c.record().Voters(), 2)
	l.want("has what was acknowledged", l.c.log.Has(acknowledged), true)
	old.want("the old leader is dead, or knows", killed || old.c.role != Leader && old.c.removed, true)
	return killed
}

// TestSceneLeavingVoterIsNeeded: its removal has reached no voter that stays, and the leader is gone for good.
func TestSceneLeavingVoterIsNeeded(t *testing.T) {
	c := newCluster(t, 4)
	l := c.elect("a")
	c.isolate("b", true)
	c.isolate("c", true)
	l.propose(1)
	c.pass(5) // only d has it, so only d can be elected
	l.want("remove", l.change(Remove, "d", 0), nil)
	c.pass(20)
	c.nodes["a"] = nil
	clear(c.cut)
	l.want("the next leader", c.commits().cfg.ID, raft.NodeID("d"))
}

// TestSceneRemovedWhileCutOff: neither its return nor its new membership moves term or leader.
func TestSceneRemovedWhileCutOff(t *testing.T) {
	c := newCluster(t, 3)
	l := c.elect("a")
	c.add("d")
	c.change(Promote, "d")
	term := l.hard.Term
	c.isolate("d", true)
	c.change(Remove, "d")
	c.pass(1000)
	c.isolate("d", false)
	c.pass(1000)
	l.want("it knows", c.nodes["d"].c.removed, true)
	_, ok := c.nodes["d"].c.Enlisted(l.hard.Group, raft.Generation{})
	l.want("it can be added with its log", ok, false)
	c.add("d")
	c.pass(1000)
	l.want("leader and term stay", c.commits() == l && l.hard.Term == term, true)
	c.same()
}

// TestSceneReplayOfANamesake: a new node under the founder's id is cut off after each entry that it copies, among them
// records that name the founder as a voter, and one that removes it.
func TestSceneReplayOfANamesake(t *testing.T) {
	c := newCluster(t, 1)
	founder := c.elect("a")
	c.add("b").c.cfg.MaxBatchEntries = 1
	c.change(Promote, "b")
	founder.c.Transfer(founder.now, "b")
	c.change(Remove, "a")
	l := c.leader()
	term, again := l.hard.Term, c.add("a")
	for upTo := range l.committed + 1 {
		c.drop = func(m raft.Message) bool { return again.disk.last() >= upTo && (m.To == "a" || m.From == "a") }
		c.pass(500)
		again.want("copied", again.disk.last(), upTo)
		again.want("role", again.c.role, Follower)
	}
	c.drop = nil
	c.pass(100)
	c.change(Promote, "a")
	l.want("leader and term stay", c.commits() == l && l.hard.Term == term, true)
	again.want("removed", again.c.removed, false)
	c.same()
}

// TestSceneFounderIsCutOff when the others have just got their votes. If they went on and replaced it, it would found
// the same generation again with any two empty nodes of their ids. So they wait for it, also after restarts.
func TestSceneFounderIsCutOff(t *testing.T) {
	c := newCluster(t, 3)
	founder := newBench(t, testConfig("a", 3), intact.Recovered("a", 7, 1, 1), runs(1, 1), 1)
	c.nodes["a"] = founder
	others := []*bench{c.startEmpty("b", 3), c.startEmpty("c", 3)}
	c.drop = func(m raft.Message) bool { return m.To == "a" && !m.Learner }
	c.pass(500)
	c.isolate("a", true)
	for _, b := range others {
		b.want("voter", b.hard.Voter, true)
		b.start()
	}
	c.pass(2000)
	for _, b := range others {
		b.want("term", b.hard.Term, founder.hard.Term)
		b.want("Status says why", b.c.Status().Founding, true)
	}
	c.drop = nil
	c.isolate("a", false)
	c.commits()
	c.nodes["a"] = nil
	for _, b := range others {
		b.committed = raft.NoIndex // a loss of power
		b.start()
	}
	c.commits()
}
