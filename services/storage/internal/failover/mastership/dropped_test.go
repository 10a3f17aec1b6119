package mastership_test

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// restartCutOff lets an asynchronous master begin an epoch of its own, and take a put in it.
func (c *cluster) restartCutOff(n *node) {
	n.isolated.Store(true)
	n.start()
	c.until("the master that is cut off takes puts", n.isWritable)
	n.put("stray|")
}

func TestAPromotedSlaveThatWasTakenOffTheListDoesNotStopTheGroup(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		for _, n := range c.nodes {
			n.o.MasterRole, n.o.RequiredSlaves = epoch.RoleAsyncMaster, 0
		}
		c.nodes[0].o.ConfiguredRole = epoch.RoleAsyncMaster
		each("012", (*node).start)(c)
		c.until("the slaves follow", func() bool { return c.nodes[0].isWritable() && c.nodes[0].links.InSync() >= 2 })
		old := c.nodes[2]
		old.promote(false)
		old.put("a|")
		c.until("the others have the put", func() bool { return c.nodes[0].log.text()+c.nodes[1].log.text() == "a|a|" })
		old.kill()
		for _, n := range c.nodes[:2] {
			n.cleanStop()
			n.o.Peers = n.o.Peers[:1]
			n.start()
		}
		c.nodes[0].promote(false)
		c.nodes[0].put("b|")
		c.restartCutOff(old)
		old.isolated.Store(false)
		wait(5 * timeout)
		if old.isWritable() || !c.nodes[0].isWritable() {
			t.Errorf("the old master: %+v\nthe new one: %+v", old.m.State(), c.nodes[0].m.State())
		}
	})
}

func TestAForcedStandbyKeepsItsClaimInLaterEpochs(t *testing.T) {
	withStandbys(t, func(t *testing.T, c *cluster, standby *node) {
		each("012", (*node).kill)(c)
		standby.promote(true)
		standby.kill() // before its first put
		c.restartCutOff(standby)
		standby.isolated.Store(false)
		each("012", (*node).start)(c)
		wait(5 * timeout)
		if _, reason := c.groupMaster(); reason != epoch.ReasonOtherMaster || !standby.isWritable() {
			t.Errorf("the group's master says %q; the standby: %+v", reason, standby.m.State())
		}
	})
}

func TestARefusalForTheListNamesAnotherAddressAsACause(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		for _, n := range c.nodes[:2] {
			n.o.Peers = n.o.Peers[:1]
		}
		each("012", (*node).start)(c)
		wait(timeout)
		_, err := c.nodes[2].m.Promote(t.Context(), false)
		if err == nil || !strings.Contains(err.Error(), "by another address") {
			t.Errorf("the promotion: %v", err)
		}
	})
}
