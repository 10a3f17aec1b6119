package mastership

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// runMaster is the task of a writable master, whose log ended at the offset begun when it became writable. change
// is nil if an earlier task has recorded it.
func (m *Manager) runMaster(ctx context.Context, begun int64, change *MasterChange) {
	l := m.State().Lineage
	traced, cancel := context.WithCancel(ctx)
	defer cancel()
	ctx = tracing.Untraced(traced)
	var wg sync.WaitGroup
	if change != nil {
		wg.Go(func() { m.finishChange(traced, begun, *change) })
	}
	wg.Go(func() {
		advanceReadable(ctx, m.log, m.acks, epoch.MasterProgress{
			RequiredSlaves: m.opts.RequiredSlaves, EpochStart: l.Epochs[len(l.Epochs)-1].Start,
			SyncFlush:  m.opts.SyncFlush,
			SyncMaster: l.Role == epoch.RoleSyncMaster && m.opts.RequiredSlaves > 0, NeedsReplicas: m.opts.RefuseWithoutReplicas,
		})
	})
	if m.opts.Pair != nil {
		m.runSoloConfirmer(ctx, m.acks.Acked(1))
	}
	if len(m.opts.Peers) > 0 && !m.opts.AutoFailover {
		m.pollForNewerMaster(ctx)
		cancel()
	}
	wg.Wait()
}

// pollForNewerMaster polls the peers for a newer master, which does not contact this one by itself. It returns when the
// epoch is over.
func (m *Manager) pollForNewerMaster(ctx context.Context) {
	t := time.NewTicker(peerPollInterval)
	defer t.Stop()
	for ctx.Err() == nil {
		_ = m.callActor(ctx, peersPolled{m.sites.peerSetSendingClaim().Poll(ctx)}) // After a failure, the next poll tries again.
		if !m.State().isCurrentMaster {
			return
		}
		select {
		case <-t.C:
		case <-ctx.Done():
		}
	}
}

// applyPeerStates ends this master's epoch if a peer knows a newer or conflicting one, and tracks ha.required.
func (m *Manager) applyPeerStates(states []epoch.PeerState) error {
	m.sites.learnDivergentMasters(states)
	replaced := false
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) { replaced = e.WitnessHasNewerEpoch(s) })
	switch {
	case replaced, epoch.Outranked(m.lineage, states):
		return m.stepDownUnpromised()
	// This process is a clone that started during a partition.
	case !m.opts.AutoFailover && len(states) == 0 && m.cloneStatus.refusal() != nil:
		return m.stepDownUnpromised()
	case epoch.HasEpochConflict(m.lineage, states):
		return m.stopWrites(epoch.ReasonEpochConflict, epoch.RemedyEpochConflict)
	}
	next := epoch.AfterPeerPoll(m.lineage, m.opts.RequiredSlaves, m.peers.GroupSize(), states, m.allPeersCaughtUp())
	if m.opts.Pair == nil {
		next = epoch.AfterWitnessRemoval(next, m.peers.GroupSize(), states, m.allPeersCaughtUp())
	}
	other := map[int64]int{}
	for _, h := range states {
		if h.RequiredSlaves > 0 && h.RequiredSlaves != m.opts.RequiredSlaves {
			other[h.NodeID] = h.RequiredSlaves
		}
	}
	m.updateState(func(s *State) { s.DifferingPeerRequiredSlaves = other })
	if next.GroupAcks == m.lineage.GroupAcks && next.EpochHasMajority == m.lineage.EpochHasMajority {
		return nil
	}
	was := m.lineage.GroupAcks
	if err := m.saveLineage(next); err != nil {
		return err
	}
	if next.GroupAcks.Min != was.Min || next.GroupAcks.Max != was.Max {
		m.slog.Info("ha.required in force", "least", next.GroupAcks.Min, "most", next.GroupAcks.Max, "configured", m.opts.RequiredSlaves)
	}
	return nil
}

// allPeersCaughtUp reports whether all peers have the log up to the offset at which this master became writable.
func (m *Manager) allPeersCaughtUp() bool {
	return m.slaveLinks.Acked(len(m.opts.Peers)).Load() >= m.writableFromOffset
}

// stopWrites ends the epoch of a node that keeps the role of a master.
func (m *Manager) stopWrites(reason, remedy string) error {
	next := m.lineage
	next.WasWritable = false
	if err := m.saveLineage(next); err != nil {
		return err
	}
	m.failChangeSpan(ErrSteppedDown)
	m.setWritable(false, reason, remedy)
	m.log.SetAhead(false)
	m.dropFollowers(ErrSteppedDown)
	return nil
}
