package mastership

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// runMaster is the task of a writable master, whose log ended at the offset begun when it became writable.
func (m *Manager) runMaster(ctx context.Context, begun int64) {
	l := m.State().Lineage
	traced, cancel := context.WithCancel(ctx)
	defer cancel()
	ctx = tracing.Untraced(traced)
	var wg sync.WaitGroup
	wg.Go(func() { m.completeChange(traced, begun) })
	wg.Go(func() {
		advanceReadable(ctx, m.log, m.acks, epoch.Progress{
			Required: m.o.Required, OwnStart: l.Epochs[len(l.Epochs)-1].Start, SyncFlush: m.o.SyncFlush,
			Sync: l.Role == epoch.RoleSyncMaster && m.o.Required > 0, Refuse: m.o.RefuseWithoutReplicas,
		})
	})
	if m.o.Pair != nil {
		m.confirmAlone(ctx, m.acks.Acked(1))
	}
	if len(m.o.Peers) > 0 && !m.o.Failover {
		m.watchPeers(ctx)
		cancel()
	}
	wg.Wait()
}

// watchPeers polls the peers for a newer master, which does not contact this one by itself. It returns when the epoch
// is over.
func (m *Manager) watchPeers(ctx context.Context) {
	t := time.NewTicker(watchEvery)
	defer t.Stop()
	for ctx.Err() == nil {
		_ = m.send(ctx, polled{m.sites.claiming().Poll(ctx)}) // tried again with the next answers
		if !m.State().leads {
			return
		}
		select {
		case <-t.C:
		case <-ctx.Done():
		}
	}
}

// watch takes what the peers of a writable master say of newer epochs, of its own one, and of ha.required.
func (m *Manager) watch(states []epoch.PeerState) error {
	m.sites.learnRivals(states)
	replaced := false
	m.consult(func(e *epoch.Elector, s epoch.Self) { replaced = e.WitnessOutranks(s) })
	switch {
	case replaced, epoch.Outranked(m.lin, states):
		return m.yield()
	case !m.o.Failover && len(states) == 0 && m.identity.refusal() != nil: // A copy has started while it was cut off.
		return m.yield()
	case epoch.Contested(m.lin, states):
		return m.stopWrites(epoch.ReasonEpochConflict, epoch.RemedyEpochConflict)
	}
	next := epoch.Watched(m.lin, m.o.Required, m.set.N(), states, m.everywhere())
	if m.o.Pair == nil {
		next = epoch.Unwitnessed(next, m.set.N(), states, m.everywhere())
	}
	other := map[int64]int{}
	for _, h := range states {
		if h.Required > 0 && h.Required != m.o.Required {
			other[h.NodeID] = h.Required
		}
	}
	m.update(func(s *State) { s.OtherRequired = other })
	if next.Required == m.lin.Required && next.Elected == m.lin.Elected {
		return nil
	}
	was := m.lin.Required
	if err := m.save(next); err != nil {
		return err
	}
	if next.Required.Least != was.Least || next.Required.Most != was.Most {
		m.slog.Info("ha.required in force", "least", next.Required.Least, "most", next.Required.Most, "configured", m.o.Required)
	}
	return nil
}

// everywhere reports whether all peers have what was confirmed before this master began with its own configuration.
func (m *Manager) everywhere() bool { return m.links.Acked(len(m.o.Peers)).Load() >= m.begun }

// stopWrites ends the epoch of a node that keeps the role of a master.
func (m *Manager) stopWrites(reason, remedy string) error {
	next := m.lin
	next.Writable = false
	if err := m.save(next); err != nil {
		return err
	}
	m.abandonChange(ErrSteppedDown)
	m.setWritable(false, reason, remedy)
	m.log.SetAhead(false)
	m.dropFollowers(ErrSteppedDown)
	return nil
}
