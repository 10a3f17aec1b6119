package mastership_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// twoSites starts the nodes 0 to 2 and their standby 3. All have "a|".
func twoSites(t *testing.T, failover bool) (*cluster, *node) {
	t.Helper()
	c := newCluster(t, 4)
	return c, c.startSites(failover)
}

// startSites does the work of twoSites, and returns the standby. Further nodes must run already.
func (c *cluster) startSites(failover bool) *node {
	c.t.Helper()
	for i, n := range c.nodes[:3] {
		n.o.Peers, n.o.AutoFailover, n.o.ElectionPriority, n.o.Sites.Remotes = n.o.Peers[:2], failover, 3-i, []string{"3"}
	}
	standby := c.nodes[3]
	standby.o.Sites = mastership.SiteOptions{IsStandby: true, Remotes: standby.o.Peers[:3]}
	standby.o.Peers = nil
	each("0123", (*node).start)(c)
	c.onlyMaster().put("a|")
	c.same("a|")
	wait(timeout)
	return standby
}

// withTwoSites runs f for nodes with and without ha.failover.
func withTwoSites(t *testing.T, f func(t *testing.T, c *cluster, standby *node)) {
	t.Helper()
	for name, failover := range map[string]bool{"elected": true, "manual": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, standby := twoSites(t, failover)
				f(t, c, standby)
			})
		})
	}
}

func (n *node) takesPuts() bool {
	if n.dead.Load() || n.m.BeginAppend() != nil {
		return false
	}
	n.m.EndAppend()
	return true
}

// onlyMaster waits for a node that takes puts, and fails if there are two.
func (c *cluster) onlyMaster() *node {
	c.t.Helper()
	c.until("a node takes puts", func() bool { return slices.ContainsFunc(c.nodes, (*node).takesPuts) })
	at := slices.IndexFunc(c.nodes, (*node).takesPuts)
	if slices.ContainsFunc(c.nodes[at+1:], (*node).takesPuts) {
		c.t.Fatal("two nodes take puts")
	}
	return c.nodes[at]
}

func (c *cluster) changed(done mastership.SiteChangeResult, err error) mastership.SiteChangeResult {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
	return done
}

func (c *cluster) refusedFor(reason string, err error) {
	c.t.Helper()
	if e := errdefs.As(err); e == nil || e.Meta["reason"] != reason {
		c.t.Fatalf("got %v, want a refusal for %s", err, reason)
	}
}

func (c *cluster) areFenced(ids, text string) {
	c.t.Helper()
	wait(5 * timeout)
	each(ids, func(n *node) {
		if s := n.m.State(); s.Writable || s.Reason != epoch.ReasonFenced || n.log.text() != text {
			c.t.Fatalf("node %d has %q: %+v", n.o.NodeID, n.log.text(), s)
		}
	})(c)
}

func (n *node) reportsOfOtherSite(reason string) {
	n.c.t.Helper()
	n.c.until("the master reports "+reason, func() bool { return n.m.Sites().RemoteStatuses()[0].Reason == reason })
}

func TestTenSwitchesLoseNothing(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		text := "a|"
		for i := range int64(10) {
			target := []*node{standby, c.nodes[i%3]}[i%2]
			c.onlyMaster().put("b|")
			text += "b|"
			begun := time.Now()
			done := c.changed(target.m.Sites().Switch(t.Context()))
			if c.onlyMaster() != target || done.Generation != i+1 || time.Since(begun) > 5*time.Second {
				t.Fatalf("switch %d: %+v after %v", i, done, time.Since(begun))
			}
			if s := target.m.State().HowEpochBegan; !s.Lossless {
				t.Errorf("switch %d: consumers would go back: %+v", i, s)
			}
			if again := c.changed(target.m.Sites().Switch(t.Context())); !again.Unchanged {
				t.Errorf("the repeated switch: %+v", again)
			}
		}
		c.same(text)
	})
}

func TestAFenceOutlastsElectionsRestartsAndTheKey(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		standby.kill()
		for range 3 {
			each("012", (*node).kill)(c)
			each("012", (*node).start)(c)
			c.onlyMaster()
		}
		c.onlyMaster().put("old|")
		wait(timeout)
		standby.isolated.Store(true)
		standby.start()
		standby.promote(true)
		standby.put("new|")
		standby.isolated.Store(false)
		c.areFenced("012", "a|old|")
		standby.reportsOfOtherSite(epoch.ReasonFenced)
		each("0123", (*node).kill)(c)
		c.nodes[2].o.Sites.Remotes = nil
		each("012", (*node).start)(c)
		c.areFenced("012", "a|old|")
		c.nodes[0].refusedPromote(true, "OTHER_SITE")
		c.nodes[2].kill()
		c.nodes[2].o.Sites.Remotes = []string{"3"}
		c.nodes[2].start()
		standby.start()
		c.changed(c.nodes[1].m.Sites().Switch(t.Context()))
		c.same("a|new|")
	})
}

// The offsets of the site that has lost may have passed messages whose retries the switch truncates.
func TestASwitchWaitsForTheOffsetsOfTheServingSite(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 4)
		target, offsetsEpoch := c.nodes[0], new(atomic.Int64)
		target.o.ConfigSyncState = func() epoch.ConfigSyncStatus {
			return epoch.ConfigSyncStatus{State: epoch.SyncSteady, OffsetsEpoch: offsetsEpoch.Load()}
		}
		standby := c.startSites(true)
		offsetsEpoch.Store(target.m.State().Lineage.Epochs.Last().Epoch)
		standby.isolated.Store(true)
		standby.promote(true)
		standby.isolated.Store(false)
		c.areFenced("012", "a|")
		_, err := target.m.Sites().Switch(t.Context())
		c.refusedFor(epoch.ReasonNoTables, err)
		offsetsEpoch.Store(standby.m.State().Lineage.Epochs.Last().Epoch)
		c.changed(target.m.Sites().Switch(t.Context()))
	})
}

func TestNodesAskTheStandbyBeforeTheirFirstElection(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		each("012", (*node).kill)(c)
		standby.promote(true)
		standby.cleanStop()
		standby.o.Sites, standby.o.ConfiguredRole, standby.o.NodeID = mastership.SiteOptions{}, epoch.RoleAsyncMaster, 0
		standby.start()
		before := c.nodes[0].m.State().Lineage.Promised
		each("012", (*node).start)(c)
		c.areFenced("012", "a|")
		if after := c.nodes[0].m.State().Lineage.Promised; after != before {
			t.Errorf("the old nodes have begun epoch %d", after.Number)
		}
	})
}

func TestLiftingAFenceKeepsTheLogOfTheNodes(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		standby.refusedPromote(false, "OTHER_SITE")
		standby.refusedPromote(true, "MASTER_SERVES")
		if _, err := standby.m.PromoteAndDepose(t.Context()); err != nil {
			t.Fatal(err)
		}
		standby.put("mistake|")
		c.areFenced("012", "a|")
		_, err := c.nodes[2].m.Sites().Unfence(t.Context(), false)
		c.refusedFor("MASTER_SERVES", err)
		standby.kill()
		c.changed(c.nodes[2].m.Sites().Unfence(t.Context(), false))
		c.onlyMaster().put("b|")
		standby.start()
		c.areFenced("3", "a|mistake|")
		c.says(c.onlyMaster().m.Sites().RemoteStatuses()[0].Remedy, "the nodes have taken over", "only the standby has")
		c.changed(standby.m.Sites().Rejoin(t.Context()))
		c.same("a|b|")
	})
}

// The target loses all links after each number of its calls, and restarts.
func TestAnInterruptedSwitchCanBeRepeated(t *testing.T) {
	for calls := range int64(14) {
		withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
			text := "a|"
			for _, target := range []*node{standby, c.nodes[1]} {
				var left atomic.Int64
				target.kill()
				target.lostPromise = func(string, int64) bool {
					if left.Add(-1) == 0 {
						target.isolated.Store(true)
					}
					return false
				}
				target.start()
				wait(timeout)
				c.onlyMaster().put("b|")
				text += "b|"
				left.Store(calls + 1)
				_, _ = target.m.Sites().Switch(t.Context())
				target.kill()
				left.Store(0)
				target.isolated.Store(false)
				target.start()
				if wait(3 * timeout); target == standby || target.o.AutoFailover {
					c.onlyMaster()
				}
				c.changed(target.m.Sites().Switch(t.Context()))
				if (c.onlyMaster() == standby) != (target == standby) {
					t.Fatalf("after %d calls, the wrong site serves", calls)
				}
				c.same(text)
			}
		})
	}
}

func TestAnOlderFolderOfTheStandbyGivesNoGenerationBack(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		older := standby.m.State().Lineage
		c.changed(standby.m.Sites().Switch(t.Context()))
		standby.put("b|")
		c.same("a|b|")
		standby.kill()
		standby.fs, standby.log = newFS(), newLog(0, "a|")
		if err := durable.MkdirAll(standby.fs, "root/tandem"); err != nil {
			t.Fatal(err)
		}
		standby.write(older)
		standby.start()
		if wait(5 * timeout); slices.ContainsFunc(c.nodes, (*node).takesPuts) {
			t.Fatal("a site serves without an operator's decision")
		}
		c.says(c.nodes[0].m.State().Upstream.Remedy, "has lost its data")
		c.changed(c.nodes[0].m.Sites().Unfence(t.Context(), false))
		if c.onlyMaster().m.State().HowEpochBegan.Lossless {
			t.Error("the nodes' copy counts as complete")
		}
	})
}

func TestASilentStandbyIsReportedAndDelaysNoFailover(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, standby := twoSites(t, true)
		c.nodes[0].reportsOfOtherSite("")
		standby.cleanStop()
		stopped := time.Now()
		apart("012", "3")(c)
		c.nodes[0].kill()
		next := c.onlyMaster()
		if took := time.Since(stopped); took > timeout+time.Second {
			t.Errorf("the failover took %v", took)
		}
		next.reportsOfOtherSite("STANDBY_MISSING")
		standby.start()
		if at := standby.m.State().Site().CurrentAt; stopped.Sub(at).Abs() > time.Second {
			t.Errorf("the copy is of %v, want %v", at, stopped)
		}
	})
}

func TestADrillLeavesTheGroupAlone(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		standby.cleanStop()
		usual := standby.o.Sites
		standby.o.Sites = mastership.SiteOptions{IsStandby: true, Drill: true}
		standby.start()
		standby.promote(true)
		standby.put("test|")
		wait(5 * timeout)
		c.nodes[0].reportsOfOtherSite("STANDBY_IN_DRILL")
		c.nodes[0].put("b|")
		standby.cleanStop()
		standby.o.Sites = usual
		if err := standby.launch(); errdefs.ReasonOf(err) != "STANDBY_IN_DRILL" {
			t.Errorf("the start on the drill's folder: %v", err)
		}
	})
}

func TestAReadReplicaKeepsItsGenerationToItself(t *testing.T) {
	withStandbys(t, func(t *testing.T, c *cluster, standby *node) {
		if standby.o.MasterAddress != "2" { // It knows only a slave there.
			standby.refusedPromote(true, "MASTER_SERVES")
		}
		p, err := standby.m.PromoteAndDepose(t.Context())
		if err != nil || p.Planned || epochs.GenerationOf(p.Epoch) != 1 {
			t.Fatalf("%+v, %v", p, err)
		}
		c.until("the old master stops before the standby's first put", func() bool {
			_, reason := c.groupMaster()
			return reason == epoch.ReasonOtherMaster
		})
		standby.put("b|")
		standby.cleanStop()
		standby.o.Peers, standby.o.MasterAddress, standby.o.ConfiguredRole = nil, "", epoch.RoleAsyncMaster
		standby.start()
		wait(10 * timeout)
		m, reason := c.groupMaster()
		if reason != epoch.ReasonOtherMaster || epochs.GenerationOf(m.m.State().Lineage.Promised.Number) != 0 {
			t.Fatalf("the group's master says %q", reason)
		}
		if r, _ := m.m.Readiness(); r.MasterServes {
			t.Error("the proxies would send their clients away, tandemctl too")
		}
		standby.kill()
		c.until("the fence lapses", m.isWritable)
	})
}

func TestAnUnlistedSlaveFollowsAgainAfterTheWayBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 5)
		slave := c.nodes[4]
		slave.o.Peers = slave.o.Peers[:3]
		slave.start()
		c.changed(c.startSites(true).m.Sites().Switch(t.Context()))
		c.until("the slave knows of the switch", func() bool { return slave.m.State().Site().Elsewhere })
		_, err := slave.m.Sites().Unfence(t.Context(), false)
		c.refusedFor(epoch.ReasonNotListed, err)
		if wait(3 * timeout); strings.Contains(slave.m.State().Remedy, "unfence") {
			t.Errorf("the slave advises: %s", slave.m.State().Remedy)
		}
		c.changed(c.nodes[0].m.Sites().Switch(t.Context()))
		c.onlyMaster().put("b|")
		c.same("a|b|")
	})
}

func TestAStandbyThatHasTheGenerationRunsNoDrill(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, standby := twoSites(t, true)
		c.changed(standby.m.Sites().Switch(t.Context()))
		if _, err := standby.m.Demote(t.Context()); err != nil {
			t.Fatal(err)
		}
		standby.cleanStop()
		standby.o.Sites = mastership.SiteOptions{IsStandby: true, Drill: true}
		if err := standby.launch(); errdefs.ReasonOf(err) != "FOLDER_OF_MASTER" {
			t.Errorf("the start of the drill: %v", err)
		}
	})
}

func TestASilentNodeHardlyDelaysASwitch(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		apart("013", "2")(c)
		for _, target := range []*node{standby, c.nodes[1], standby, c.nodes[0]} {
			wait(2 * timeout)
			begun := time.Now()
			c.changed(target.m.Sites().Switch(t.Context()))
			if target != standby {
				c.served()
			}
			if took := time.Since(begun); took > 3*time.Second {
				t.Errorf("the switch to node %d took %v", target.o.NodeID, took)
			}
		}
	})
}

func TestASwitchWithinTheServingSiteMakesNoSecondMaster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 4)
		c.nodes[0].o.ConfiguredRole = epoch.RoleAsyncMaster
		each("012", func(n *node) { n.o.MasterRole = epoch.RoleAsyncMaster })(c)
		c.startSites(false)
		apart("0", "12")(c)
		_, err := c.nodes[1].m.Sites().Switch(t.Context())
		c.refusedFor(mastership.ErrNoUpstream.Reason, err)
	})
}

func TestACloneOfTheStandbyIsNamedAndTakesNoPuts(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		passive := standby.clone()
		passive.start()
		wait(time.Second)
		_, err := passive.m.PromoteAndDepose(t.Context())
		c.refusedFor(epoch.ReasonSameNode, err)
		passive.kill()

		c.changed(standby.m.Sites().Switch(t.Context()))
		copied, cutOff := standby.clone(), standby.clone()
		cutOff.isolated.Store(true)
		copied.start()
		cutOff.start()
		c.until("a copy that reaches no node takes puts", cutOff.takesPuts)
		cutOff.isolated.Store(false)
		wait(5 * timeout)
		if copied.m.State().Lineage.Epochs.Last().Key() != standby.m.State().Lineage.Epochs.Last().Key() {
			t.Error("the copy has begun an epoch")
		}
		if copied.takesPuts() || cutOff.takesPuts() || len(c.nodes[0].m.DuplicateNodes()) != 2 {
			t.Errorf("the copies are %+v and %+v", copied.m.State(), cutOff.m.State())
		}
		standby.kill()
		standby.start()
		c.onlyMaster().put("b|")
		c.same("a|b|")
	})
}

func TestAStandbyWithTheLogFromBeforeARestoreIsReported(t *testing.T) {
	withTwoSites(t, func(t *testing.T, c *cluster, standby *node) {
		each("0123", (*node).kill)(c)
		each("012", func(n *node) { n.fs, n.log = newFS(), newLog(0, "") })(c)
		each("012", (*node).start)(c)
		master := c.served()
		standby.start()
		master.reportsOfOtherSite(epoch.ReasonUnrelated)
		if wait(timeout); standby.log.text() != "a|" {
			t.Errorf("the standby has %q", standby.log.text())
		}
	})
}
