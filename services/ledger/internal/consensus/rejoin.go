package consensus

import (
	"cmp"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// rejoin makes a node that lost its disk, and with it its votes, a voter again. See doc.go for why it is safe.
type rejoin struct {
	nextAsk    raft.Ticks
	leaderTerm raft.Term  // highest term whose leader answered
	target     raft.Index // that leader's last entry when it answered first
	founds     bool       // that leader was founding its generation
}

// rejoinAnswer is what a member has answered since this node began.
type rejoinAnswer struct {
	given    bool
	intact   bool      // at least once with all that it had promised
	term     raft.Term // the highest
	peersSum uint64    // the last one that it has shown
}

func (c *Core) forgetRejoin() {
	c.rejoin = rejoin{leaderTerm: raft.NoTerm, target: raft.NoIndex}
	for _, d := range c.peers {
		d.rejoin = rejoinAnswer{}
	}
}

func (c *Core) tickRejoin() {
	if c.now >= c.deadline {
		c.leader = "" // it is silent, or has removed this node
	}
	if c.now < c.nextAsk {
		return
	}
	c.nextAsk = c.now + c.cfg.Heartbeat
	c.askAll()
}

func (c *Core) askAll() {
	for _, d := range c.peers {
		c.promise(d.ID, raft.Message{Type: raft.Rejoin, Nonce: c.incarnation})
	}
}

// askIfRemoved is what a node that may not stand does about a silent leader.
func (c *Core) askIfRemoved() {
	c.leader = ""
	c.resetElection()
	c.askAll()
}

func (c *Core) onRejoin(m *raft.Message) raft.Reason {
	c.answer(m, raft.Message{Leads: c.role == Leader, Founds: c.role == Leader && c.founding, End: c.log.Last})
	return raft.OK
}

func (c *Core) onRejoinAnswer(m *raft.Message) raft.Reason {
	if c.hard.Voter || m.Nonce != c.incarnation {
		return raft.StaleAnswer
	}
	a := &c.peer(m.From).rejoin
	*a = rejoinAnswer{
		given: true, intact: a.intact || !m.Learner, term: max(a.term, m.Term), peersSum: cmp.Or(m.PeersSum, a.peersSum),
	}
	if m.Leads && m.Term > c.leaderTerm {
		c.leaderTerm, c.target, c.founds = m.Term, m.End, m.Founds
	}
	return raft.OK
}

// otherPeers returns a voter that counts with other founders than this node without a vote, or "".
func (c *Core) otherPeers() raft.NodeID {
	if c.hard.Voter || c.record().At.Index != 0 {
		return ""
	}
	for _, d := range c.peers {
		if sum := d.rejoin.peersSum; sum != 0 && sum != c.foundersSum {
			return d.ID
		}
	}
	return ""
}

// tryRejoin makes this node a voter once all members have reported their terms, and its disk has all entries that a
// leader of no lower term had after this node started. The node's vote in that term is for that leader, and its key is
// the record's.
func (c *Core) tryRejoin() {
	if c.hard.Voter || c.leader == "" || c.leaderTerm != c.hard.Term || c.matched < c.target {
		return
	}
	// A Ready saves the hard state first, so what earns the vote must be durable before it.
	if c.out.truncation != nil || c.flush.durable < max(c.target, c.record().At.Index) {
		return
	}
	self, named := c.record().Member(c.cfg.ID)
	if !named || !c.recordCommitted() || c.otherPeers() != "" {
		return
	}
	intact := 0
	for _, d := range c.peers {
		if !d.rejoin.given || d.rejoin.term > c.leaderTerm {
			return
		}
		if d.rejoin.intact && !d.NonVoter {
			intact++
		}
	}
	if intact <= c.record().Voters()/2 && !c.founds {
		return
	}
	c.hard.Voter, c.hard.Vote, c.hard.Key, c.out.hardDirty = true, c.leader, self.Key, true
	c.hard.Founding = c.founds
}
