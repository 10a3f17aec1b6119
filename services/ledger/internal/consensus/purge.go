package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Purgeable says how far a node's log may be purged. Limit stays true, as what is committed stays so: the driver may
// purge beside the core, and tell it afterwards.
type Purgeable struct {
	// Limit is the last entry that may be removed: the commit index, or NoIndex with Contradicted.
	Limit raft.Index
	// Copied is the last entry that no follower still needs which is making progress; at most Limit. A purge beyond
	// it is safe, but makes that follower begin anew.
	Copied raft.Index
	// Floor is the first entry that operators want to keep.
	Floor raft.Index
	// Contradicted: this node and another one have committed different entries. Their logs are the only evidence.
	Contradicted bool
}

// Purgeable returns how far the log may be purged now. Between Ready and Advance it holds once the Ready is
// saved.
func (c *Core) Purgeable() Purgeable {
	p := Purgeable{Limit: c.Committed(), Copied: c.Committed(), Floor: c.floor, Contradicted: c.contradicts != ""}
	if c.role == Leader {
		for _, d := range c.peers {
			p.Contradicted = p.Contradicted || d.Conflicts
			if c.now-d.ProgressAt < c.cfg.ElectionMax {
				p.Copied = min(p.Copied, d.Match)
			}
		}
	}
	if p.Contradicted {
		p.Limit, p.Copied = raft.NoIndex, raft.NoIndex
	}
	return p
}

// RaiseFloor orders all members to purge the entries before i, as far as they are committed here. The floor travels
// in heartbeats and their answers, not in the log: a follower with a full disk takes no more entries.
func (c *Core) RaiseFloor(i raft.Index) { c.floor = max(c.floor, min(i, c.Committed()+1)) }

// sharedFloor cuts a floor back to the entries that the member is known to share with this leader. An order to purge
// is about the entries that its giver saw, not about others under the same indexes.
func (d *member) sharedFloor(floor raft.Index) raft.Index { return min(floor, d.Match+1) }

// Purge says that the entry log has removed all entries up to i, which must be committed. The term of entry i must be
// saved with the purge: it is the Base of the next Start.
func (c *Core) Purge(now raft.Ticks, i raft.Index) (base raft.Mark, why raft.Reason) {
	c.clock(now)
	if i > c.Committed() {
		return c.log.Base, c.count(raft.PurgeUncommitted)
	}
	if i > c.log.Base.Index {
		c.log.Purge(i)
		c.purgeRecords()
	}
	return c.log.Base, raft.OK
}
