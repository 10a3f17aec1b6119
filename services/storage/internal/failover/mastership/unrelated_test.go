package mastership_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// earlier returns a stopped node of another group with the same names, whose log has a message and has reached an epoch.
func earlier(t *testing.T, epochs int64) *node {
	t.Helper()
	c := electing(t, 3, func(c *cluster) { c.ids.Store(1 << 20) })
	for master := c.served(); master.m.State().Lineage.Promised.Number < epochs; master = c.served() {
		master.kill()
		master.start()
	}
	c.nothingLost()
	for _, x := range c.nodes {
		x.cleanStop()
	}
	return c.nodes[1]
}

// takeFolder starts the node on the folder of another one.
func (n *node) takeFolder(of *node) {
	n.kill()
	n.fs, n.log, n.clean = of.fs, of.log, true
	n.start()
}

// leftAlone fails the test unless the group keeps its master and messages, and node x its log and its promise.
func (c *cluster) leftAlone(x *node, do func()) {
	c.t.Helper()
	text, promised, master := x.log.text(), x.m.State().Lineage.Promised, c.nodes[0].m.State().Lineage.Promised
	do()
	if got := x.m.State().Lineage.Promised; x.log.text() != text || got != promised {
		c.t.Errorf("the other node has %q and has promised %v; before %q and %v", x.log.text(), got, text, promised)
	}
	if st := c.nodes[0].m.State(); !st.Writable || st.Lineage.Promised != master {
		c.t.Errorf("node 0 is no longer the master: %+v", st)
	}
	for _, m := range c.confirmed {
		if !strings.Contains(c.nodes[0].log.text(), m) {
			c.t.Errorf("%s was confirmed and is lost", m)
		}
	}
}

func TestANodeOfAnEarlierGroupComesBack(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		old, c := earlier(t, 3), electing(t, 3)
		c.nodes[2].takeFolder(old)
		c.leftAlone(c.nodes[2], func() { c.load(5 * timeout) })
		r, _ := c.nodes[0].m.Readiness()
		if want := "2 has the log of another group (UNRELATED_LOG)"; !strings.Contains(r.NotReadyRemedy, want) {
			t.Errorf("the master reports %s: %s", r.NotReadyReason, r.NotReadyRemedy)
		}
	})
}

// manual starts a group without ha.failover, whose node 0 has a message and has reached an epoch.
func manual(t *testing.T, epochs int64, configure func(*node)) *cluster {
	t.Helper()
	c := newCluster(t, 3)
	configure(c.nodes[2])
	for _, x := range c.nodes {
		x.start()
	}
	for c.served().m.State().Lineage.Promised.Number < epochs {
		c.nodes[0].kill()
		c.nodes[0].start()
	}
	c.nothingLost() // a node that has not followed yet belongs to no group
	return c
}

func TestASlaveIsPointedAtAnotherGroup(t *testing.T) {
	t.Parallel()
	for name, epochs := range map[string][2]int64{"the slave's epoch is lower": {1, 3}, "it is higher": {3, 1}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				old, c := earlier(t, epochs[0]), manual(t, epochs[1], func(x *node) { x.o.MasterAddress = "0" })
				c.nodes[2].takeFolder(old)
				c.leftAlone(c.nodes[2], func() { c.load(10 * time.Second) })
				if up := c.nodes[2].m.State().Upstream; up.Reason != epoch.ReasonUnrelated || up.Address != "0" {
					t.Errorf("its link: %+v", up)
				}
			})
		})
	}
}

func TestAForcedPromotionLeavesAnotherGroupAlone(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		old, c := earlier(t, 3), manual(t, 1, func(*node) {})
		x := c.nodes[2]
		x.takeFolder(old)
		if _, err := x.m.Promote(t.Context(), false); err == nil || !strings.Contains(err.Error(), mastership.ErrUnrelated.Msg) {
			t.Errorf("without force: %v", err)
		}
		c.leftAlone(c.nodes[1], func() {
			if _, err := x.m.Promote(t.Context(), true); err != nil {
				t.Error(err)
			}
			wait(10 * time.Second)
		})
	})
}

func TestAllowDataLossGivesUpAnUnrelatedLog(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		old, c := earlier(t, 1), manual(t, 2, func(x *node) { x.o.AllowDataLoss = true })
		text := old.log.text()
		c.nodes[2].takeFolder(old)
		c.nothingLost()
		if !slices.ContainsFunc(old.log.kept, func(kept string) bool { return strings.HasSuffix(kept, text) }) {
			t.Errorf("kept %q, want %q", old.log.kept, text)
		}
	})
}

func TestARestoredSlaveKeepsItsLogBesideAnEmptyMaster(t *testing.T) {
	t.Parallel()
	for _, first := range []int64{0, 1 << 20} {
		bubble(t, func(t *testing.T) {
			c := newCluster(t, 3)
			x := c.nodes[2]
			each("012", (*node).start)(c)
			wait(time.Minute)
			x.kill()
			x.fs, x.log = newFS(), newLog(first, "a|")
			x.start()
			wait(time.Minute)
			if up := x.m.State().Upstream; x.log.text() != "a|" || up.Reason != epoch.ReasonUnrelated {
				t.Fatalf("the slave has %q, and the link %+v", x.log.text(), up)
			}
			x.kill()
			x.o.AllowDataLoss = true
			x.start()
			wait(time.Minute)
			if text := x.log.text(); text != "" {
				t.Errorf("with allowDataLoss the slave has %q", text)
			}
		})
	}
}
