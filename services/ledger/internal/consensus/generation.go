package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// meetGeneration refuses a message of another generation. Only a node that holds nothing and has promised nothing
// takes a newer one over.
func (c *Core) meetGeneration(m *raft.Message) raft.Reason {
	if m.Generation == c.hard.Generation {
		return raft.OK
	}
	if !c.blank() || !m.Generation.After(c.hard.Generation) {
		return raft.WrongGeneration
	}
	c.hard.Generation, c.out.hardDirty = m.Generation, true
	c.forgetRejoin() // the answers were about another history
	return raft.OK
}

func (c *Core) blank() bool { return !c.hard.Voter && c.hard.Term == 0 && c.log.Last == raft.NoIndex }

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

// endFounding makes the founder a member like the others.
func (c *Core) endFounding() {
	if c.hard.Founder {
		c.hard.Founder, c.out.hardDirty = false, true
	}
}
