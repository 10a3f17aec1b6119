package consensus

// found makes the founder of a generation the leader of that generation's first term, without an election. It also runs
// after a restart. "Generations" in the package comment explains why this is safe.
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

// learnOfFounding ends the founding on a member once the founder's no-op is committed, so that the member may run for
// election. The commit proves that the founder has saved the end of its founding.
func (c *Core) learnOfFounding() {
	if !c.hard.Founding {
		return
	}
	if term, _ := c.log.Term(c.committed); term == c.hard.Term {
		c.endFounding()
	}
}

// endFounding clears HardState.Founding, which makes this node an ordinary member of its generation.
func (c *Core) endFounding() {
	if c.hard.Founding {
		c.hard.Founding, c.out.hardDirty = false, true
	}
}
