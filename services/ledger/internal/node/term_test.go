package node_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

// TestProposeInATerm: only in the leadership that was meant, not in a later one of the same node.
func TestProposeInATerm(t *testing.T) {
	bubble(t, 3, nil, func(t *testing.T, c *cluster) {
		c.settle(c.put("x")) // only who has appended can take over
		first, to := c.leader(), c.follower()
		term := first.node.Soft().Term
		if _, err := first.node.Propose(t.Context(), term, batchOf("y")); err != nil {
			t.Fatal(err)
		}
		testkit.Must(t, first.node.Transfer(t.Context(), to.id))
		c.settle(c.put("z"))
		testkit.Must(t, to.node.Transfer(t.Context(), first.id))
		last := c.put("again")
		if c.leader() != first {
			t.Fatalf("%s leads", c.leader().id)
		}
		for _, old := range []raft.Term{term, term + 1, first.node.Soft().Term + 1} {
			_, err := first.node.Propose(t.Context(), old, batchOf("no"))
			testkit.WantError(t, err, node.ErrNotLeader)
		}
		if _, err := first.node.Propose(t.Context(), first.node.Soft().Term, batchOf("yes")); err != nil {
			t.Error(err)
		}
		if got := c.put("end"); got != last+2 {
			t.Errorf("%d entries behind the refused ones, want 2", got-last)
		}
	})
}

// TestBootstrap: an empty node becomes a voter durably, with the first id that it gets, and one that has a term is refused.
func TestBootstrap(t *testing.T) {
	bubble(t, 1, nil, func(t *testing.T, c *cluster) {
		c.leader().crash()
		m := c.start("n0", memfs.New(), false)
		for _, id := range []uint64{7, 9, 0} {
			if got, err := m.node.Bootstrap(t.Context(), id); got != 7 || err != nil {
				t.Fatal(got, err)
			}
		}
		m = c.start("n0", m.crash(), false)
		c.put("x")
		if got := m.node.Soft().Group; got != (raft.Identity{ID: 7, Settled: true}) {
			t.Errorf("the id is %#v", got)
		}
		_, err := m.node.Bootstrap(t.Context(), 7)
		testkit.WantError(t, err, node.ErrBootstrapRace)
	})
}
