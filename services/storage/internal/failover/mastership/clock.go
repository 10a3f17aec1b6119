package mastership

import (
	"slices"
	"sync"
	"time"
)

// peerClocks has the clocks of the peers, so that one wrong clock expires no data. The zero value is ready for use.
type peerClocks struct {
	mu     sync.Mutex
	byPeer map[string]clockReading
}

// clockReading is what a peer's clock has shown. It goes on by this node's monotonic clock.
type clockReading struct{ peerTime, receivedAt time.Time }

// observe takes the clock in a peer's answer, in ms since 1970, or 0.
func (c *peerClocks) observe(peer string, clock int64) {
	if clock == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byPeer == nil {
		c.byPeer = map[string]clockReading{}
	}
	c.byPeer[peer] = clockReading{time.UnixMilli(clock), time.Now()}
}

// furthestAhead returns the latest time among the clocks of these peers, or the zero time.
func (c *peerClocks) furthestAhead(peers ...string) (latest time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, peer := range peers {
		r, known := c.byPeer[peer]
		if now := r.peerTime.Add(time.Since(r.receivedAt)); known && now.After(latest) {
			latest = now
		}
	}
	return latest
}

// PeerTime returns the present time by another node's clock, or the zero time if none is known. For a master that is
// the latest clock of its peers and of the other site, and for a slave the clock of its upstream.
func (m *Manager) PeerTime() time.Time {
	if st := m.State(); !st.Role.IsMaster() {
		return m.peerClocks.furthestAhead(st.Upstream.Address)
	}
	return m.peerClocks.furthestAhead(slices.Concat(m.opts.Peers, m.opts.Sites.Remotes)...)
}
