package mastership

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// errCandidacy says that the node's state has changed since it decided to become master.
var errCandidacy = errdefs.New(errdefs.Aborted, "CANDIDACY_ENDED", "another candidate or a put came in between")

// runStartingMaster is the task of a master that does not accept writes yet, after a start or a promotion. It returns
// when the node accepts writes or has stepped down.
func (m *Manager) runStartingMaster(ctx context.Context) {
	begun := time.Now()
	select {
	case <-m.sites.firstRemoteCallsDone:
	case <-ctx.Done():
		return
	}
	pause := m.opts.newBackoff()
	diverged := false
	timeout := callTimeout
	if !m.opts.AutoFailover { // Otherwise the heartbeats say which peers are worth waiting for.
		timeout = m.sites.peerTimeout()
	}
	var once repeatLogLimiter
	defer m.notWritableLog.Worked()
	for {
		done, again, err := m.tryToLead(ctx, time.Since(begun) >= m.opts.StartPeerWait, diverged, &timeout)
		diverged = errdefs.ReasonOf(err) == epoch.ReasonLogDiverges
		switch {
		case ctx.Err() != nil || done:
			return
		case err != nil:
			_ = m.callActor(ctx, writesBlocked{reasonOf(err), remedyOf(err)}) // fails only when the task ends
			if time.Since(begun) >= loglevel.WarnAfter && once.ShouldLog(err.Error(), time.Now()) {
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

// tryToLead takes the step that epoch.DecideLead names. again asks for the next decision at once. timeout is how long
// it waits for promises; each request doubles it, as the next one has to be saved on the same slow disks.
func (m *Manager) tryToLead(
	ctx context.Context, waited, diverged bool, timeout *time.Duration,
) (done, again bool, err error) {
	q := &leadFactsQuery{}
	if err := m.callActor(ctx, q); err != nil {
		return false, false, err
	}
	s := q.state
	r, err := m.pollBeforeLeading(ctx, s)
	if err != nil {
		return false, false, err
	}
	s.Peers, s.StartWaitOver, s.Diverged = r.States, waited || s.IsPromotion, diverged
	d := epoch.DecideLead(s)
	if d.Action == epoch.LeadAsk {
		s.ProposedEpoch = m.withEpochID(d.Epoch)
		if err := m.callActor(ctx, candidacy{expectedPromise: s.Lineage.Promised, epoch: s.ProposedEpoch}); err != nil {
			return false, false, err
		}
		s.Lineage.CandidateEpoch = s.ProposedEpoch
		decide := func(r pollResult) epoch.LeadDecision {
			s.Peers = r.States
			return epoch.DecideLead(m.leadFactsWithWitness(s))
		}
		r = m.collectPromises(ctx, m.promiseRequest(s.ProposedEpoch), *timeout, decide)
		*timeout = min(2**timeout, maxPromiseWait)
		d = decide(r)
	}
	if ctx.Err() != nil {
		return false, false, context.Cause(ctx)
	}
	switch d.Action {
	case epoch.LeadContinue:
		if err = m.slaveLinks.Prepare(ctx); err == nil {
			err = m.callActor(ctx,
				leadershipWon{decision: d, end: s.End, unreached: without(m.opts.Peers, r.Addresses...)})
		}
		return err == nil, false, err
	case epoch.LeadNow:
		err := m.beginEpoch(ctx, leadershipWon{
			decision: d, end: s.End, forced: s.Force, allComplete: epoch.AllComplete(s), forcedPromotion: epoch.NewForcedPromotion(s),
			voters: m.votersFor(d, r),
		})
		if errors.Is(err, errCandidacy) {
			return false, true, nil
		}
		return err == nil, false, err
	case epoch.LeadCopy:
		m.reportNotWritable("COPYING", "wait: the best-ranked log is being copied from "+r.Addresses[d.CopyFromPeer])
		err := m.copyRestOfBetterLog(ctx, r.Addresses[d.CopyFromPeer], r.States[d.CopyFromPeer].NodeID)
		return false, err == nil, err
	case epoch.LeadStepDown:
		err := m.callActor(ctx, stepDownDecided{})
		return err == nil, false, err
	default:
		d = m.blameOldCopy(d, r.States)
		return false, false, m.callActor(ctx, writesBlocked{d.Reason, d.Remedy + r.SilentPeersText()})
	}
}

// pollBeforeLeading asks the peers for their states. A node that must step down asks nobody, because a silent peer
// would only hold up the election.
func (m *Manager) pollBeforeLeading(ctx context.Context, s epoch.LeadFacts) (pollResult, error) {
	if epoch.DecideLead(s).Action == epoch.LeadStepDown {
		return pollResult{}, nil
	}
	r := m.sites.peerSetSendingClaim().withTimeout(m.sites.peerTimeout()).Poll(ctx)
	if refusal := m.cloneStatus.refusal(); refusal != nil {
		return pollResult{}, refusal
	}
	return r, nil
}

// beginEpoch begins the epoch of w at the end of the log. It first truncates a record that a slave's stream left
// incomplete: no other node has more of it, as this log ranks best.
func (m *Manager) beginEpoch(ctx context.Context, w leadershipWon) (err error) {
	_, span := m.opts.startStepSpan(ctx, "begin epoch", trace.WithAttributes(epochKey.Int64(w.decision.Epoch.Number)))
	defer func() { tracing.End(span, err) }()
	complete, err := m.log.CompleteEnd()
	if err == nil && complete < w.end {
		m.slog.Info("incomplete record truncated", "end", w.end, "to", complete)
		err = m.log.Truncate(complete)
		w.end = complete
	}
	// The other site of a standby takes part in no quorum here.
	if st := m.State(); err == nil && (w.decision.FlushesFirst || st.site.IsNewerThanLog(st.Lineage.Epochs)) {
		_, err = m.log.FlushNow(ctx)
	}
	if err == nil {
		err = m.log.MarkComplete()
	}
	if err == nil {
		err = m.slaveLinks.Prepare(ctx)
	}
	if err != nil {
		return err
	}
	return m.callActor(ctx, w)
}

// withEpochID gives a new candidacy its id.
func (m *Manager) withEpochID(key epochs.Key) epochs.Key {
	if key.ID == 0 {
		key.ID = m.opts.NewEpochID()
	}
	return key
}

// leadDecisionInput returns what a start or a promotion is decided on, except for the peers' answers.
func (m *Manager) leadDecisionInput() epoch.LeadFacts {
	s := epoch.LeadFacts{
		Lineage: m.lineage, End: m.log.End(), First: m.log.FirstOffset(), FileSize: m.log.FileSize(),
		SyncMaster: m.opts.MasterRole == epoch.RoleSyncMaster, NumNodes: m.peers.GroupSize(), RequiredSlaves: m.opts.RequiredSlaves,
		CleanStop: m.cleanStop, Force: m.opts.AllowDataLoss && !m.opts.AutoFailover, NodeID: m.opts.NodeID,
		AlwaysNewEpoch: m.opts.AlwaysNewEpoch,
	}
	site := m.State().site
	s.EpochFloor, s.CleanStop = max(site.EpochFloor(), m.State().refusedSlaveEpoch),
		s.CleanStop && !site.IsNewerThanLog(m.lineage.Epochs)
	m.withElector(func(e *epoch.Elector, self epoch.LocalState) {
		s.HasFailover, s.MembersAgreed = true, e.MembersAgreed(self)
	})
	if m.promotion != nil {
		s.IsPromotion, s.Force = true, m.promotion.force
	}
	return m.leadFactsWithWitness(s)
}

// reportWritesBlocked says why a master does not accept writes.
func (m *Manager) reportWritesBlocked(reason, remedy string) {
	if m.promotion != nil {
		reason, remedy = ReasonHalfWay, reason+": "+remedy+". It is tried again by itself; demote the node to give it up"
	}
	m.reportNotWritable(reason, remedy)
}

// becomeWritable begins an epoch, or goes on with the last one after a clean stop.
func (m *Manager) becomeWritable(w leadershipWon) error {
	d, end, next := w.decision, w.end, m.lineage
	site := m.State().site
	if site.Elsewhere || d.Epoch.Number < site.EpochFloor() {
		return errCandidacy
	}
	if m.stamps.lacked.Load() != 0 {
		m.stamps.lackDue.Send()
		return errOldCopy
	}
	w.forced = w.forced || site.IsNewerThanLog(m.lineage.Epochs) && !site.Joined // The other site may have had more.
	var succession *epoch.Succession
	if d.Action == epoch.LeadNow {
		if m.lineage.CandidateEpoch != d.Epoch || m.log.End() != end {
			return errCandidacy
		}
		restarts := m.promotion == nil && m.lastLedEpoch == m.lineage.Epochs.Last().Key()
		if err := errors.Join(m.sites.savePromotionEpoch(d.Epoch, restarts), m.saveForcedPromotion(w.forcedPromotion)); err != nil {
			return err
		}
		m.dropFollowers(ErrNewEpoch)
		next = epoch.AfterEpochStart(m.lineage, end, m.log.Flushed().Load(), d, m.opts.MasterRole)
		succession = new(m.successionOf(w))
	}
	next.SyncFlush = m.opts.SyncFlush || d.ElectedByWitness
	if err := m.saveLineage(next); err != nil {
		return err
	}
	if m.opts.Pair != nil {
		m.initPairAckLimit(d.ElectedByWitness, end)
	}
	m.logWritable(w)
	m.unrecordedChange = m.describeChange(w, succession)
	m.traceNewEpoch(d.Epoch, end)
	m.updateState(func(s *State) {
		s.UnreachedPeers, s.HowEpochBegan, s.writableSince = w.unreached, succession, time.Now()
		s.voucher = epoch.Voucher{Epoch: d.Epoch.Number}
	})
	m.cleanStop, m.writableFromOffset, m.lastLedEpoch = false, end, next.Epochs.Last().Key()
	m.noteWritable(w)
	m.setUpstreamPath(nil)
	m.slaveLinks.Open(next.Epochs[len(next.Epochs)-1].Start)
	m.log.SetAhead(true)
	m.metrics.roleChanges.add(next.Role.String())
	m.withElector((*epoch.Elector).OnWritable)
	if m.promotion != nil && m.promotion.isHandover {
		m.lastHandoverToSelfAt.Store(new(time.Now()))
	}
	m.setWritable(true, "", "")
	m.heartbeatNow()
	if m.opts.Pair != nil {
		m.publishServingState() // a master that the witness has elected takes puts at once
	}
	m.finishMasterChange()
	return nil
}

// successionOf says how the epoch that is about to begin follows the last one.
func (m *Manager) successionOf(w leadershipWon) epoch.Succession {
	return epoch.SuccessionOf(epoch.Takeover{
		Lineage: m.lineage, LastLedEpoch: m.lastLedEpoch, Forced: w.forced,
		HandedOver: m.promotion != nil && m.promotion.isHandover,
		Failover:   m.opts.AutoFailover, AllComplete: w.allComplete, HasAllConfirmed: w.decision.HasAllConfirmed,
		OldCopyFrom: m.stamps.book.OldCopyFrom(),
	})
}

func (m *Manager) logWritable(w leadershipWon) {
	d, end, role := w.decision, w.end, m.lineage.Role.String()
	if d.Action == epoch.LeadNow {
		m.slog.Info("accepts writes as master", "epoch", d.Epoch.Number, "start", end, "role", role)
	} else {
		m.slog.Info("accepts writes again as master", "epoch", d.Epoch.Number, "end", end, "role", role,
			"unreached_peers", w.unreached)
	}
}

// finishMasterChange counts how the node has become the master, and ends the promotion or the election.
func (m *Manager) finishMasterChange() {
	m.sites.callRemotesNow()
	switch {
	case m.promotion != nil:
		m.metrics.masterChanges.add("operator")
		m.endPromotion(nil)
	case m.election != nil && m.election.isHandover:
		m.metrics.masterChanges.add("planned")
		m.endElection(nil)
	case m.election != nil:
		m.metrics.masterChanges.add("failover")
		m.endElection(nil)
	}
}
