package failover

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// ha.configSyncTimeout by default, and with -short.
const syncTimeout, shortSyncTimeout = 10 * time.Second, 4 * time.Second

// handedOver are the bounds of a master that hands over: puts pause as at any planned change.
var handedOver = bounds{changes: 1, pause: unnoticed, planned: true}

// syncStatus returns the status of a node's config sync node; nil if it does not answer.
func (t *trial) syncStatus(id int) *configsyncv1.StatusResponse {
	c, err := config.Dial(config.Options{Addresses: []string{t.Nodes[id].SyncAddr}})
	t.must(err)
	if err != nil {
		return nil
	}
	defer c.Close() //nolint:errcheck // nothing is under way
	admin, err := c.Admin("")
	t.must(err)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	st, _ := admin.Status(ctx)
	return st
}

func (t *trial) awaitLeader() {
	t.await("a config sync node that leads beside the master", func() bool { return t.syncStatus(t.role(0)).GetOpen() })
}

// awaitSyncs waits until the master knows that the config sync nodes of exactly these nodes are down.
func (t *trial) awaitSyncs(down ...int) {
	t.await("the master's view of the config sync nodes", func() bool {
		st, err := t.status(t.ctx, t.role(0))
		known := len(st.GetFailover().GetPeersWithoutConfigSync())
		if st.GetConfigSync().GetReason() != "" {
			known++
		}
		return err == nil && known == len(down)
	})
}

// loseSyncs kills or freezes the config sync nodes beside these storages, and returns what brings them back.
func (t *trial) loseSyncs(h harm, ids ...int) (heal func()) {
	t.log.Printf("%s of config sync: %v", h, ids)
	for _, id := range ids {
		if h == frozen {
			t.Nodes[id].Sync().Freeze(true)
		} else {
			t.Nodes[id].Sync().Kill()
		}
	}
	return func() {
		for _, id := range ids {
			t.must(faults.Resume(t.Nodes[id].Sync()))
		}
	}
}

// expectMaster ends a change of the master that only this node may win.
func (t *trial) expectMaster(old, want int) {
	t.awaitSuccessor(old)
	if got := t.role(0); got != want && t.ctx.Err() == nil && !t.noisy() {
		t.bad.Add("n%d has become master, and only n%d has a config sync node", got, want)
	}
}

// allBut returns all nodes except these.
func (t *trial) allBut(ids ...int) []int {
	return slices.DeleteFunc(t.everyone(), func(id int) bool { return slices.Contains(ids, id) })
}

// syncLost takes the config sync nodes of the master and of all slaves but one.
func syncLost(t *trial) {
	for _, h := range []harm{dead, frozen} {
		t.awaitLeader()
		t.awaitSyncs()
		t.step(handedOver, func() {
			old, heir, began := t.role(0), t.role(t.copies-1), time.Now()
			defer t.loseSyncs(h, t.allBut(heir)...)()
			t.expectMaster(old, heir)
			t.awaitLeader()
			t.log.Printf("a config sync node leads again after %v", time.Since(began))
			// A frozen one takes a probe's timeout to be noticed, and the next leader waits 3 s for it.
			t.within("the time without a config sync node that leads", time.Since(began), t.syncTimeout+8*time.Second)
		})
	}
}

// syncAway restarts the master's config sync node, and then takes all of them for long. Neither changes the master.
func syncAway(t *trial) {
	t.awaitLeader()
	t.wait(t.syncTimeout) // the slaves could take over now
	t.step(undisturbed, func() {
		heal := t.loseSyncs(dead, t.role(0))
		t.wait(t.syncTimeout / 2)
		heal()
		t.awaitLeader()
	})
	t.step(undisturbed, func() {
		heal := t.loseSyncs(dead, t.everyone()...)
		t.awaitSyncs(t.everyone()...)
		t.wait(pick(6*t.syncTimeout, 2*t.syncTimeout))
		heal()
		t.awaitLeader()
		t.wait(pick(2*t.syncTimeout, 0))
	})
}

// syncPreferred ends the master's storage while only one slave has its config sync node.
func syncPreferred(t *trial) {
	for _, change := range []struct {
		harm
		bounds
	}{{stopped, handedOver}, {crashed, bounds{changes: 1, pause: replaced}}} {
		t.awaitLeader()
		t.step(change.bounds, func() {
			old := t.role(0)
			heir := slices.Max(t.allBut(old)) // of equal slaves it comes last
			defer t.loseSyncs(dead, t.allBut(old, heir)...)()
			t.awaitSyncs(t.allBut(old, heir)...)
			defer t.inflict(change.harm, old)()
			t.expectMaster(old, heir)
			t.awaitLeader()
		})
	}
}
