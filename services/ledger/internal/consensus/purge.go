package consensus

import "github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"

// Purgeable says how far a node's log may be purged. Committed entries stay committed, so Purge still accepts an index
// up to Limit later on. The driver may therefore purge concurrently with the core, and call Purge afterwards.
type Purgeable struct {
	// Limit is the last entry that may be removed. It is the commit index, or NoIndex if Contradicted is set.
	Limit raft.Index
	// Copied is the last entry that every active follower has copied, but at most Limit. A follower is active if it has
	// made progress within Config.ElectionMax. A purge beyond Copied is safe, but forces such a follower to empty its
	// log and start again.
	Copied raft.Index
	// Floor is the purge floor: an operator has ordered that the entries before this index be purged.
	Floor raft.Index
	// Contradicted is true if this node and another member have committed different entries. Nothing may be purged
	// then, because their logs are the only evidence of the fault.
	Contradicted bool
}

// Purgeable returns how far the log may be purged now. If it is called between Ready and Advance, the result is valid
// only after that Ready has been saved.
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

// RaiseFloor orders all members to purge the entries before i. The order is limited to the entries that this node has
// committed. It spreads through heartbeats and their answers rather than through the log, because it must also reach a
// follower whose disk is too full for new entries.
func (c *Core) RaiseFloor(i raft.Index) { c.floor = max(c.floor, min(i, c.Committed()+1)) }

// sharedFloor limits an order to purge, which passes between this leader and the member d, to the entries that both are
// known to have. floor is the first index to keep. Beyond the common entries, the two logs may have different entries
// at the same index, and an order to purge one log's entries was not meant for the other log's entries.
func (d *member) sharedFloor(floor raft.Index) raft.Index { return min(floor, d.Match+1) }

// Purge tells the core that the driver has removed all entries up to i, which must be committed. It returns the log's
// new base, which is the entry just before its first entry. The driver must save the term of entry i with the purge,
// for the Base of the next Start.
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
