package mastership

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// DeathDetector recognises a crashed peer by its closed and refused connections.
type DeathDetector interface {
	// AwaitClose returns true when a working connection to addr has ended, and false when ctx has.
	AwaitClose(ctx context.Context, addr string) bool
	// IsGone reports whether the last IP address of addr refuses a connection, or answers none within timeout.
	IsGone(ctx context.Context, addr string, timeout time.Duration) bool
}

// watchForDeath probes the address of a peer whenever the connection to it ends, until ctx ends.
func (m *Manager) watchForDeath(ctx context.Context, peer int) {
	addr := m.opts.Peers[peer]
	for m.opts.DeathDetector.AwaitClose(ctx, addr) {
		looked, isGone := m.probeAfterClose(ctx, peer)
		if !isGone {
			continue
		}
		m.slog.Info("peer is gone: it has closed its connections, and takes no new one", "peer", addr)
		m.withElector(func(e *epoch.Elector, _ epoch.LocalState) { e.ObserveDeath(peer, looked) })
		// Votes travel in the answers to heartbeats, and each voter sees the death at its own moment.
		m.heartbeatUntil(ctx, func(*epoch.Elector, epoch.LocalState) bool { return false })
	}
}

// probeAfterClose probes several times, because on a busy machine the listener of a dying process may close late.
func (m *Manager) probeAfterClose(ctx context.Context, peer int) (looked time.Time, isGone bool) {
	const maxProbes = 4
	closed, suspect := time.Now(), true
	for probes := 0; probes < maxProbes && suspect && !isGone; probes++ {
		looked = time.Now()
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) {
			suspect = !s.Stopping && e.ShouldProbeForDeath(s, peer, closed)
		})
		isGone = suspect && m.opts.DeathDetector.IsGone(ctx, m.opts.Peers[peer], m.elector.HeartbeatInterval())
	}
	return looked, isGone
}

// announceStop keeps the peers from taking the end of this process for a crash. When a whole group stops, they would
// otherwise elect a node that is about to stop too.
func (m *Manager) announceStop(ctx context.Context) {
	// A handover that has failed may have used up the time of ctx.
	ctx, cancel := context.WithTimeout(tracing.Untraced(context.WithoutCancel(ctx)), announceWait)
	defer cancel()
	m.peers.askAll(ctx, m.promiseRequest(epochs.Key{}), func(pollResult) {})
}
