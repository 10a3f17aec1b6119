package mastership

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// Heartbeats are sent, taken and answered beside the actor, which may wait for the disk. They only update the Elector,
// and the actor acts on that at its next tick.

// electorInput returns the snapshot of this node that the Elector decides on. m.mu is held.
func (m *Manager) electorInput() epoch.LocalState {
	s := &m.state
	self := epoch.LocalState{
		Now: time.Now(), Lineage: s.Lineage, End: m.log.End(), UpstreamID: s.upstreamID,
		Stopping:     s.stopping || m.opts.IsStopping(),
		Writable:     s.isCurrentMaster && s.Lineage.WasWritable, // a step-down is saved before puts end
		TooFewInSync: s.isCurrentMaster && m.slaveLinks.InSync() < m.opts.RequiredSlaves,
		ConfigSync:   m.opts.ConfigSyncState(), UpstreamReadable: s.Upstream.ReadableEnd, Site: s.site.Site,
		RefusedSlaveEpoch: s.refusedSlaveEpoch, ReadableEnd: m.log.Readable().Load(),
	}
	if s.isCurrentMaster && m.opts.Pair != nil {
		self.AckedEnd, self.FlushedEnd = m.opts.Pair.Acks.Reported(), m.log.Flushed().Load()
	}
	return self
}

// withElector calls f, which must not wait, with the Elector. Without ha.failover it does nothing.
func (m *Manager) withElector(f func(e *epoch.Elector, s epoch.LocalState)) {
	if m.elector != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		f(m.elector, m.electorInput())
	}
}

// restartElectionTimer tells the Elector that a new generation has begun. m.mu is held.
func (m *Manager) restartElectionTimer() {
	if m.elector != nil {
		m.elector.OnGenerationChanged(m.electorInput())
	}
}

// Readiness says whether the group would survive the loss of its master. It returns false without ha.failover, and
// while the standby has the generation.
func (m *Manager) Readiness() (r epoch.Readiness, on bool) {
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) {
		if on = !s.Site.Elsewhere; on {
			r = e.Readiness(s)
			// If the master counted as serving beside a divergent one, all proxies would send their clients away.
			r.MasterServes = r.MasterServes && m.state.divergentMaster.address == ""
		}
	})
	return r, on
}

// promiseRequest asks a peer to promise key, or with the zero key for its state.
func (m *Manager) promiseRequest(key epochs.Key) epoch.PromiseRequest {
	r := m.sites.peerSetSendingClaim().BaseRequest
	r.Epoch, r.FirstEpoch = key, m.State().Lineage.Epochs.First()
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) { r = e.WithElectionFields(s, r) })
	return r
}

// runHeartbeats sends heartbeats and lets the Elector tick, until ctx ends.
func (m *Manager) runHeartbeats(ctx context.Context) {
	// A trace of each heartbeat would bury the traces of puts.
	ctx = tracing.Untraced(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	for peer := range m.heartbeatDue {
		wg.Go(func() { m.runPeerHeartbeats(ctx, peer) })
		if m.opts.DeathDetector != nil {
			wg.Go(func() { m.watchForDeath(ctx, peer) })
		}
	}
	if m.opts.Pair != nil {
		wg.Go(func() { m.heartbeatWitness(ctx) })
	}
	t := time.NewTicker(m.elector.HeartbeatInterval())
	defer t.Stop()
	for ctx.Err() == nil {
		d := m.diskHealth()
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { e.Tick(s, d) })
		m.heartbeatNow()
		m.publishServingState()
		select {
		case <-t.C:
		case <-ctx.Done():
		}
	}
}

// minFreeSpace is the number of free bytes that surely suffices to save the lineage.
const minFreeSpace = 64 << 10

// diskHealth returns the state of the disk. On a full disk, a master still serves from its preallocated file, but a
// slave could save no promise.
func (m *Manager) diskHealth() (d epoch.DiskHealth) {
	if d.Full, d.Busy, d.FinishedWritesEnd = m.log.Health(); !d.Full && !m.State().isCurrentMaster {
		free, err := m.opts.FS.FreeSpace(m.opts.Root)
		d.Full = err == nil && free < minFreeSpace
		d.NearlyFull = m.opts.DiskNearlyFull != nil && m.opts.DiskNearlyFull()
	}
	p, _ := m.PairStatus()
	if st := m.State(); p.ConfirmsAlone || st.isCurrentMaster && st.Lineage.SyncFlush { // Puts wait for the flush.
		d.FinishedWritesEnd = m.log.Flushed().Load()
		d.Busy = d.Busy || d.FinishedWritesEnd < m.log.End()
	}
	return d
}

// heartbeatNow has a heartbeat sent to each peer and to the witness, after the one that is under way.
func (m *Manager) heartbeatNow() {
	m.witnessHeartbeatDue.Send()
	for _, b := range m.heartbeatDue {
		b.Send()
	}
}

func (m *Manager) runPeerHeartbeats(ctx context.Context, peer int) {
	addr := m.opts.Peers[peer]
	var failure loglevel.FailureTracker
	for {
		select {
		case <-m.heartbeatDue[peer]:
		case <-ctx.Done():
			return
		}
		sent := time.Now()
		call, cancel := context.WithTimeout(ctx, 2*m.elector.HeartbeatInterval())
		h, err := m.peers.Promise(call, addr, m.promiseRequest(epochs.Key{}))
		cancel()
		if err = cmp.Or(err, m.peers.validateAnswer(h)); err == nil {
			m.peers.RespondedIDs.Store(h.NodeID, true)
			m.withElector(func(e *epoch.Elector, s epoch.LocalState) { e.ObservePeerAnswer(s, peer, sent, h) })
			m.publishServingState()
		} else {
			m.withElector(func(e *epoch.Elector, _ epoch.LocalState) { e.OnMissedHeartbeat(peer, errors.Is(err, ErrUnrelated)) })
		}
		switch {
		case err == nil && failure.Worked():
			m.slog.Info("peer responds", "peer", addr, "node", h.NodeID)
		case err != nil && ctx.Err() == nil:
			level := failure.FailedWithWarnDelay(m.peerAbsenceGrace(peer), "")
			m.slog.Log(ctx, level, "peer does not respond", "peer", addr, "error", summarizeError(err))
		}
	}
}

// restartTime is how long a planned restart may take. A broker serves its classic clients for most of that time.
const restartTime = time.Minute

// peerAbsenceGrace returns for how long a peer may be away without a warning.
func (m *Manager) peerAbsenceGrace(peer int) time.Duration {
	planned := false
	if m.withElector(func(e *epoch.Elector, _ epoch.LocalState) { planned = e.HasAnnouncedStop(peer) }); planned {
		return restartTime
	}
	return loglevel.WarnAfter
}

// onHeartbeat answers a heartbeat. If a new master has sent it, this node sends its own heartbeats at once, so that it
// finds and follows that master without delay.
func (m *Manager) onHeartbeat(r epoch.PromiseRequest) epoch.PeerState {
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) {
		if _, h := e.MasterToFollow(s); r.WritableMaster && !s.Writable && r.HighestEpoch > h.HighestEpoch().Number {
			m.heartbeatNow()
		}
		e.ObservePeerHeartbeat(s, r)
	})
	if r.Stopping {
		m.publishServingState()
	}
	return m.ownPeerState(r)
}

// publishServingState publishes whether a master can serve, and has the actor look at the Elector.
func (m *Manager) publishServingState() {
	var was, is string
	leads := false
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) {
		if m.opts.Pair != nil {
			m.updateSoloMode(e, s)
		}
		was, is, leads = m.state.cannotServeReason, e.CannotServeReason(s), s.Writable
		if was != is {
			m.state.cannotServeReason = is
			m.publishPutRefusal()
		}
	})
	switch {
	case was == is || !leads:
	case is != "":
		m.slog.Warn("cannot serve", "reason", is, "remedy", DefaultRemedy(is))
	default:
		m.slog.Info("serves again", "reason", was)
	}
	m.electorTickDue.Send()
}
