package mastership

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/controlstream"
	"github.com/tandemlog/tandem/services/storage/internal/epoch"
)

// runMaster is the work of a writable master.
func (m *Manager) runMaster(ctx context.Context) {
	l, err := m.lineage(ctx)
	if err != nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() {
		controlstream.Raise(ctx, m.log, m.links, epoch.Progress{
			Required: m.o.Required, OwnStart: l.Epochs[len(l.Epochs)-1].Start, SyncFlush: m.o.SyncFlush,
			Sync: l.Role == epoch.RoleSyncMaster && m.o.Required > 0, Refuse: m.o.RefuseWithoutReplicas,
		})
	})
	if len(m.o.Peers) > 0 {
		m.watchPeers(ctx, l)
		cancel()
	}
	wg.Wait()
}

// watchPeers polls the peers for a newer master, which does not contact this one by itself. It returns when the epoch is over.
func (m *Manager) watchPeers(ctx context.Context, l epoch.Lineage) {
	t := time.NewTicker(m.o.WatchEvery)
	defer t.Stop()
	begun := m.log.End()
	for ctx.Err() == nil {
		states := m.set.Poll(ctx, epoch.Key{}).Peers
		switch {
		case epoch.Outranked(l, states):
			if m.do(ctx, func() error { return m.stepDown(epoch.SteppedDown(m.lin), ErrSteppedDown) }) == nil {
				return
			}
		case epoch.Contested(l, states):
			if m.do(ctx, m.stopWrites) == nil {
				return
			}
		default:
			_ = m.do(ctx, func() error { return m.watched(states, begun) }) // tried again with the next answers
		}
		select {
		case <-t.C:
		case <-ctx.Done():
		}
	}
}

// watched takes what the peers of a writable master say of ha.required and of its epoch. begun is an end that the log had when this master had
// already confirmed puts by its own ha.required, or had not begun to. It runs as an op.
func (m *Manager) watched(states []epoch.PeerState, begun int64) error {
	n := m.set.N()
	next := epoch.Watched(m.lin, m.o.Required, n, states, m.links.Acked(n-1).Load() >= begun)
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
	if next.Required != was {
		m.slog.Info("ha.required in force", "least", next.Required.Least, "most", next.Required.Most, "configured", m.o.Required)
	}
	return nil
}

// stopWrites ends an epoch whose number another epoch has too; starting then reports what an operator can do. It runs as an op.
func (m *Manager) stopWrites() error {
	next := m.lin
	next.Writable = false
	if err := m.save(next); err != nil {
		return err
	}
	m.setWritable(false, epoch.ReasonEpochConflict, "promote the node whose log is to be kept")
	m.log.SetAhead(false)
	m.dropFollowers(ErrSteppedDown)
	return nil
}
