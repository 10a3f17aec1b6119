package mastership_test

import (
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// standbys say how the read replica 3 follows the nodes 0 to 2, which do not list it.
var standbys = map[string]func(*node){
	"with the group as peers":   func(n *node) { n.o.Peers, n.o.MasterAddress = []string{"0", "1", "2"}, "0" },
	"by the master's address":   func(n *node) { n.o.Peers, n.o.MasterAddress = nil, "0" },
	"by a slave's address":      func(n *node) { n.o.Peers, n.o.MasterAddress = nil, "2" },
	"with peers of another set": func(n *node) { n.o.Peers, n.o.MasterAddress = []string{"4"}, "0" },
}

// withStandbys runs f for each kind of standby, beside a group with and without ha.failover. All have "a|".
func withStandbys(t *testing.T, f func(t *testing.T, c *cluster, standby *node)) {
	t.Helper()
	for name, configure := range standbys {
		for group, failover := range map[string]bool{"elected": true, "manual": false} {
			t.Run(name+", "+group, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					c := newCluster(t, 5)
					for i, n := range c.nodes[:3] {
						n.o.Peers, n.o.AutoFailover, n.o.ElectionPriority = n.o.Peers[:2], failover, 3-i
						n.start()
					}
					standby := c.nodes[3]
					standby.o.MasterRole, standby.o.RequiredSlaves = epoch.RoleAsyncMaster, 0
					configure(standby)
					standby.start()
					if slices.Contains(standby.o.Peers, "4") {
						c.nodes[4].o.Peers = []string{"3"}
						c.nodes[4].start()
					}
					c.until("the group has a master", func() bool { return c.nodes[0].links.InSync() >= 2 })
					c.nodes[0].put("a|")
					wait(timeout)
					if standby.log.text() != "a|" {
						t.Fatalf("the standby has %q", standby.log.text())
					}
					f(t, c, standby)
				})
			})
		}
	}
}

func TestASlaveThatTheGroupDoesNotListIsNotPromoted(t *testing.T) {
	withStandbys(t, func(t *testing.T, c *cluster, standby *node) {
		reason := epoch.ReasonNotListed
		if len(standby.o.Peers) == 0 {
			reason = "NO_PEERS"
		}
		standby.refusedPromote(false, reason)
		if l := c.nodes[0].m.State().Lineage; !c.nodes[0].isWritable() || l.Promised.Number != 1 {
			t.Errorf("the master was disturbed: %+v", l)
		}
	})
}

func TestAStandbyThatListsItselfTakesOverOnlyOnceItIsDeclared(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 4)
		each("012", func(n *node) { n.o.Peers, n.o.AutoFailover = n.o.Peers[:2], true })(c)
		standby := c.nodes[3]
		each("0123", (*node).start)(c)
		c.onlyMaster().put("a|")
		c.same("a|")
		c.until("the standby refuses its list", func() bool { return standby.m.Sites().RemedyIfNotListed() != "" })
		_, err := standby.m.PromoteAndDepose(t.Context())
		c.refusedFor(epoch.ReasonNotListed, err)

		wait(timeout)
		each("0123", (*node).kill)(c)
		standby.start()
		standby.refusedPromote(true, epoch.ReasonNotListed)

		standby.cleanStop()
		standby.o.Sites.IsStandby, standby.o.Sites.Remotes, standby.o.Peers = true, standby.o.Peers, nil
		standby.start()
		standby.promote(true)
		standby.put("b|")
		each("012", (*node).start)(c)
		wait(5 * timeout)
		if c.onlyMaster() != standby || standby.log.text() != "a|b|" {
			t.Errorf("the standby has %q: %+v", standby.log.text(), standby.m.State())
		}
	})
}

func TestANewNodeIsNoLongerRefusedOnceTheGroupListsIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		added := c.nodes[2]
		each("01", func(n *node) { n.o.Peers = n.o.Peers[:1] })(c)
		each("012", (*node).start)(c)
		c.onlyMaster().put("a|")
		c.same("a|")
		c.until("the new node refuses its list", func() bool { return added.m.Sites().RemedyIfNotListed() != "" })
		each("10", func(n *node) {
			n.cleanStop()
			n.o.Peers = append(slices.Clone(n.o.Peers), "2")
			n.start()
		})(c)
		c.until("the new node is listed", func() bool { return added.m.Sites().RemedyIfNotListed() == "" })
		c.onlyMaster()
		added.promote(false)
		added.put("b|")
		c.same("a|b|")
	})
}

// groupMaster returns the node of the group that is a master, with the reason of its state.
func (c *cluster) groupMaster() (*node, string) {
	for _, n := range c.nodes[:3] {
		if s := n.m.State(); s.Role.IsMaster() {
			return n, s.Reason
		}
	}
	return nil, ""
}

func TestAGroupThatReturnsGivesWayToAForcedStandby(t *testing.T) {
	withStandbys(t, func(t *testing.T, c *cluster, standby *node) {
		each("012", (*node).kill)(c)
		standby.promote(true)
		standby.put("b|")
		for range 2 { // the epochs of the group overtake the standby's
			each("012", (*node).kill)(c)
			each("012", (*node).start)(c)
			wait(5 * timeout)
			if m, reason := c.groupMaster(); m == nil || m.isWritable() || reason != epoch.ReasonOtherMaster {
				t.Fatalf("the group's master says %q", reason)
			}
			if s := standby.m.State(); !s.Writable || s.Reason != epoch.ReasonNotListed || standby.log.text() != "a|b|" {
				t.Fatalf("the standby has %q: %+v", standby.log.text(), s)
			}
		}
		takesPuts := func() bool { return slices.ContainsFunc(c.nodes[:3], (*node).isWritable) }
		standby.kill()
		c.until("the group takes puts again", takesPuts)
		standby.start()
		wait(5 * timeout)
		if takesPuts() || !standby.isWritable() || standby.log.text() != "a|b|" {
			t.Errorf("after its restart the standby has %q: %+v", standby.log.text(), standby.m.State())
		}
	})
}

func TestAMasterThatWasTakenOffTheListGivesWay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		each("012", (*node).start)(c)
		c.nothingLost()
		old := c.nodes[0]
		old.isolated.Store(true)
		for _, n := range c.nodes[1:] {
			n.cleanStop()
			n.o.Peers = n.o.Peers[1:]
			n.start()
		}
		c.nodes[1].promote(false)
		old.isolated.Store(false)
		wait(5 * timeout)
		if old.m.State().Role.IsMaster() || !c.nodes[1].isWritable() {
			t.Errorf("the old master: %+v\nthe new one: %+v", old.m.State(), c.nodes[1].m.State())
		}
	})
}

// The old master is asynchronous, and begins an epoch of its own while it cannot reach the group.
func TestAMasterThatWasTakenOffTheListDoesNotStopTheGroup(t *testing.T) {
	for name, text := range map[string]string{"without puts": "", "with a put": "stray|"} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newCluster(t, 3)
				for _, n := range c.nodes {
					n.o.MasterRole, n.o.RequiredSlaves = epoch.RoleAsyncMaster, 0
				}
				old := c.nodes[0]
				old.o.ConfiguredRole = epoch.RoleAsyncMaster
				each("012", (*node).start)(c)
				c.until("the slaves follow", func() bool { return old.isWritable() && old.links.InSync() >= 2 })
				old.put("a|")
				wait(timeout)
				old.kill()
				for _, n := range c.nodes[1:] {
					n.cleanStop()
					n.o.Peers = n.o.Peers[1:]
					n.start()
				}
				c.nodes[1].promote(true)
				c.nodes[1].put("b|")
				old.isolated.Store(true)
				old.start()
				c.until("the old master takes puts", old.isWritable)
				if text != "" {
					old.put(text)
				}
				old.isolated.Store(false)
				wait(5 * timeout)
				if old.isWritable() || !c.nodes[1].isWritable() {
					t.Errorf("the old master: %+v\nthe new one: %+v", old.m.State(), c.nodes[1].m.State())
				}
			})
		})
	}
}
