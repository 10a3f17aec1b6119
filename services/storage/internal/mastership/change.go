package mastership

import (
	"context"
	"fmt"

	"github.com/tandemlog/tandem/services/storage/internal/epoch"
)

// LastEpoch implements Owner.
func (o owner) LastEpoch(ctx context.Context) (at Promoted, open bool, err error) {
	err = o.m.do(ctx, func() error {
		at.Role, open = o.m.lin.Role, o.m.writable
		if n := len(o.m.lin.Epochs); n > 0 {
			at.Epoch, at.Start = o.m.lin.Epochs[n-1].Epoch, o.m.lin.Epochs[n-1].Start
		}
		return nil
	})
	return at, open, err
}

// LeadState implements Owner.
func (o owner) LeadState(ctx context.Context) (epoch.LeadState, error) {
	s, err := o.m.leadState(ctx)
	s.Sync, s.Clean = o.m.o.MasterRole == epoch.RoleSyncMaster, false
	return s, err
}

// Claim implements Owner.
func (o owner) Claim(ctx context.Context, s epoch.LeadState, d epoch.LeadDecision, order *order) error {
	m := o.m
	return m.do(ctx, func() error {
		if m.writable || m.lin.Promised != s.Lineage.Promised || m.lin.Epochs.Last() != s.Lineage.Epochs.Last() {
			return ErrNotPromoted.With("reason", errCandidacy.Reason).WithRemedy("look at Status, then promote again")
		}
		next := m.lin
		next.Role, next.Writable = m.o.MasterRole, false
		if d.Action == epoch.LeadAsk {
			if next.Candidate = d.Epoch; d.Epoch.ID == 0 {
				next.Candidate.ID = m.o.NewID()
			}
		}
		if err := m.save(next); err != nil {
			return err
		}
		m.slog.Info("promotion begins", "force", order.Force, "candidate_epoch", next.Candidate.Number)
		m.clean, m.order = false, order
		m.setWritable(false, ErrPromoting.Reason, "wait: this node is about to accept writes")
		m.stopWork(ErrPromoting)
		return nil
	})
}

// Yield implements Owner.
func (o owner) Yield(ctx context.Context, order *order) (reason, remedy string, err error) {
	err = o.m.do(ctx, func() error {
		order.Force = false
		st := o.m.State()
		reason, remedy = st.Reason, st.Remedy
		return nil
	})
	return reason, remedy, err
}

// settle ends the promotion that is under way, if any. It runs as an op.
func (m *Manager) settle(err error) {
	if m.order != nil {
		m.order.Settle(err)
		m.order = nil
	}
}

// notWritable says why a master does not accept writes.
func (m *Manager) notWritable(ctx context.Context, reason, remedy string) {
	_ = m.do(ctx, func() error {
		if m.order != nil {
			reason, remedy = HalfWay, fmt.Sprintf("%s: %s. It is tried again by itself; demote the node to give it up", reason, remedy)
		}
		m.waits(reason, remedy)
		return nil
	})
}

// Demoted is what came of a Demote.
type Demoted struct {
	End          int64 // of the log, bytes
	AlreadySlave bool
}

// Demote makes a master a slave, durably: puts are refused, those that wait are given a moment, links end. It also gives a
// promotion up that has not ended in an epoch.
func (m *Manager) Demote(ctx context.Context) (Demoted, error) {
	var h *hold
	err := m.do(ctx, func() (err error) {
		if m.writable {
			h, err = m.holdPuts("this node is being demoted: promote another one")
		}
		return err
	})
	if err != nil {
		return Demoted{}, err
	}
	if h != nil {
		defer m.unhold(ctx, h)
		m.quiet(ctx)
	}
	var out Demoted
	err = m.do(ctx, func() error {
		out = Demoted{End: m.log.End(), AlreadySlave: !m.lin.Role.Master()}
		if out.AlreadySlave {
			return nil
		}
		if err := m.stepDown(epoch.SteppedDown(m.lin), ErrDemoted); err != nil {
			return err
		}
		m.stopWork(ErrDemoted)
		return nil
	})
	return out, err
}
