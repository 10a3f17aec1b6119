package mastership_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
)

// timeout is the default of ha.failoverTimeout.
const timeout = 3 * time.Second

// electing starts a group with ha.failover, and waits until it would survive the loss of node 0, its master.
func electing(t *testing.T, n int, configure ...func(c *cluster)) *cluster {
	t.Helper()
	c := newCluster(t, n)
	for _, x := range c.nodes {
		x.o.AutoFailover, x.o.ElectionPriority, x.o.RequiredSlaves = true, 1, n/2
	}
	for _, f := range configure {
		f(c)
	}
	for _, x := range c.nodes {
		x.start()
	}
	c.served()
	c.ready("")
	wait(2 * timeout)
	return c
}

// ready waits until all nodes that run give this reason why the group would not survive its master.
func (c *cluster) ready(reason string) {
	c.t.Helper()
	c.until("the group's reason is "+reason, func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *node) bool {
			r, on := n.m.Readiness()
			return on && !n.dead.Load() && r.NotReadyReason != reason
		})
	})
}

// confirms puts a message to every node that takes one, and returns the node whose put is confirmed, or nil.
func (c *cluster) confirms() (master *node) {
	for _, n := range c.nodes {
		if n.dead.Load() || n.log.full.Load() || n.log.stalled.Load() || n.m.BeginAppend() != nil {
			continue
		}
		acked, text := n.links.Acked(n.o.RequiredSlaves), fmt.Sprintf("m%d|", c.ids.Add(1))
		n.log.append(text)
		end := n.log.End()
		n.m.EndAppend()
		synctest.Wait()
		if acked.Load() < end {
			continue
		}
		if master != nil {
			c.t.Errorf("nodes %d and %d both confirm puts", master.o.NodeID, n.o.NodeID)
		}
		master, c.confirmed = n, append(c.confirmed, text)
	}
	if master != nil && (len(c.masters) == 0 || c.masters[len(c.masters)-1] != master.o.NodeID) {
		c.masters = append(c.masters, master.o.NodeID)
	}
	return master
}

func (c *cluster) served() (master *node) {
	c.t.Helper()
	c.until("a put is confirmed", func() bool { master = c.confirms(); return master != nil })
	return master
}

// load puts for d, and returns the longest time in which no put was confirmed.
func (c *cluster) load(d time.Duration) (gap time.Duration) {
	last := time.Now()
	for end := last.Add(d); time.Now().Before(end); {
		wait(100 * time.Millisecond)
		if c.confirms() != nil {
			last = time.Now()
		}
		gap = max(gap, time.Since(last))
	}
	return gap
}

// drop loses all that the nodes from send to the nodes to.
func (c *cluster) drop(from, to string) {
	for _, a := range from {
		for _, b := range to {
			c.nodes[a-'0'].drops[b-'0'].Store(true)
		}
	}
}

// heal ends all faults.
func (c *cluster) heal() {
	for _, n := range c.nodes {
		for i := range n.drops {
			n.drops[i].Store(false)
		}
		n.log.full.Store(false)
		n.log.stalled.Store(false)
		if n.dead.Load() {
			n.start()
		}
	}
}

// nothingLost waits until all logs are equal, and looks for each confirmed message in them.
func (c *cluster) nothingLost() {
	c.t.Helper()
	text := c.served().log.text()
	c.same(text)
	for _, m := range c.confirmed {
		if !strings.Contains(text, m) {
			c.t.Errorf("%s was confirmed and is lost", m)
		}
	}
}

func each(ids string, f func(*node)) func(*cluster) {
	return func(c *cluster) {
		for _, id := range ids {
			f(c.nodes[id-'0'])
		}
	}
}

func apart(a, b string) func(*cluster) { return func(c *cluster) { c.drop(a, b); c.drop(b, a) } }

func TestFaultsChangeTheMasterOnceOrNever(t *testing.T) {
	const long, soon = 15 * time.Second, timeout + time.Second
	kill, full := (*node).kill, func(n *node) { n.log.full.Store(true) }
	for name, scene := range map[string]struct {
		nodes, times int // 3, 1
		fault        func(*cluster)
		lasts        time.Duration
		changes      int
		gap          time.Duration // longest time without a confirmed put while the fault lasts
	}{
		"master killed":              {fault: each("0", kill), lasts: long, changes: 1, gap: soon},
		"master loses power":         {fault: each("0", (*node).power), lasts: long, changes: 1, gap: soon},
		"master isolated":            {fault: apart("0", "12"), lasts: long, changes: 1, gap: soon},
		"master cannot send":         {fault: func(c *cluster) { c.drop("0", "12") }, lasts: long, changes: 1, gap: soon},
		"master cannot receive":      {fault: func(c *cluster) { c.drop("12", "0") }, lasts: long, changes: 1, gap: soon},
		"master restarted":           {fault: each("0", kill), lasts: timeout / 2, gap: timeout},
		"master isolated briefly":    {fault: apart("0", "12"), lasts: 1900 * time.Millisecond, gap: timeout},
		"disk full briefly":          {fault: each("0", full), lasts: 2300 * time.Millisecond, gap: timeout},
		"disk full":                  {fault: each("0", full), lasts: long, changes: 1, gap: timeout + soon},
		"slave killed":               {fault: each("1", kill), lasts: long},
		"slave isolated":             {fault: apart("1", "02"), lasts: long},
		"slave without the master":   {fault: apart("1", "0"), lasts: long},
		"slave's links flap":         {fault: apart("1", "02"), lasts: timeout * 3 / 2, times: 4},
		"master's links flap":        {fault: apart("0", "12"), lasts: timeout * 3 / 2, times: 4, changes: 1, gap: soon},
		"all links flap":             {fault: apart("012", "012"), lasts: timeout * 3 / 2, times: 4, gap: long},
		"all links down":             {fault: apart("012", "012"), lasts: long, gap: long},
		"all killed":                 {fault: each("012", kill), lasts: long, gap: long},
		"both slaves killed":         {fault: each("12", kill), lasts: long, gap: long},
		"master and a slave killed":  {fault: each("01", kill), lasts: long, gap: long},
		"two of five killed":         {nodes: 5, fault: each("01", kill), lasts: long, changes: 1, gap: soon},
		"master reaches one of five": {nodes: 5, fault: apart("0", "234"), lasts: long, changes: 1, gap: timeout + soon},
		"power lost everywhere": {
			fault: each("012", func(n *node) { n.log.FlushNow(t.Context()); n.power() }), lasts: long, gap: long,
		},
		"disk stalled": {
			fault: each("0", func(n *node) { n.log.stalled.Store(true) }), lasts: long, changes: 1, gap: 2*timeout + soon,
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := electing(t, cmp.Or(scene.nodes, 3))
				for range cmp.Or(scene.times, 1) {
					scene.fault(c)
					if gap := c.load(scene.lasts); gap > scene.gap {
						t.Errorf("no put was confirmed for %v, want %v at most", gap, scene.gap)
					}
					c.heal()
					if gap := c.load(timeout * 3 / 2); gap > timeout/2 {
						t.Errorf("no put was confirmed for %v after the fault", gap)
					}
				}
				c.nothingLost()
				c.ready("")
				if len(c.masters)-1 != scene.changes {
					t.Errorf("the masters were %v, want %d changes", c.masters, scene.changes)
				}
				if l := c.nodes[0].m.State().Lineage; scene.gap == 0 && l.HighestEpoch().Number != 1 {
					t.Errorf("a new epoch: %+v", l)
				}
			})
		})
	}
}

// The only node that may be master has a tail that was never confirmed, and lacks what was.
func TestACandidateTakesTheBestLog(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3, func(c *cluster) { c.nodes[2].o.ElectionPriority = 0 })
		apart("0", "12")(c)
		c.nodes[0].put("unconfirmed|")
		c.nodes[0].kill()
		c.served().kill()
		c.heal()
		c.nodes[1].kill()
		if m := c.served(); m != c.nodes[0] || len(m.log.kept) != 1 || !strings.HasSuffix(m.log.kept[0], "unconfirmed|") {
			t.Errorf("node %d is master and has kept %q", m.o.NodeID, m.log.kept)
		}
		c.heal()
		c.nothingLost()
	})
}

func TestAMasterHandsOver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3, func(c *cluster) { c.nodes[2].o.ElectionPriority = 2 })
		begun := time.Now()
		c.nodes[0].m.PrepareStop(t.Context())
		if m := c.served(); m != c.nodes[2] || time.Since(begun) > 0 {
			t.Errorf("node %d is master after %v", m.o.NodeID, time.Since(begun))
		}
		wait(time.Second)
		if d, err := c.nodes[2].m.Demote(t.Context()); err != nil || d.Successor != "1" {
			t.Errorf("%+v, %v; want node 1, as node 0 stops", d, err)
		}
		c.nothingLost()
		c.nothingKept()
		if _, err := c.nodes[2].m.OnTakeOver(t.Context(), epoch.DrainRequest{
			Cluster: "c", BrokerName: "b", Epoch: epochs.Key{Number: 1, ID: 1},
		}); !errors.Is(err, mastership.ErrNotTakenOver) {
			t.Errorf("a request of an old master: %v", err)
		}
	})
}

func TestAMasterHandsOverBeforeItsSlavesHaveConnected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		master := c.nodes[2].m
		if _, err := master.Promote(t.Context(), false); err != nil {
			t.Fatal(err)
		}
		if d, err := master.Demote(t.Context()); err != nil || d.Successor == "" {
			t.Errorf("no slave has taken over: %+v, %v", d, err)
		}
		c.nothingLost()
	})
}

func TestAMasterHandsOverRightAfterItsPromotion(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		if _, err := c.nodes[2].m.Promote(t.Context(), false); err != nil {
			t.Fatal(err)
		}
		if d, err := c.served().m.Demote(t.Context()); err != nil || d.Successor == "" {
			t.Errorf("no slave has taken over: %+v, %v", d, err)
		}
		c.nothingLost()
	})
}

func TestAnOperatorNeedsNoVotes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		apart("1", "02")(c) // each poll of the promotion waits for it
		if p, err := c.nodes[2].m.Promote(t.Context(), false); err != nil || !p.Planned {
			t.Fatalf("%+v, %v", p, err)
		}
		c.load(3 * timeout)
		if !slices.Equal(c.masters, []int64{0, 2}) {
			t.Errorf("the masters were %v", c.masters)
		}
	})
}

// Its readers may have seen messages that no slave has.
func TestAMasterWithoutFailoverIsNotReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		m := c.nodes[0]
		m.cleanStop()
		m.o.AutoFailover = false
		m.start()
		c.ready(epoch.ReasonConfigDiffers)
		m.kill()
		if gap := c.load(5 * timeout); gap < 5*timeout {
			t.Errorf("the masters were %v", c.masters)
		}
		m.o.AutoFailover = true
		m.start()
		c.ready("")
		c.nothingLost()
	})
}

func TestReadinessNamesTheMissingNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		c.nodes[2].kill()
		c.ready(epoch.ReasonNoQuorum)
		if r, _ := c.nodes[0].m.Readiness(); !strings.HasSuffix(r.NotReadyRemedy, "no answer from 2") {
			t.Errorf("%+v", r)
		}
		c.nodes[1].kill()
		wait(timeout + time.Second)
		if s := c.nodes[0].m.State(); s.Writable || s.Reason != epoch.ReasonTooFewSlaves {
			t.Errorf("%+v", s)
		}
	})
}

func TestACandidateThatCannotSaveLetsTheOthersTry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 5)
		breakDisk(c.nodes[1])
		c.nodes[0].kill()
		if gap := c.load(3 * timeout); gap > 2*timeout {
			t.Errorf("no put was confirmed for %v", gap)
		}
		c.nodes[1].kill()
	})
}

func TestASlaveThatCannotFollowIsNotCountedOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3, func(c *cluster) { c.nodes[0].o.MaxRollbackBytes = 1 })
		apart("0", "12")(c)
		c.load(2 * timeout)
		c.heal()
		wait(timeout)
		c.ready(epoch.ReasonNotFollowing)
		if up := c.nodes[0].m.State().Upstream; up.Reason != epoch.ReasonRollbackFull {
			t.Errorf("%+v", up)
		}
	})
}

func TestAMasterWithoutItsRawPortIsReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		links := c.nodes[0].links
		links.filtered.Store(true)
		links.Revoke(1, errUnreachable)
		links.Revoke(2, errUnreachable)
		if gap := c.load(4 * timeout); gap > 2*timeout+time.Second {
			t.Errorf("no put was confirmed for %v", gap)
		}
	})
}

// Its log goes on in a file that is reserved, but it could save no promise.
func TestASlaveWithoutAFreeByteIsNotCountedOn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		fs := c.nodes[2].fs
		fs.SetQuota(fs.Used())
		c.ready(epoch.ReasonDiskFull)
		fs.SetQuota(0)
		c.ready("")
	})
}

func TestSlowPromisesElectAMaster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3, each("12", func(n *node) { n.promiseTakes = timeout * 2 / 3 }))
		c.nodes[0].kill()
		c.served()
	})
}

func TestACandidateThatRebuildsItsQueuesLetsTheOthersTry(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		c.nodes[1].links.rebuilding.Store(true)
		c.nodes[0].kill()
		if gap := c.load(5 * timeout); gap > 3*timeout {
			t.Errorf("no put was confirmed for %v", gap)
		}
	})
}

func TestASlaveBecomesCompleteAfterAFailedAttempt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		n, failure := c.nodes[1], errors.New("no space")
		n.power()
		n.log.step = func(string) (err error) { err, failure = failure, nil; return err }
		n.start()
		c.until("complete", func() bool { return n.m.State().Lineage.Complete() })
	})
}

// A script that restarts node after node relies on it, while the last answers of the slaves still say otherwise.
func TestAGroupWithoutANodeIsNeverReady(t *testing.T) {
	for lost := range 2 {
		bubble(t, func(t *testing.T) {
			c := electing(t, 3)
			c.nodes[lost].kill()
			wait(timeout / 8)
			for range 500 {
				for _, n := range c.nodes {
					if r, _ := n.m.Readiness(); !n.dead.Load() && r.NotReadyReason == "" {
						t.Fatalf("node %d calls the group ready without node %d", n.o.NodeID, lost)
					}
				}
				wait(10 * time.Millisecond)
			}
		})
	}
}

// On an overloaded machine heartbeats are late while the log still flows.
func TestASlaveKeepsALinkThatWorks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var late atomic.Bool
		c := electing(t, 3, each("1", func(n *node) { n.lostPromise = func(string, int64) bool { return late.Load() } }))
		c.nodes[2].kill()
		late.Store(true)
		if gap := c.load(3 * timeout); gap > 0 {
			t.Errorf("no put was confirmed for %v", gap)
		}
	})
}
