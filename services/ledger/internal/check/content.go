package check

import (
	"context"
	"slices"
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
	Committed raft.Index   // with Damaged it may be beyond Log
	Damaged   bool         // no node starts on the folder
	Had       raft.Index   // with Damaged: the last entry that is known to have been in it
}

// Read checks a folder as Folder does, and returns what it holds.
func Read(ctx context.Context, fsys vfs.FS, root string) (*Content, error) {
	found := &Content{Dir: root}
	c := newCheck(ctx, fsys, root, func(f Finding) error {
		found.Damaged = found.Damaged || !f.Note && f.Kind != "index" && f.Detail != promisesGone
		return nil
	})
	if err := c.run(); err != nil {
		return nil, err
	}
	found.Hard, found.Log, found.Committed = c.hard, c.read, c.r.Committed
	found.Hard.Generation, found.Had = raft.Generation(c.log.Generation), max(c.log.Mark.Index, c.javaEnd, c.read.Last)
	if !found.Damaged {
		found.Committed = min(found.Committed, c.read.Last)
	}
	if o := c.log.Owner; o != nil {
		found.Name, found.Self = o.Group, o.Self
	}
	return found, nil
}

// sameTerms returns the last index up to which two logs have the same terms. What one has purged is taken to be the
// other's too.
func (c *Content) sameTerms(o *Content) raft.Index {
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

// ownTerms returns the runs that may be of c's own generation, and not of the one that it was recovered from.
func (c *Content) ownTerms() []raft.Run {
	shared := c.Hard.Generation.Shared
	return slices.DeleteFunc(slices.Clone(c.Log.Runs), func(r raft.Run) bool {
		return r.First <= shared || r.Term == c.Log.Base.Term && c.Log.Base.Index <= shared
	})
}

// lastAppend returns the last entry before the no-ops at the end of a recovered log. Each term begins with a no-op.
func (c *Content) lastAppend() raft.Mark {
	end := c.Log.End()
	for _, r := range slices.Backward(c.ownTerms()) {
		if r.First == end.Index && r.Term != c.Log.Base.Term {
			end = c.Log.Floor(raft.Mark{Index: end.Index - 1, Term: end.Term})
		}
	}
	return end
}

// supersedes says that c is of a newer generation than o, and may have appends which that generation has acknowledged.
// A mere copy of the older log has none, and neither has a recovery that has never served.
func (c *Content) supersedes(o *Content) bool {
	last, own := c.lastAppend().Index, c.ownTerms()
	appended := c.Log.Base.Index > c.Hard.Generation.Shared || len(own) > 0 && last >= own[0].First
	return c.Hard.Generation.After(o.Hard.Generation) && !c.Hard.Founding && appended &&
		(c.Hard.Voter || last > c.sameTerms(o))
}

// Common returns the last index up to which two logs have the same entries. Two generations can both have a term, with
// other entries in it.
func (c *Content) Common(o *Content) raft.Index {
	if o.supersedes(c) {
		c, o = o, c
	}
	if own := c.ownTerms(); c.supersedes(o) && len(own) > 0 && c.Log.Base.Index <= c.Hard.Generation.Shared {
		return min(c.sameTerms(o), own[0].First-1)
	}
	return c.sameTerms(o)
}

// Beside returns the last entry and the commit index of c as they count in a comparison with o: without what a
// recovery has added that has never served.
func (c *Content) Beside(o *Content) (end raft.Mark, committed raft.Index) {
	if g := c.Hard.Generation; g.After(o.Hard.Generation) && !c.supersedes(o) {
		return c.lastAppend(), min(c.Committed, g.Shared)
	}
	return c.Log.End(), c.Committed
}

// HasMore says whether a recovery from c keeps more than one from o.
func (c *Content) HasMore(o *Content) bool {
	if own, other := c.supersedes(o), o.supersedes(c); own || other {
		return own
	}
	own, ownCommitted := c.Beside(o)
	other, otherCommitted := o.Beside(c)
	if common := c.Common(o); (ownCommitted > common) != (otherCommitted > common) {
		return ownCommitted > common
	}
	return own.Term > other.Term || own.Term == other.Term && own.Index > other.Index
}
