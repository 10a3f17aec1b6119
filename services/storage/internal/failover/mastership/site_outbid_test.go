package mastership_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// The standby has followed a forced master, which was lost before any of its peers learned of the epoch.
func TestTheNextEpochExceedsOneThatOnlyTheStandbyKnows(t *testing.T) {
	for _, ahead := range []int64{0, 1, 5} {
		t.Run(fmt.Sprint("ahead by ", ahead), func(t *testing.T) {
			withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
				list := slices.Clone(standby.m.State().Lineage.Epochs)
				standby.kill()
				master := c.nodes[1]
				master.promote(false)
				wait(3 * timeout)
				lost := master.m.State().Lineage.Promised.Number + ahead
				list = append(list, epochs.Entry{Epoch: lost, Start: 2, ID: 4711})
				request := epoch.FollowRequest{NodeID: 3, Address: "3", Epochs: list, End: 2}
				if a := c.ask(master, request); a.Action != epoch.ActionRefuse {
					t.Fatalf("the standby may follow: %+v", a)
				}
				if !master.o.AutoFailover {
					if _, err := master.m.Demote(t.Context()); err != nil {
						t.Fatal(err)
					}
					master.promote(false)
				}
				master = c.onlyMaster()
				if a := c.ask(master, request); a.Action == epoch.ActionRefuse {
					t.Errorf("the next master refuses the standby too: %+v", a)
				}
			})
		})
	}
}
