package mastership_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
)

// seeder fails until works is set.
type seeder struct{ works atomic.Bool }

func (s *seeder) Seed(context.Context, string, int64) error {
	if !s.works.Load() {
		return errors.New("no answer")
	}
	return nil
}

// leaveBehind kills node 1, and has the others remove what it lacks first.
func (c *cluster) leaveBehind() (first int64) {
	c.nodes[1].kill()
	c.served()
	first = c.nodes[0].log.End()
	c.confirmed = nil
	c.served()
	for _, l := range []*memLog{c.nodes[0].log, c.nodes[2].log} {
		l.mu.Lock()
		l.first, l.data = first, l.data[first:]
		l.mu.Unlock()
	}
	return first
}

func TestANodeThatStartsAnewDoesNotCountUntilItHasCaughtUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		seeds := &seeder{}
		c := electing(t, 3, func(c *cluster) { c.nodes[1].o.Seeder = seeds })
		s, first := c.nodes[1], c.leaveBehind()
		s.start()
		c.until("the reset", func() bool { return s.m.State().Upstream.MissedRange.To == first })
		c.nodes[0].kill()
		s.kill()
		s.start()
		wait(10 * timeout)
		if s.m.State().Lineage.Complete() || s.log.End() != first || s.isWritable() || c.nodes[2].isWritable() {
			t.Fatalf("one complete node of three has made a master, or bytes came before the seed: %+v", s.m.State())
		}
		seeds.works.Store(true)
		c.heal()
		c.served()
		c.until("complete", func() bool { return s.m.State().Lineage.Complete() })
	})
}

func TestACandidateThatStartsAnewForTheBestLogIsElected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := electing(t, 3, func(c *cluster) { c.nodes[2].o.ElectionPriority = 0 })
		first := c.leaveBehind()
		c.nodes[0].kill()
		c.nodes[1].start()
		if m := c.served(); m != c.nodes[1] || m.log.FirstOffset() != first || m.log.text() != c.nodes[2].log.text() {
			t.Errorf("node %d is master, with %q from %d on", m.o.NodeID, m.log.text(), m.log.FirstOffset())
		}
	})
}
