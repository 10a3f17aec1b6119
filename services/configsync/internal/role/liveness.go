package role

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/syncer"
)

const (
	// probeInterval is the pause between two probes of a peer.
	probeInterval = 500 * time.Millisecond
	// Reconnect is the longest pause that a connection to a peer may make between two attempts to connect.
	Reconnect = 200 * time.Millisecond
	// deadWait is how long a new master waits for a dead peer. It covers Reconnect with its jitter and one
	// takeOverProbeInterval, so a peer that has just come back is noticed.
	deadWait              = 350 * time.Millisecond
	takeOverProbeInterval = 50 * time.Millisecond
)

// liveness is what probes have shown of the peers.
type liveness struct {
	mu        sync.Mutex
	peers     map[string]peerState
	sawMaster bool // since this process started
}

// peerState is what probes have shown of one peer.
type peerState struct {
	responded   time.Time     // last; before its first response, when this node started
	last        *syncer.Probe // that response, or nil
	unreachable bool          // the latest probe found no connection
}

// probe probes a peer until ctx ends.
func (m *Manager) probe(ctx context.Context, peer string, interval time.Duration) {
	for again := true; again; again = backoff.Sleep(ctx, interval) {
		p := m.peers.Probe(ctx, peer)
		if ctx.Err() != nil {
			return
		}
		m.live.mu.Lock()
		st := m.live.peers[peer]
		st.unreachable = p.Unreachable
		if p.Responded {
			st.responded, st.last = time.Now(), &p
		}
		m.live.peers[peer] = st
		m.live.sawMaster = m.live.sawMaster || p.Leading
		m.live.mu.Unlock()
	}
}

// dead reports whether a new master need not wait for a peer.
func (m *Manager) dead(peer string) bool {
	m.live.mu.Lock()
	st, sawMaster := m.live.peers[peer], m.live.sawMaster
	m.live.mu.Unlock()
	switch {
	case !sawMaster && m.leadCount.Load() == 0:
		return false // the group is starting, and this node's tables may have any age
	case time.Since(st.responded) >= max(m.o.StartWait, 2*probeInterval):
		return true
	case !st.unreachable || st.last == nil:
		return false
	}
	for k, v := range st.last.Versions {
		if v.Compare(m.tables.Snapshot(k).Version()) > 0 {
			return false // it may be restarting, and has changes that would be lost
		}
	}
	return true
}

// awaitDead returns when a peer is dead, after deadWait at the earliest, or when ctx ends.
func (m *Manager) awaitDead(ctx context.Context, peer string) {
	for pause := deadWait; backoff.Sleep(ctx, pause); pause = takeOverProbeInterval {
		if m.dead(peer) {
			return
		}
	}
}
