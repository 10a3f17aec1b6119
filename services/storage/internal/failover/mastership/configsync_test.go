package mastership_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

func TestAMasterWithoutConfigSyncHandsOver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var syncs [3]atomic.Pointer[epoch.ConfigSyncStatus]
		c := electing(t, 3, func(c *cluster) {
			for i, n := range c.nodes {
				syncs[i].Store(&epoch.ConfigSyncStatus{State: epoch.SyncDown})
				n.o.ConfigSyncState = func() epoch.ConfigSyncStatus { return *syncs[i].Load() }
			}
		})
		syncs[0].Store(&epoch.ConfigSyncStatus{State: epoch.SyncDown, LeaderlessEpoch: c.nodes[0].m.State().Lineage.Epochs.Last().Epoch})
		if gap := c.load(time.Minute); gap > 0 || len(c.masters) > 1 {
			t.Errorf("all are down: the masters were %v, puts paused for %v", c.masters, gap)
		}
		if r, _ := c.nodes[0].m.Readiness(); !slices.Equal(r.PeersWithoutConfigSync, []string{"1", "2"}) {
			t.Errorf("%+v", r)
		}
		syncs[2].Store(&epoch.ConfigSyncStatus{State: epoch.SyncSteady})
		if gap := c.load(time.Minute); gap > time.Second || !slices.Equal(c.masters, []int64{0, 2}) {
			t.Errorf("one is back: the masters were %v, puts paused for %v", c.masters, gap)
		}
		c.nothingLost()
	})
}
