package rpc

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	// probeEvery is the pause between two probes of a node that has waiting tails.
	probeEvery = 500 * time.Millisecond
	// leastPatience is how long the probes may fail at least. It leaves a reader time to go on elsewhere within 5 s.
	leastPatience = 3 * time.Second
	// leastStay is how long a tail stays at a node that is behind, so that a client that has no other does not spin.
	leastStay = time.Second
)

var errBehind = errdefs.New(errdefs.Unavailable, "MEMBER_BEHIND", "this node does not keep up with its group").
	WithRemedy("ask another member; `tandemctl ledger status` shows what is wrong with this one")

// currency finds out whether this node has what its group commits. Its probe is a linearizable read, which fails
// whatever keeps the node behind: a full or slow disk, a lost link to the leader, or a long way to catch up.
// All tails share the probes, and none of them waits for one.
type currency struct {
	mu     sync.Mutex
	probed time.Time // when the last probe began
	// doubted is when the first probe began since one has succeeded. It is zero if there is none.
	doubted time.Time
	// calm is how long after epoch nothing needs to be done. It keeps busy tails away from the lock.
	calm atomic.Int64
}

var epoch = time.Now()

// patience is how long a node may fail its probes before it ends its tails. It outlasts an election.
func (s *Ledger) patience() time.Duration { return max(leastPatience, s.limits.Leaderless*3/4) }

// behind reports whether no probe has succeeded for too long, and begins a probe if one is due.
func (s *Ledger) behind(now time.Time) bool {
	c := &s.currency
	if int64(now.Sub(epoch)) < c.calm.Load() {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if pause := now.Sub(c.probed); pause >= probeEvery {
		if c.doubted.IsZero() || pause > s.patience() { // After a time without probes, an old failure says nothing.
			c.doubted = now
		}
		c.probed = now
		go s.probe() // Probes overlap, because the one that went to a lost leader is never answered.
	}
	if !c.doubted.IsZero() && now.Sub(c.doubted) >= s.patience() {
		return true
	}
	c.calm.Store(int64(c.probed.Add(probeEvery).Sub(epoch)))
	return false
}

// probe makes one linearizable read. It ends with the node at the latest.
func (s *Ledger) probe() {
	ctx, cancel := context.WithTimeout(context.Background(), s.patience())
	defer cancel()
	if _, err := s.reads.Read(ctx); err != nil {
		return
	}
	s.currency.mu.Lock()
	defer s.currency.mu.Unlock()
	s.currency.doubted = time.Time{}
}
