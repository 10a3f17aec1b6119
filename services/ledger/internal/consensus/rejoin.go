package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// rejoin makes a node that lost its disk, and with it its votes, a voter again. See doc.go for why it is safe.
type rejoin struct {
	nextAsk    raft.Ticks
	highest    raft.Term  // of the members' terms, each read after this node began
	leaderTerm raft.Term  // highest term whose leader answered
	target     raft.Index // that leader's last entry when it answered first
}

func (c *Core) forgetRejoin() {
	c.rejoin = rejoin{leaderTerm: raft.NoTerm, target: raft.NoIndex}
	for _, d := range c.peers {
		d.rejoinAnswered = false
	}
}

func (c *Core) tickRejoin() {
	if c.now < c.nextAsk {
		return
	}
	c.nextAsk = c.now + c.cfg.Heartbeat
	for _, d := range c.peers {
		c.promise(d.ID, raft.Message{Type: raft.Rejoin, Nonce: c.incarnation})
	}
}

func (c *Core) onRejoin(m *raft.Message) raft.Reason {
	c.answer(m, raft.Message{Leads: c.role == Leader, End: c.log.Last})
	return raft.OK
}

func (c *Core) onRejoinAnswer(m *raft.Message) raft.Reason {
	if c.hard.Voter || m.Nonce != c.incarnation {
		return raft.StaleAnswer
	}
	c.peer(m.From).rejoinAnswered = true
	c.highest = max(c.highest, m.Term)
	if m.Leads && m.Term > c.leaderTerm {
		c.leaderTerm, c.target = m.Term, m.End
	}
	c.tryRejoin()
	return raft.OK
}

// tryRejoin makes this node a voter once all members have reported their terms, and the log has all entries that a leader of no
// lower term had after this node started. The node's vote in that term is for that leader.
func (c *Core) tryRejoin() {
	if c.hard.Voter || c.leader == "" || c.leaderTerm < c.highest || c.leaderTerm != c.hard.Term || c.matched < c.target {
		return
	}
	for _, d := range c.peers {
		if !d.rejoinAnswered {
			return
		}
	}
	c.hard.Voter, c.hard.Vote, c.out.hardDirty = true, c.leader, true
}
