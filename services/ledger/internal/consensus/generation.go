package consensus

// found makes this node the leader without an election, after an operator has recovered the group from this node's log.
// Such a node is called the founder of a new generation. found runs again if the node restarts before a quorum has
// copied its log. "Generations" in the package comment explains why this is safe.
func (c *Core) found() {
	c.lead()
	if c.log.End().Term == c.hard.Term {
		c.termStart = c.log.Last // The no-op was already appended before the restart.
	} else {
		c.openTerm()
	}
	c.tickLeader()
}

func (c *Core) isFounder() bool { return c.hard.Founding && c.hard.Vote == c.cfg.ID }

// learnOfFounding lets a member of a recovered group run for election again. After a recovery, the surviving node (the
// founder) leads without an election, and the other members must not start one. They may do so once an entry of the
// founder's term is committed, because the founder commits only after it has saved that it is an ordinary member.
func (c *Core) learnOfFounding() {
	if !c.hard.Founding {
		return
	}
	if term, _ := c.log.Term(c.committed); term == c.hard.Term {
		c.endFounding()
	}
}

// endFounding ends the phase after a recovery in which the surviving node leads without an election. From then on, this
// node follows Raft's ordinary rules.
func (c *Core) endFounding() {
	if c.hard.Founding {
		c.hard.Founding, c.out.hardDirty = false, true
	}
}
