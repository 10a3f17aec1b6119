package check_test

import (
	"testing"

	"github.com/tandemlog/tandem/services/ledger/internal/check"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// content has entries of the given terms.
func content(h raft.HardState, committed raft.Index, terms ...raft.Term) *check.Content {
	c := &check.Content{Hard: h, Committed: committed}
	c.Log = raft.Lineage{Base: raft.Mark{Index: raft.NoIndex, Term: raft.NoTerm}, Last: raft.NoIndex}
	for _, term := range terms {
		c.Log.Append(term)
	}
	return c
}

func TestWhichFolderHasMore(t *testing.T) {
	old := raft.HardState{Term: 2, Voter: true}
	founder := old.Recovered("n0", 7, 1, 1)
	served, copying := founder, raft.HardState{Term: founder.Term, Generation: founder.Generation}
	served.Founding = false
	complete, purged := content(old, 4, 1, 1, 1, 1, 1), content(old, 4, 1, 1, 1, 1, 1)
	purged.Log.Purge(3)
	for name, tc := range map[string]struct {
		more, less *check.Content
		common     raft.Index
	}{
		"a longer log":                      {complete, content(old, 2, 1, 1, 1), 2},
		"a later term":                      {content(old, 0, 1, 2), content(old, 0, 1, 1, 1), 0},
		"than an empty one":                 {complete, content(old, raft.NoIndex), raft.NoIndex},
		"than half a copy":                  {complete, content(copying, 0, 1), 0},
		"than a copy beyond what is shared": {complete, content(copying, 1, 1, 1, 1), 2},
		"purged, than half a copy":          {purged, content(copying, 1, 1, 1, 1), 2},
		"than a recovery that never served": {content(old, 1, 1, 1, 1), content(founder, 1, 1, 1, 3), 1},
		"than a copy of that":               {complete, content(copying, 2, 1, 1, 3), 1},
		"than a trial with two starts":      {complete, content(served, 3, 1, 1, 3, 4), 1},
		"both generations have a term":      {content(served, 3, 1, 1, 3, 3), content(old, 4, 1, 1, 3, 3, 3), 1},
		"a recovery that has served":        {content(served, 3, 1, 1, 3, 3), complete, 1},
		"the same after a loss of power":    {content(copying, 3, 1, 1, 3, 3), complete, 1},
	} {
		if !tc.more.HasMore(tc.less) || tc.less.HasMore(tc.more) || tc.more.HasMore(tc.more) {
			t.Errorf("%s: the wrong one has more", name)
		}
		if a, b := tc.more.Common(tc.less), tc.less.Common(tc.more); a != tc.common || b != tc.common {
			t.Errorf("%s: in common up to %d and %d, want %d", name, a, b, tc.common)
		}
	}
}
