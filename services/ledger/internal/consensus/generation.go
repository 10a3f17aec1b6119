package consensus

// found makes the founder of a generation the leader of its first term, also after a restart. See doc.go for why that
// is safe.
func (c *Core) found() {
	c.lead()
	if c.log.End().Term == c.hard.Term {
		c.termStart = c.log.Last // the no-op of an earlier start
	} else {
		c.openTerm()
	}
	c.tickLeader()
}

func (c *Core) isFounder() bool { return c.hard.Founding && c.hard.Vote == c.cfg.ID }

// learnOfFounding lets a member stand after the founder's no-op is committed, which shows that the founder has saved
// the end of its founding.
func (c *Core) learnOfFounding() {
	if !c.hard.Founding {
		return
	}
	if term, _ := c.log.Term(c.committed); term == c.hard.Term {
		c.endFounding()
	}
}

// endFounding makes this node a member like any other.
func (c *Core) endFounding() {
	if c.hard.Founding {
		c.hard.Founding, c.out.hardDirty = false, true
	}
}
