package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Refuses returns the reason why a node in state s refuses all messages from the sender of m, or OK. A blank node,
// which has no entries, no term and no right to vote, belongs to no group yet, so it neither refuses nor is refused.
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

// meetGroup refuses a message from another group with the same name, or from before or after a recovery of this group.
// A node that belongs to no group yet may join the sender's group instead. If the message shows that this node's group
// id has become final, meetGroup records that.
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

// join handles a message to a node that belongs to no group yet, because it has no entries, no term and no right to
// vote. If the sender is a leader, the node joins the leader's group. Other messages that could raise the node's term
// are refused, because the node would then belong to a group without having that group's id.
func (c *Core) join(m *raft.Message) raft.Reason {
	switch {
	case m.FromLeader():
		c.hard.Group, c.hard.Generation, c.out.hardDirty = m.Group, m.Generation, true
		c.forgetRejoin() // The earlier answers may have come from other groups.
	case m.Type != raft.PreVote && m.Type != raft.Vote && m.Type != raft.Rejoin && m.Type != raft.RejoinAnswer:
		return raft.NotVoter
	}
	return raft.OK
}

// followIdentity adopts the group id of the current leader, unless the group id that this node has is already final
// (Settled).
func (c *Core) followIdentity(m *raft.Message) {
	if m.Group.ID != 0 && m.Group.ID != c.hard.Group.ID && !c.hard.Group.Settled {
		c.hard.Group, c.out.hardDirty = m.Group, true
	}
}

// drawIdentity draws a random group id on a new leader, if the group has none yet.
func (c *Core) drawIdentity() {
	if c.hard.Group.ID == 0 {
		c.hard.Group.ID, c.out.hardDirty = c.cfg.Random.Uint64()|1, true
	}
}

// settleIdentity makes the leader's group id final once all members have reported it. "Identity" in the package comment
// explains why no other id can replace it afterwards.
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

// Bootstrapped returns the hard state that makes this node a voter of a new group. All members must be given the same
// id, or all 0. If an earlier bootstrap has given the node an id, it keeps that id. ok is false if the node is not
// empty. The caller must save the state and then call Begin.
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

// Begin gives an empty node the hard state h, which Bootstrapped or Enlisted has returned. The caller must have saved
// it. An enlisted node becomes a member only later, when the leader adds it. After Begin, the node grants no vote for
// ElectionMin, as after a start.
func (c *Core) Begin(now raft.Ticks, h raft.HardState) {
	c.clock(now)
	c.hard, c.leaderSeen = h, c.now
	c.resetElection()
}
