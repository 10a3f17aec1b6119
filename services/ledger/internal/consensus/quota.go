package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// commitGoal lets a leader notice that commits have stalled. index was the leader's last index at the time at. Once
// that index is committed, both fields get the current values, so an old time shows that the commit is overdue.
type commitGoal struct {
	index raft.Index
	at    raft.Ticks
}

// markNeeded lifts the limit on the replication rate (the push quota) for the followers that the leader may be waiting
// for. The target of a leadership transfer is always exempt. All voters are exempt while fewer than a quorum are up to
// date, or while commits have stalled.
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

// HoldsBack reports whether the last Ready withheld entries from the follower id because of the limit on its
// replication rate (the push quota).
func (c *Core) HoldsBack(id raft.NodeID) bool {
	d := c.peer(id)
	return c.role == Leader && d != nil && d.HeldBack
}
