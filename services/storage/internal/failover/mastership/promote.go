package mastership

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// ReasonHalfWay is the reason that a promoted node shows while it has asked its peers and does not accept writes yet.
const ReasonHalfWay = "PROMOTION_HALF_WAY"

const remedyMayLackMessages = "the last master may have confirmed messages that this node lacks, as it was " +
	"asynchronous, or this node has not seen it wait for slaves since its own start: start the other nodes. " +
	"Only where they are lost for good: `tandemctl promote NODE --force`, at the cost of what only they have"

// Errors of Promote.
var (
	// ErrNotPromoted says that nothing has changed. Metadata: reason.
	ErrNotPromoted = errdefs.New(errdefs.FailedPrecondition, "NOT_PROMOTED",
		"this node was not promoted, nothing has changed")
	// ErrHalfWay says that the promoted node does not accept writes yet, and keeps trying. Metadata: reason.
	ErrHalfWay = errdefs.New(errdefs.Unavailable, ReasonHalfWay,
		"the promotion has begun and this node does not accept writes yet: sends are refused")
	// ErrOvertaken says that another command or another master came in between.
	ErrOvertaken = errdefs.New(errdefs.Aborted, "PROMOTION_OVERTAKEN",
		"the promotion ended before this node could accept writes").
		WithRemedy("look at the Status of all nodes before promoting again")
	// ErrBehind says that the node is too far behind the writable master to take over from it.
	ErrBehind = errdefs.New(errdefs.FailedPrecondition, "BEHIND_MASTER",
		"this node was not promoted: it is behind the writable master").
		WithRemedy("promote it when Status shows it in sync, or force it and lose what only the master has")
)

// promotion is an operator's Promote that is under way: the node has the master's role, but accepts no writes yet.
type promotion struct {
	// force begins the epoch with the local log and with the peers that respond.
	force bool
	// isHandover says that the old master has handed over.
	isHandover bool
	// lostMaster is the master that the node had lost when the promotion began.
	lostMaster formerMaster
	done       chan error
}

// PromoteResult is the result of Promote.
type PromoteResult struct {
	Epoch, Start int64 // the number of the new epoch, and its first log offset
	Role         epoch.Role
	// AlreadyMaster says that there was nothing to do. Planned says that the old master has handed over.
	AlreadyMaster, Planned bool
}

// Promote makes this node the writable master by the rule of epoch.DecideLead; force is allowDataLoss for this call.
// After ErrHalfWay the node goes on as a starting master does, also after a restart, but no longer by force.
func (m *Manager) Promote(ctx context.Context, force bool) (PromoteResult, error) {
	return m.promote(ctx, force, false)
}

// PromoteAndDepose is a forced Promote that a standby carries out although it reaches a master that serves.
func (m *Manager) PromoteAndDepose(ctx context.Context) (PromoteResult, error) {
	return m.promote(ctx, true, true)
}

func (m *Manager) promote(ctx context.Context, force, depose bool) (_ PromoteResult, err error) {
	ctx, span := tracing.StartEvent(ctx, m.opts.Tracer, "promotion",
		trace.WithAttributes(m.opts.nodeAttribute(), attribute.Bool("tandem.change.forced", force)))
	defer func() { tracing.End(span, err) }()
	if !m.promoting.CompareAndSwap(false, true) {
		return PromoteResult{}, ErrNotPromoted.With("reason", "PROMOTION_RUNNING").WithRemedy("wait until the promotion that runs has ended")
	}
	defer m.promoting.Store(false)
	if st := m.State(); st.isCurrentMaster {
		at := st.promoteResult()
		at.AlreadyMaster = true
		return at, nil
	}
	if m.peers.GroupSize() == 1 && m.opts.MasterAddress != "" && !force {
		return PromoteResult{}, ErrNotPromoted.With("reason", "NO_PEERS").
			WithRemedy("set ha.peers, so that the master at %s can hand over; or stop that one for good and force this", m.opts.MasterAddress)
	}
	if err := m.sites.ensureSiteMayServe(ctx, force, depose); err != nil {
		return PromoteResult{}, err
	}
	s, r, err := m.pollForPromotion(ctx, force)
	if err != nil {
		return PromoteResult{}, err
	}
	if !force {
		if err := m.sites.checkListedByGroup(ctx, r); err != nil {
			return PromoteResult{}, err
		}
	} else if m.sites.isUnlistedStandby(r) {
		return m.sites.promoteUnlistedStandby(ctx, s, r, depose)
	}
	planned := false
	if addr := r.MasterAddress(); addr != "" && !s.Lineage.Role.IsMaster() {
		release, err := m.drainAndCatchUp(ctx, addr, r.MasterLogEnd(), force || m.successorWaitsForFlush())
		switch {
		case err == nil:
			planned = true
			defer release()
			if s, r, err = m.pollForPromotion(ctx, force); err != nil {
				return PromoteResult{}, err
			}
		case !force:
			return PromoteResult{}, err
		default:
			m.slog.Warn("the writable master does not hand over, forced", "master", addr, "error", err)
		}
	}
	if err := m.runPromotion(ctx, s, r, planned); err != nil {
		return PromoteResult{}, err
	}
	at := m.State().promoteResult()
	at.Planned = planned
	return at, nil
}

// pollForPromotion polls the peers and returns what a promotion is decided on.
func (m *Manager) pollForPromotion(ctx context.Context, force bool) (epoch.LeadFacts, pollResult, error) {
	set := m.peers
	set.BaseRequest.MasterClaim.Address = m.opts.OwnAddress
	if force {
		m.cloneStatus.forgetRefusals()
	}
	r := set.Poll(ctx)
	if refusal := m.cloneStatus.refusal(); refusal != nil {
		return epoch.LeadFacts{}, r, ErrNotPromoted.With("reason", refusal.Reason).WithRemedy("%s", refusal.Remedy)
	}
	q := &leadFactsQuery{}
	err := m.callActor(ctx, q)
	s := q.state
	s.IsPromotion, s.Force, s.StartWaitOver, s.Peers = true, force, true, r.States
	return s, r, err
}

// drainAndCatchUp has the writable master at addr hold its puts back and waits until this node has all of its log.
// flushesAhead is for a caller whose first puts will wait for the flush.
func (m *Manager) drainAndCatchUp(
	ctx context.Context, addr string, end int64, flushesAhead bool,
) (release func(), err error) {
	_, span := m.opts.startStepSpan(ctx, "drain old master", trace.WithAttributes(tracing.Server(addr)...))
	defer func() { tracing.End(span, err) }()
	ctx = tracing.Untraced(ctx) // The call Drain ends by its cancellation, which would look like a failure.
	if err := m.waitCaughtUp(ctx, end, catchUpWait); err != nil {
		return nil, err
	}
	if flushesAhead {
		if err := m.flushAhead(ctx); err != nil {
			return nil, err
		}
	}
	end, release, err = m.requestDrain(ctx, addr)
	if err != nil {
		return nil, drainRefusedError(addr, err)
	}
	m.updateState(func(s *State) { s.drainedMaster = formerMaster{addr, time.Now()} })
	if err := m.waitCaughtUp(ctx, end, drainWait); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// flushAhead flushes while the old master still takes puts, so that less is left when they wait. It leaves half of the
// caller's time to the handover, which is safe without it.
func (m *Manager) flushAhead(ctx context.Context) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	if _, err := m.log.FlushNow(ctx); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// requestDrain asks the writable master to hold its puts back. A node that does not follow its epoch yet, as after a
// change just now, gets a while to do so.
func (m *Manager) requestDrain(ctx context.Context, addr string) (end int64, release func(), err error) {
	pause := m.opts.newBackoff()
	until := time.Now().Add(catchUpWait)
	for {
		end, release, err = m.peers.Drain(ctx, addr, m.drainRequest())
		if e := errdefs.As(err); e == nil || e.Meta["reason"] != epoch.ReasonOtherEpoch || time.Now().After(until) || !pause.Wait(ctx) {
			return end, release, err
		}
	}
}

// drainRequest names this node and the last epoch of its history.
func (m *Manager) drainRequest() epoch.DrainRequest {
	return epoch.DrainRequest{
		Cluster: m.opts.Cluster, BrokerName: m.opts.BrokerName, NodeID: m.opts.NodeID,
		Epoch: m.State().Lineage.Epochs.Last().Key(),
	}
}

// drainRefusedError says why the writable master did not drain.
func drainRefusedError(addr string, err error) error {
	out := ErrNotPromoted.With("master", addr)
	e := errdefs.As(err)
	switch {
	case e == nil:
		return out.With("reason", "MASTER_UNREACHABLE").Wrap(err).WithRemedy("look at the Status of the writable master")
	case e.Meta["reason"] != "": // The master's own reason and remedy suffice.
		return out.With("reason", e.Meta["reason"]).WithRemedy("%s", e.Remedy)
	}
	return out.With("reason", e.Reason).Wrap(err).WithRemedy("look at the Status of the writable master")
}

// waitCaughtUp waits until the log reaches end.
func (m *Manager) waitCaughtUp(ctx context.Context, end int64, most time.Duration) error {
	written := m.log.Written()
	if err := written.WaitUntil(ctx, end, time.Now().Add(most)); err != nil {
		return ErrBehind.With("bytes", end-written.Load()).Wrap(err)
	}
	return nil
}

// runPromotion begins the promotion if the rules allow it, and waits until the node accepts writes.
func (m *Manager) runPromotion(ctx context.Context, s epoch.LeadFacts, r pollResult, planned bool) error {
	d := epoch.DecideLead(s)
	if d.Action == epoch.LeadWait {
		return ErrNotPromoted.With("reason", d.Reason).WithRemedy("%s%s", d.Remedy, r.SilentPeersText())
	}
	// A node that has the role of a master is on its way already.
	if !planned && !s.Lineage.Role.IsMaster() && epoch.MayLackConfirmed(s, m.State().voucher.EpochAt(s.End)) {
		return ErrNotPromoted.With("reason", epoch.ReasonMayLackMessages).
			WithRemedy("%s%s", remedyMayLackMessages, r.SilentPeersText())
	}
	o := &promotion{force: s.Force, isHandover: planned, done: make(chan error, 1)}
	call := promoteCall{seenLineage: s.Lineage, decision: d, promotion: o, caller: trace.SpanContextFromContext(ctx)}
	if err := m.callActor(ctx, call); err != nil {
		return err
	}
	most := promoteWait
	if d, ok := ctx.Deadline(); ok { // leave time for the answer
		most = min(most, time.Until(d)*9/10)
	}
	late := time.NewTimer(most)
	defer late.Stop()
	select {
	case err := <-o.done:
		if err != nil {
			return ErrOvertaken.With("reason", errdefs.ReasonOf(err)).Wrap(err)
		}
		return nil
	case <-late.C:
	case <-ctx.Done():
	}
	m.callActorNoCancel(ctx, promoteCallerLeft{})
	if st := m.State(); !st.isCurrentMaster {
		return ErrHalfWay.With("reason", st.Reason).WithRemedy("%s", st.Remedy)
	}
	return nil
}

// beginPromotion saves the role of a master. From then on the node goes on as a master that starts.
func (m *Manager) beginPromotion(c promoteCall) error {
	if m.writable || m.lineage.Promised != c.seenLineage.Promised || m.lineage.Epochs.Last().Key() != c.seenLineage.Epochs.Last().Key() {
		return ErrNotPromoted.With("reason", errCandidacy.Reason).WithRemedy("look at Status, then promote again")
	}
	next := m.lineage
	next.Role, next.WasWritable = m.opts.MasterRole, false
	if c.decision.Action == epoch.LeadAsk {
		next.CandidateEpoch = m.withEpochID(c.decision.Epoch)
	}
	if err := m.saveLineage(next); err != nil {
		return err
	}
	m.slog.Info("promotion begins", "force", c.promotion.force, "candidate_epoch", next.CandidateEpoch.Number)
	m.cleanStop, m.promotion = false, c.promotion
	m.stopTask(ErrPromoting)
	m.promotion.lostMaster = m.State().lostMaster
	m.beginChangeSpan(c.caller, "operator", time.Now())
	m.setWritable(false, ErrPromoting.Reason, "wait: this node is about to accept writes")
	return nil
}

// endPromotion ends the promotion that is under way, if any; err is nil when the node accepts writes.
func (m *Manager) endPromotion(err error) {
	if m.promotion != nil {
		m.promotion.done <- err
		m.promotion = nil
	}
}

// promoteResult describes the last epoch of a node that has become master.
func (s State) promoteResult() PromoteResult {
	last := s.Lineage.Epochs[len(s.Lineage.Epochs)-1]
	return PromoteResult{Epoch: last.Epoch, Start: last.Start, Role: s.Role}
}
