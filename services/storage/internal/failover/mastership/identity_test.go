package mastership_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// clone copies the machine of a node. No address leads to the copy.
func (n *node) clone() *node {
	copied := &node{
		c: n.c, o: n.o, fs: n.fs.CrashClone(memfs.OnlySynced), log: newLog(0, n.log.text()), boot: n.boot,
		stop: func() error { return nil },
	}
	n.c.t.Cleanup(func() { _ = copied.stop() })
	return copied
}

func TestACloneIsNamedAndDisplacesNoNode(t *testing.T) {
	for id := range 2 {
		t.Run("of node "+strconv.Itoa(id), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := electing(t, 3)
				copied := c.nodes[id].clone()
				copied.start()
				if gap := c.load(3 * timeout); gap > time.Second || len(c.masters) != 1 {
					t.Errorf("puts paused for %v, under the masters %v", gap, c.masters)
				}
				c.same(c.nodes[0].log.text())
				named, reason := c.nodes[2].m.DuplicateNodes(), copied.m.State().Reason
				if len(named) != 1 || named[0].NodeID != int64(id) || reason != epoch.ReasonSameNode {
					t.Errorf("a peer names %v, and the copy says %s", named, reason)
				}
				_, err := copied.m.Promote(t.Context(), true)
				if e := errdefs.As(err); e == nil || e.Meta["reason"] != epoch.ReasonSameNode {
					t.Errorf("the promotion of the copy: %v", err)
				}
				copied.kill()
				c.until("the copy is forgotten", func() bool { return len(c.nodes[2].m.DuplicateNodes()) == 0 })
			})
		})
	}
}

func TestACloneOfAStoppedSlaveConfirmsNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		master, slave := c.nodes[0], c.nodes[1]
		slave.start()
		master.start()
		c.served()
		slave.kill()
		copied := slave.clone()
		copied.start()
		c.until("the copy follows", func() bool {
			return master.m.State().UnreachableSlaveRemedies[1] != "" && copied.m.State().Upstream.CannotReachSlave
		})
		if c.confirms() != nil {
			t.Fatal("the copy has confirmed a put")
		}
		slave.start()
		c.served()
		c.same(master.log.text())
	})
}

func TestACloneOfALostMasterIsNotElected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3)
		c.nodes[0].kill()
		copied := c.nodes[0].clone()
		copied.start()
		if gap := c.load(3 * timeout); gap > timeout+time.Second || copied.m.State().Role.IsMaster() {
			t.Errorf("puts paused for %v, and the copy is %+v", gap, copied.m.State())
		}
	})
}

func TestACloneOfAnAsyncMasterTakesNoPuts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		master, slave := c.nodes[0], c.nodes[1]
		master.o.ConfiguredRole = epoch.RoleAsyncMaster
		slave.start()
		master.start()
		c.served()
		cutOff := master.clone()
		cutOff.isolated.Store(true)
		cutOff.start()
		c.until("a copy that reaches no peer takes puts", cutOff.isWritable)
		cutOff.isolated.Store(false)
		c.until("it has learned that it is a copy", func() bool { return !cutOff.isWritable() })

		copied := master.clone()
		copied.start()
		wait(time.Second)
		slave.kill()
		wait(10 * time.Second)
		if copied.isWritable() || !master.isWritable() {
			t.Errorf("the copy is %+v, and the master %+v", copied.m.State(), master.m.State())
		}
	})
}
