package check

import (
	"context"
	"sort"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// Content is what a folder holds, as far as it decides from which one a group is recovered.
type Content struct {
	Dir       string
	Name      string      // of the group; empty: DLedger wrote the folder
	Self      raft.NodeID // likewise
	Hard      raft.HardState
	Log       raft.Lineage // with Damaged: the entries before the damage
	Committed raft.Index
	Damaged   bool
}

// Read checks a folder as Folder does, and returns what it holds.
func Read(ctx context.Context, fsys vfs.FS, root string) (*Content, error) {
	c := newCheck(ctx, fsys, root, func(Finding) error { return nil })
	if err := c.run(); err != nil {
		return nil, err
	}
	found := &Content{Dir: root, Hard: c.hard, Log: c.read, Committed: min(c.r.Committed, c.read.Last)}
	found.Hard.Generation, found.Damaged = raft.Generation(c.log.Generation), c.r.Damages > 0
	if o := c.log.Owner; o != nil {
		found.Name, found.Self = o.Group, o.Self
	}
	return found, nil
}

// End returns the last entry, but for the no-op of a recovery that has never served.
func (c *Content) End() raft.Mark {
	if c.Hard.Founding {
		return c.Log.Floor(raft.Mark{Index: c.Log.Last, Term: c.Hard.Term - 1})
	}
	return c.Log.End()
}

// Common returns the last index up to which two logs have the same terms. What one has purged is taken to be the
// other's too.
func (c *Content) Common(o *Content) raft.Index {
	from, to := max(c.Log.Base.Index, o.Log.Base.Index), min(c.Log.Last, o.Log.Last)
	if from > to {
		return to
	}
	same := sort.Search(int(to-from)+1, func(n int) bool {
		term, _ := c.Log.Term(from + raft.Index(n))
		return !o.Log.Has(raft.Mark{Index: from + raft.Index(n), Term: term})
	})
	return from + raft.Index(same) - 1
}

// supersedes says that c is of a newer generation than o, and may have entries which that generation has acknowledged.
// A mere copy of a part of the older log has none.
func (c *Content) supersedes(o *Content) bool {
	g := c.Hard.Generation
	return g.After(o.Hard.Generation) && !c.Hard.Founding && c.Log.Last > g.Shared &&
		(c.Hard.Voter || c.Common(o) < c.Log.Last)
}

// HasMore says whether a recovery from c keeps more than one from o.
func (c *Content) HasMore(o *Content) bool {
	if own, other := c.supersedes(o), o.supersedes(c); own || other {
		return own
	}
	if common := c.Common(o); (c.Committed > common) != (o.Committed > common) {
		return c.Committed > common
	}
	own, other := c.End(), o.End()
	return own.Term > other.Term || own.Term == other.Term && own.Index > other.Index
}
