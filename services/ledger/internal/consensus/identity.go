package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Refuses returns why a node in this state takes nothing from the sender of m, or OK. A blank node belongs to no group
// yet, so it talks with all.
func (s *SoftState) Refuses(m *raft.Message) raft.Reason {
	switch {
	case s.Blank || m.FromBlank():
		return raft.OK
	case s.Group.Excludes(m.Group):
		return raft.WrongGroup
	case m.Generation != s.Generation:
		return raft.WrongGeneration
	case m.PeersSum != 0 && s.PeersSum != 0 && m.PeersSum != s.PeersSum:
		return raft.PeersDiffer
	}
	return raft.OK
}

func (c *Core) blank() bool { return !c.hard.Voter && c.hard.Term == 0 && c.log.Last == raft.NoIndex }

// meetGroup refuses a message of another group or generation.
func (c *Core) meetGroup(m *raft.Message) raft.Reason {
	s := c.soft()
	if r := s.Refuses(m); r != raft.OK {
		return r
	}
	if s.Blank {
		return c.join(m)
	}
	if m.Group.Settled && !c.hard.Group.Settled && m.Group.ID == c.hard.Group.ID {
		c.hard.Group, c.out.hardDirty = m.Group, true
	}
	return raft.OK
}

// join makes a blank node one of the first leader's group. No other message may give it a term: it would then belong
// to a group without having its id.
func (c *Core) join(m *raft.Message) raft.Reason {
	switch {
	case m.FromLeader():
		c.hard.Group, c.hard.Generation, c.out.hardDirty = m.Group, m.Generation, true
		c.forgetRejoin() // the answers may be of other groups
	case m.Type != raft.PreVote && m.Type != raft.Vote && m.Type != raft.Rejoin && m.Type != raft.RejoinAnswer:
		return raft.NotVoter
	}
	return raft.OK
}

// followIdentity takes over the id of this term's leader. meetGroup has seen to it that no settled one is replaced.
func (c *Core) followIdentity(m *raft.Message) {
	if m.Group.ID != 0 && m.Group.ID != c.hard.Group.ID && !c.hard.Group.Settled {
		c.hard.Group, c.out.hardDirty = m.Group, true
	}
}

// drawIdentity gives a new leader's group an id if it has none.
func (c *Core) drawIdentity() {
	if c.hard.Group.ID == 0 {
		c.hard.Group.ID, c.out.hardDirty = c.cfg.Random.Uint64()|1, true
	}
}

// settleIdentity settles a leader's id once all members have it. See doc.go for why no other can follow it.
func (c *Core) settleIdentity() {
	if c.hard.Group.Settled || c.committed < c.termStart || !c.recordCommitted() {
		return
	}
	for _, d := range c.peers {
		if !d.hasID {
			return
		}
	}
	c.hard.Group.Settled, c.out.hardDirty = true, true
}

// Bootstrapped returns the hard state with which this node is a voter of a brand-new group. All its members must get
// the same id, or 0. An id that the node has got before is kept. ok is false when the node is not empty. The caller
// saves the state, and then calls Begin.
func (c *Core) Bootstrapped(id uint64) (h raft.HardState, ok bool) {
	h = c.hard
	switch {
	case h.Term != 0 || c.log.Last != raft.NoIndex || h.Key != 0:
		return h, false
	case !h.Voter || h.Group.ID == 0:
		h = raft.Bootstrap()
		h.Group = raft.Identity{ID: id, Settled: id != 0}
	}
	return h, true
}

// Begin takes over what Bootstrapped or Enlisted has returned. As after a start, the node grants no vote for
// ElectionMin.
func (c *Core) Begin(now raft.Ticks, h raft.HardState) {
	c.clock(now)
	c.hard, c.leaderSeen = h, c.now
	c.resetElection()
}
