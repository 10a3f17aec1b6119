package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// commitGoal is the leader's last entry at a moment. Its age shows that commits stand still.
type commitGoal struct {
	index raft.Index
	at    raft.Ticks
}

// markNeeded exempts from the push quota the followers that a commit or a transfer may be waiting for.
func (c *Core) markNeeded() {
	if c.committed >= c.commitGoal.index {
		c.commitGoal = commitGoal{c.log.Last, c.now}
	}
	current := 1
	for _, d := range c.peers {
		if !d.NonVoter && !d.Full && d.Match >= c.committed && c.answers(d) {
			current++
		}
	}
	stuck := current < c.quorum() || c.now-c.commitGoal.at > c.cfg.ElectionMin/2
	for _, d := range c.peers {
		d.Needed = stuck && !d.NonVoter || d.ID == c.transferee
	}
}

// HoldsBack reports whether the last Ready has kept entries from a follower because of the push quota.
func (c *Core) HoldsBack(id raft.NodeID) bool {
	d := c.peer(id)
	return c.role == Leader && d != nil && d.HeldBack
}
