package node_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

// holdSyncs makes each sync of m's disk wait for a value from the channel, or for its end.
func (m *member) holdSyncs() chan<- struct{} {
	release := make(chan struct{})
	m.fsys.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindSync {
			<-release
		}
		return memfs.Proceed
	})
	return release
}

// beside runs f until it ends or blocks.
func beside(f func()) {
	go f()
	synctest.Wait()
}

// TestStatusShowsOnlyWhatIsSaved: the call shares a round with an entry.
func TestStatusShowsOnlyWhatIsSaved(t *testing.T) {
	bubble(t, 1, nil, func(t *testing.T, c *cluster) {
		c.put("x")
		m := c.leader()
		release := m.holdSyncs()
		for _, body := range []string{"holds the loop", "waits for the next round"} {
			beside(func() { _, _ = m.put(t.Context(), body) })
		}
		answered := make(chan struct{})
		beside(func() {
			defer close(answered)
			if s, err := m.node.Status(t.Context()); err != nil || s.Last > m.log.Synced() || s.Committed > m.log.Synced() {
				t.Errorf("last is %d and committed %d, the disk has %d; %v", s.Last, s.Committed, m.log.Synced(), err)
			}
		})
		release <- struct{}{}
		synctest.Wait()
		close(release)
		<-answered
	})
}

// TestStatusWhileTheDiskFills: a call that the loop has not answered when it begins to wait for space does not wait with it.
func TestStatusWhileTheDiskFills(t *testing.T) {
	bubble(t, 3, nil, func(t *testing.T, c *cluster) {
		c.settle(c.put("x"))
		m, leader := c.follower(), c.leader()
		c.isolate(m.id, true)
		release := make(chan struct{})
		m.fsys.SetHook(func(memfs.Op) memfs.Action {
			<-release
			return memfs.FailBefore(vfs.ErrNoSpace)
		})
		m.deliver(raft.Message{Type: raft.Heartbeat, From: leader.id, To: m.id, Term: m.node.Soft().Term + 1})
		synctest.Wait()
		var s node.Status
		beside(func() { s, _ = m.node.Status(t.Context()) })
		close(release)
		synctest.Wait()
		if !errors.Is(s.DiskFull, vfs.ErrNoSpace) {
			t.Errorf("the status is %+v", s)
		}
		m.fsys.SetHook(nil)
	})
}
