package mastership_test

import (
	"errors"
	"math"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

func strange(e int64) epoch.PromiseRequest {
	return epoch.PromiseRequest{Cluster: "c", BrokerName: "b", NodeID: 9, Epoch: epochs.Key{Number: e, ID: 77}}
}

// TestAnEnormousEpochIsNotPromised: a caller with a number that no promotion can have led to changes nothing, and takes no number from the group.
func TestAnEnormousEpochIsNotPromised(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		for _, e := range []int64{math.MaxInt64, 1 << 62, 2 + epoch.MaxEpochJump} {
			for _, n := range c.nodes {
				if h, err := n.m.OnPromise(t.Context(), strange(e)); !errors.Is(err, mastership.ErrEpochTooFar) || h.GavePromise {
					t.Errorf("node %d, epoch %d: %+v %v", n.o.NodeID, e, h, err)
				}
			}
		}
		if !c.nodes[0].isWritable() {
			t.Fatal("the master is not writable any more")
		}
		c.nodes[0].put("more|")
		c.same("base|more|")
		c.nodes[0].cleanStop()
		c.nodes[0].start()
		c.until("opens again", c.nodes[0].isWritable)
	})
}

// TestAPromotionAfterTheHighestEpoch: one node was taken as far as it lets itself be taken; it can be promoted all the same, as the others ask
// around before they doubt it.
func TestAPromotionAfterTheHighestEpoch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 5)
		at := c.nodes[1].m.State().Lineage.HighestEpoch().Number
		for i := range int64(3) {
			if h, err := c.nodes[1].m.OnPromise(t.Context(), strange(at+(i+1)*epoch.MaxEpochJump)); err != nil || !h.GavePromise {
				t.Fatalf("%+v %v", h, err)
			}
		}
		if p, err := c.nodes[1].m.Promote(t.Context(), false); err != nil || p.Epoch <= at+3*epoch.MaxEpochJump {
			t.Fatalf("%+v %v", p, err)
		}
		c.nodes[1].put("more|")
		c.until("all follow", func() bool {
			for _, n := range c.nodes {
				if n.log.text() != "base|more|" {
					return false
				}
			}
			return true
		})
	})
}
