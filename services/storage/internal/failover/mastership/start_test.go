package mastership_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

func TestAloneOpensAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.nodes[0]
		n.o.RequiredSlaves = 0
		n.start()
		wait(0)
		if !n.isWritable() {
			t.Fatalf("not open: %+v", n.m.State())
		}
		n.put("a|")
		wait(0)
		if r := n.log.Readable().Load(); r != 2 {
			t.Errorf("Readable %d, want 2", r)
		}
		l := n.m.State().Lineage
		if len(l.Epochs) != 1 || l.Epochs[0].Epoch != 1 || l.Promised != l.Epochs.Last().Key() || !l.Complete() || !l.WasWritable || !n.log.ahead {
			t.Errorf("lineage %+v ahead %t", l, n.log.ahead)
		}
	})
}

func TestAFreshSetOpensWhenAllRespond(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.nodes[0].start()
		c.nodes[1].start()
		wait(20e9)
		s := c.nodes[0].m.State()
		if s.Writable || s.Reason != epoch.ReasonNotEnoughNodes || !strings.Contains(s.Remedy, "2 (connection refused)") {
			t.Fatalf("state %+v", s)
		}
		err := c.nodes[0].m.CheckWritable()
		if e := errdefs.As(err); e == nil || e.Reason != "NOT_MASTER" || e.Meta["reason"] != epoch.ReasonNotEnoughNodes || e.Remedy == "" {
			t.Errorf("CheckOpen %v", err)
		}
		if up := c.nodes[1].m.State().Upstream; up.State != replication.LinkDisconnected || up.Reason != mastership.ErrNoUpstream.Reason {
			t.Errorf("slave's link %+v", up)
		}
		c.nodes[2].start()
		c.until("open", c.nodes[0].isWritable)
		c.nodes[0].put("hello|world|")
		c.same("hello|world|")
		for _, n := range c.nodes[1:] {
			s := n.m.State()
			if s.Upstream.State != replication.LinkInSync || s.MasterAddress != "0" || !s.Lineage.Complete() || s.Upstream.End != 12 || s.Upstream.ReadableEnd != 12 {
				t.Errorf("slave %+v", s)
			}
			if e := errdefs.As(n.m.CheckWritable()); e == nil || e.Meta["master"] != "0" {
				t.Errorf("a slave's refusal names no master: %v", e)
			}
		}
	})
}

// opened starts all nodes and waits until the master accepts writes and followed.
func opened(t *testing.T, n int) *cluster {
	t.Helper()
	c := newCluster(t, n)
	for _, x := range c.nodes {
		x.start()
	}
	c.until("open", c.nodes[0].isWritable)
	c.nodes[0].put("base|")
	c.same("base|")
	return c
}

func TestAKilledMasterNeedsItsQuorum(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		m := c.nodes[0]
		m.kill()
		c.nodes[1].kill()
		c.nodes[2].isolated.Store(true)
		m.start()
		wait(30e9)
		if m.isWritable() || m.m.State().Reason != epoch.ReasonNotEnoughNodes {
			t.Fatalf("state %+v", m.m.State())
		}
		c.nodes[2].isolated.Store(false) // itself and one more: N - required
		c.until("open", m.isWritable)
		if l := m.m.State().Lineage.Epochs; len(l) != 2 || l[1].Epoch < 2 || l[1].Start != 5 {
			t.Errorf("list %v", l)
		}
		c.nodes[1].start()
		m.put("x|")
		c.same("base|x|")
	})
}

// TestSlaveAheadOfACrashedMaster: an async master loses its tail with its machine, a slave has it.
func TestSlaveAheadOfACrashedMaster(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		m := c.nodes[0]
		if _, err := m.log.FlushNow(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.put("lost|")
		c.same("base|lost|")
		m.power()
		if m.log.text() != "base|" {
			t.Fatalf("the test loses nothing: %q", m.log.text())
		}
		m.start()
		c.until("open", m.isWritable)
		if got := m.log.text(); got != "base|lost|" {
			t.Errorf("opened with %q: it has not fetched what it lost", got)
		}
		m.put("new|")
		c.same("base|lost|new|")
	})
}

// TestAForcedMasterTruncatesNodesThatAreAhead is the other half: the master cannot fetch its tail, and an operator says so.
func TestAForcedMasterTruncatesNodesThatAreAhead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 2)
		m, s := c.nodes[0], c.nodes[1]
		if _, err := m.log.FlushNow(t.Context()); err != nil {
			t.Fatal(err)
		}
		m.put("lost|")
		c.same("base|lost|")
		s.isolated.Store(true)
		m.power()
		m.o.AllowDataLoss = true
		m.start()
		c.until("open", m.isWritable)
		m.put("other|")
		s.isolated.Store(false)
		c.same("base|other|")
		if len(s.log.kept) != 1 || !strings.HasSuffix(s.log.kept[0], "lost|") {
			t.Errorf("kept %q", s.log.kept)
		}
	})
}

func TestAsyncMasterWaitsForStartWaitOnly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 3)
		m := c.nodes[0]
		m.o.ConfiguredRole = epoch.RoleAsyncMaster
		m.start()
		wait(2500e6)
		if m.isWritable() {
			t.Fatal("open before ha.startWait")
		}
		c.until("open", m.isWritable)
		m.put("a|")
		wait(0)
		if r := m.log.Readable().Load(); r != 2 {
			t.Errorf("Readable %d", r)
		}
	})
}

func TestReadableFollowsTheAcks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 2)
		m, s := c.nodes[0], c.nodes[1]
		m.cleanStop()
		m.o.RefuseWithoutReplicas = true
		m.start()
		c.until("slave is back", func() bool { return m.isWritable() && m.links.InSync() == 1 })
		s.kill()
		wait(1e9)
		m.put("x|")
		wait(10e9)
		if r := m.log.Readable().Load(); r != 5 {
			t.Errorf("Readable %d moved without replicas", r)
		}
		s.start()
		c.same("base|x|")
	})
}

func TestReadableFollowsWrittenWithoutSlaves(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 2)
		c.nodes[1].kill()
		wait(1e9)
		c.nodes[0].put("x|")
		wait(0)
		if r := c.nodes[0].log.Readable().Load(); r != 7 {
			t.Errorf("Readable %d, want 7", r)
		}
	})
}

func TestWaitingPutsEndWhenSteppingDown(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		m := c.nodes[0]
		acked := m.links.Acked(1)
		ended := make(chan error, 1)
		go func() { ended <- acked.Wait(t.Context(), 1<<40) }()
		wait(0)
		var atShut string
		m.links.onShut = func(error) {
			clone := m.fs.CrashClone(0)
			atShut = lineageOf(t, clone).Role.String()
		}
		h, err := m.m.OnPromise(t.Context(), epoch.PromiseRequest{Cluster: "c", BrokerName: "b", NodeID: 9, Epoch: epochs.Key{Number: 7, ID: 77}})
		if err != nil || !h.GavePromise || h.WritableMaster || h.Promised.Number != 7 || h.End != 5 {
			t.Fatalf("%+v %v", h, err)
		}
		if atShut != "slave" {
			t.Errorf("links were dropped while the disk still said %q", atShut)
		}
		synctest.Wait() // for the put's goroutine to say so
		select {
		case err := <-ended:
			if errdefs.ReasonOf(err) != "STEPPED_DOWN" {
				t.Errorf("a waiting put was confirmed: %v", err)
			}
		default:
			t.Error("answered while a put still waits")
		}
		if m.isWritable() || errdefs.ReasonOf(m.m.BeginAppend()) != "NOT_MASTER" {
			t.Error("takes puts after a promise")
		}
	})
}

func TestNoAnswerWithoutTheDisk(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		req := epoch.PromiseRequest{Cluster: "c", BrokerName: "b", NodeID: 9, Epoch: epochs.Key{Number: 7, ID: 77}}
		for _, n := range c.nodes {
			breakDisk(n)
			if h, err := n.m.OnPromise(t.Context(), req); !strings.Contains(fmt.Sprint(err), "disk on fire") {
				t.Errorf("node %d answered %+v without a disk: %v", n.o.NodeID, h, err)
			}
			n.fs.SetHook(nil)
		}
		if !c.nodes[0].isWritable() {
			t.Error("the master stepped down though nothing was saved")
		}
		h, err := c.nodes[1].m.OnPromise(t.Context(), req)
		if err != nil || !h.GavePromise || lineageOf(t, c.nodes[1].fs.CrashClone(0)).Promised.Number != 7 {
			t.Errorf("%+v %v", h, err)
		}
		again, err := c.nodes[1].m.OnPromise(t.Context(), req)
		if err != nil || !again.GavePromise {
			t.Errorf("the same promise again: %+v %v", again, err)
		}
		req.Epoch = epochs.Key{Number: 7, ID: 78}
		if h, err := c.nodes[1].m.OnPromise(t.Context(), req); err != nil || h.GavePromise || h.Promised.ID != 77 {
			t.Errorf("promised epoch 7 twice: %+v %v", h, err)
		}
	})
}

func TestAMasterLooksForANewerOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		c.nodes[0].isolated.Store(true)
		for _, n := range c.nodes[1:] {
			if _, err := n.m.OnPromise(t.Context(), epoch.PromiseRequest{Cluster: "c", BrokerName: "b", NodeID: 9, Epoch: epochs.Key{Number: 9, ID: 99}}); err != nil {
				t.Fatal(err)
			}
		}
		wait(10e9)
		if !c.nodes[0].isWritable() {
			t.Fatal("stepped down without a newer epoch")
		}
		c.nodes[0].isolated.Store(false)
		c.until("stepped down", func() bool { return !c.nodes[0].isWritable() })
		if r := lineageOf(t, c.nodes[0].fs.CrashClone(0)).Role; r != epoch.RoleSlave {
			t.Errorf("role on disk %v", r)
		}
	})
}

func TestAnEmptySlaveHearsItsPeersFirst(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		s := c.nodes[2]
		s.kill()
		s.fs, s.log, s.clean = newFS(), newLog(0, ""), true // a new disk
		c.nodes[1].isolated.Store(true)
		s.start()
		wait(20e9)
		up := s.m.State().Upstream
		if up.Reason != mastership.ErrTooFewPeers.Reason || len(s.log.text()) > 0 {
			t.Fatalf("link %+v log %q", up, s.log.text())
		}
		c.nodes[1].isolated.Store(false)
		c.same("base|")
		if !s.m.State().Lineage.Complete() {
			t.Error("caught up, but incomplete")
		}
	})
}

func TestALostLineageIsRelearntFromPeers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		s := c.nodes[2]
		s.kill()
		damage(t, s.fs)
		s.isolated.Store(true)
		s.start()
		if l := s.m.State().Lineage; l.Complete() || l.Promised.Number != 0 {
			t.Errorf("an older copy of the lineage counts as complete: %+v", l)
		}
		s.isolated.Store(false)
		c.until("complete", func() bool { return s.m.State().Lineage.Complete() })
		c.same("base|")
	})
}

func TestCleanStopResumesAloneAndNamesUnreachedPeers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		m := c.nodes[0]
		m.cleanStop()
		c.nodes[1].isolated.Store(true)
		c.nodes[2].isolated.Store(true)
		m.start()
		wait(0)
		if l := m.m.State().Lineage; !m.isWritable() || len(l.Epochs) != 1 {
			t.Fatalf("state %+v", m.m.State())
		}
		if got := m.m.State().UnreachedPeers; !slices.Equal(got, []string{"1", "2"}) {
			t.Errorf("unreached: %v", got)
		}
		c.nodes[1].isolated.Store(false)
		c.until("one peer is left", func() bool { return slices.Equal(m.m.State().UnreachedPeers, []string{"2"}) })
		c.nodes[2].isolated.Store(false)
		m.put("more|")
		c.same("base|more|")
	})
}

func TestCleanStopAsksPeersBeforeItAcceptsWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := opened(t, 3)
		old := c.nodes[0]
		old.cleanStop()
		if _, err := c.nodes[1].m.Promote(t.Context(), false); err != nil {
			t.Fatal(err)
		}
		old.lostPromise = func(string, int64) bool {
			if err := old.proc.Load().m.CheckWritable(); errdefs.ReasonOf(err) != "NOT_MASTER" {
				t.Errorf("the old master accepts writes before a peer has answered: %v", err)
			}
			return false
		}
		old.start()
		c.nodes[1].put("more|")
		c.same("base|more|")
	})
}
