package mastership

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/epoch"
)

// errCandidacy: what a decision was made on has changed since.
var errCandidacy = errdefs.New(errdefs.Aborted, "CANDIDACY_ENDED", "another candidate or a put came in between")

// starting is the work of a master that does not accept writes yet, after a start or a promotion. It returns when the node accepts
// writes or has stepped down.
func (m *Manager) starting(ctx context.Context) {
	begun := time.Now()
	pause := m.o.backoff()
	diverged := false
	var once logOnce
	for {
		done, again, err := m.tryOpen(ctx, time.Since(begun) >= m.o.StartWait, diverged)
		diverged = errdefs.ReasonOf(err) == epoch.ReasonLogDiverges
		switch {
		case ctx.Err() != nil || done:
			return
		case err != nil:
			m.notWritable(ctx, reasonOf(err), remedyOf(err))
			if once.ShouldLog(err.Error(), time.Now()) {
				m.slog.Warn("this master cannot accept writes yet", "error", err)
			}
		case again:
			pause.Reset()
			continue
		}
		if !pause.Wait(ctx) {
			return
		}
	}
}

// tryOpen asks epoch what to do and does it. again: something has changed, decide anew at once.
func (m *Manager) tryOpen(ctx context.Context, waited, diverged bool) (done, again bool, err error) {
	s, err := m.leadState(ctx)
	if err != nil {
		return false, false, err
	}
	if s.Clean {
		if d := epoch.DecideLead(s); d.Action == epoch.LeadContinue {
			if err := m.links.Prepare(ctx); err != nil {
				return false, false, err
			}
			return true, false, m.do(ctx, func() error { return m.reopen(d.Epoch) })
		}
	}
	r := m.set.Poll(ctx, epoch.Key{})
	s.Peers, s.Waited, s.Diverged = r.Peers, waited || s.Promote, diverged
	d := epoch.DecideLead(s)
	if d.Action == epoch.LeadAsk {
		if s.Asked, err = m.candidate(ctx, s.Lineage, d.Epoch); err != nil {
			return false, false, err
		}
		s.Lineage.Candidate = s.Asked
		r = m.set.Poll(ctx, s.Asked)
		s.Peers = r.Peers
		d = epoch.DecideLead(s)
	}
	if ctx.Err() != nil {
		return false, false, context.Cause(ctx)
	}
	switch d.Action {
	case epoch.LeadNow:
		return m.openNow(ctx, s.End, d)
	case epoch.LeadCopy:
		m.waits("COPYING", "wait: the best-ranked log is being copied from "+r.From[d.From])
		err := m.copyLog(ctx, r.From[d.From], r.Peers[d.From].NodeID)
		return false, err == nil, err
	case epoch.LeadStepDown:
		err := m.do(ctx, func() error { return m.stepDown(epoch.SteppedDown(m.lin), ErrSteppedDown) })
		return err == nil, false, err
	default:
		m.notWritable(ctx, d.Reason, d.Remedy+r.Absent())
		return false, false, nil
	}
}

func (m *Manager) leadState(ctx context.Context) (s epoch.LeadState, err error) {
	err = m.do(ctx, func() error {
		s = epoch.LeadState{
			Lineage: m.lin, End: m.log.End(), First: m.log.FirstOffset(), FileSize: m.log.FileSize(), Sync: m.lin.Role == epoch.RoleSyncMaster,
			N: m.set.N(), Required: m.o.Required, Clean: m.clean, Force: m.o.AllowDataLoss,
		}
		if m.order != nil {
			s.Promote, s.Force = true, m.order.Force
		}
		return nil
	})
	return s, err
}

// candidate saves what the peers are about to be asked to promise, so that a restart knows its own promises again.
func (m *Manager) candidate(ctx context.Context, l epoch.Lineage, p epoch.Key) (epoch.Key, error) {
	if p.ID == 0 {
		p.ID = m.o.NewID()
	}
	return p, m.do(ctx, func() error {
		if m.lin.Promised != l.Promised || !m.lin.Role.Master() {
			return errCandidacy
		}
		next := m.lin
		next.Candidate = p
		return m.save(next)
	})
}

// openNow begins the epoch of d at the end of the log. It first truncates a record that a slave's stream left incomplete: no other node has
// more of it, as this log ranks best.
func (m *Manager) openNow(ctx context.Context, end int64, d epoch.LeadDecision) (done, again bool, err error) {
	complete, err := m.log.CompleteEnd()
	if err == nil && complete < end {
		m.slog.Info("incomplete record truncated", "end", end, "to", complete)
		err = m.log.Truncate(complete)
		end = complete
	}
	if err == nil {
		_, err = m.log.FlushNow(ctx)
	}
	if err == nil {
		err = m.log.MarkComplete()
	}
	if err == nil {
		err = m.links.Prepare(ctx)
	}
	if err != nil {
		return false, false, err
	}
	err = m.do(ctx, func() error { return m.beginEpoch(end, d) })
	if errors.Is(err, errCandidacy) {
		return false, true, nil
	}
	return err == nil, false, err
}

// beginEpoch begins a new epoch. It runs as an op.
func (m *Manager) beginEpoch(end int64, d epoch.LeadDecision) error {
	if m.lin.Candidate != d.Epoch || !m.lin.Role.Master() || m.log.End() != end {
		return errCandidacy
	}
	m.dropFollowers(ErrNewEpoch)
	if err := m.save(epoch.Opened(m.lin, end, d, m.lin.Role)); err != nil {
		return err
	}
	m.slog.Info("accepts writes as master", "epoch", d.Epoch.Number, "start", end, "role", m.lin.Role.String())
	m.becomesWritable()
	return nil
}

// reopen goes on with the last epoch after a clean stop. It runs as an op.
func (m *Manager) reopen(key epoch.Key) error {
	if err := m.save(m.lin); err != nil {
		return err
	}
	m.slog.Info("accepts writes again as master", "epoch", key.Number, "end", m.log.End(), "role", m.lin.Role.String())
	m.becomesWritable()
	return nil
}

func (m *Manager) becomesWritable() {
	m.clean = false
	m.path = []int64{m.o.NodeID}
	m.links.Open(m.lin.Epochs[len(m.lin.Epochs)-1].Start)
	m.log.SetAhead(true)
	m.metrics.changed(m.lin.Role)
	m.setWritable(true, "", "")
	m.settle(nil)
}
