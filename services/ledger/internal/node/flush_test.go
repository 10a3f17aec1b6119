package node_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

const fsyncTime = 20 * time.Millisecond

// slowDisks makes fsyncs take about fsyncTime. The disks differ a little, so that they do not stay in step.
func (c *cluster) slowDisks() {
	for i, m := range c.all() {
		m.flushDelay.Store(int64(fsyncTime - time.Duration(i)*fsyncTime/50))
	}
}

func TestFsyncsOfAnAppend(t *testing.T) {
	for name, load := range map[string]struct {
		nodes, callers, each int
		most                 float64
	}{
		"a lone caller":           {3, 1, 10, 1},
		"a fixed rate":            {3, 200, 1, 2.2},
		"eight callers":           {3, 8, 25, 2.2},
		"eight callers, 5 nodes":  {5, 8, 25, 2.2},
		"eight callers, one node": {1, 8, 25, 2.2},
	} {
		bubble(t, load.nodes, nil, func(t *testing.T, c *cluster) {
			for _, m := range c.all() { // At first, the loop flushes by itself.
				m.flushDelay.Store(int64(100 * time.Microsecond))
			}
			c.settle(c.put("first"))
			c.slowDisks()
			leader, fsyncs := c.leader(), make([]float64, load.callers*load.each)
			var callers sync.WaitGroup
			for own := range slices.Chunk(fsyncs, load.each) {
				callers.Go(func() {
					for i := range own {
						began := time.Now()
						if _, err := leader.put(t.Context(), "x"); err != nil {
							t.Error(err)
						}
						own[i] = float64(time.Since(began)) / float64(fsyncTime)
					}
				})
				pass(fsyncTime / 7)
			}
			callers.Wait()
			slices.Sort(fsyncs)
			least, median := fsyncs[0], fsyncs[len(fsyncs)/2]
			t.Logf("%s: %.2f fsyncs at the median, and %.2f at least", name, median, least)
			if least < 0.9 || median > load.most {
				t.Errorf("%s: want one fsync at least, and at most %v at the median", name, load.most)
			}
		})
	}
}

func TestReadsWaitForNoFlush(t *testing.T) {
	bubble(t, 3, func(o *node.Options) { o.Core.LeaseMargin = o.Core.ElectionMin }, func(t *testing.T, c *cluster) {
		committed := c.put("first")
		c.settle(committed)
		c.slowDisks()
		beside(func() { _, _ = c.leader().put(t.Context(), "x") })
		began := time.Now()
		for _, m := range c.all() {
			if at, err := m.node.Read(t.Context()); err != nil || at != committed || time.Since(began) > 0 {
				t.Errorf("%s reads at %d after %v: %v", m.id, at, time.Since(began), err)
			}
		}
	})
}

func TestLeaderWithAHungDiskIsReplaced(t *testing.T) {
	bubble(t, 3, nil, func(t *testing.T, c *cluster) {
		c.settle(c.put("first"))
		old := c.leader()
		old.flushDelay.Store(int64(10 * time.Second))
		p, err := old.node.Propose(t.Context(), raft.NoTerm, batchOf("x"))
		testkit.Must(t, err)
		pass(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		_, err = old.node.Status(ctx) // Readiness asks for it.
		testkit.WantError(t, err, context.DeadlineExceeded)
		if c.leader() == old || p.Committed() {
			t.Fatalf("%s leads, and the unflushed entry is committed: %v", c.leader().id, p.Committed())
		}
		old.flushDelay.Store(0)
		c.settle(c.put("y"))
	})
}

func TestFailedFlushStopsAMember(t *testing.T) {
	for _, pick := range []func(*cluster) *member{(*cluster).leader, (*cluster).follower} {
		bubble(t, 3, nil, func(t *testing.T, c *cluster) {
			before := c.put("first")
			c.settle(before)
			m := pick(c)
			m.fsys.SetHook(func(op memfs.Op) memfs.Action {
				if op.Kind == memfs.KindSync {
					return memfs.FailBefore(nil)
				}
				return memfs.Proceed
			})
			_, _ = c.leader().put(t.Context(), "x") // It succeeds if only a follower fails.
			if err := <-m.done; errdefs.ClassOf(err) != errdefs.DataLoss || m.node.Committed().Load() != int64(before) {
				t.Errorf("Run ended with %v at the commit index %d", err, m.node.Committed().Load())
			}
			m.done <- nil
		})
	}
}

func TestTraceShowsTheFlushThatCoversTheEntry(t *testing.T) {
	traced(t, func(t *testing.T, g *tracedGroup) {
		g.first.flushDelay.Store(int64(slow))
		beside(func() { g.put("begins a flush") })
		pass(slow / 2)
		g.propose(1)
		g.put("shares the next flush")
		all := g.match(g.collect(), `
caller 0
  flush | @$L ~first_index=3 ~entries=2
  wait for quorum | ~completed_by=$L`)
		wantDuration(t, spanAbout(all, "wait in queue", g.first), 0)
		wantDuration(t, spanAbout(all, "flush", g.first), slow)
		wantDuration(t, spanAbout(all, "wait for quorum", g.first), slow/2+slow)
	})
}
