package mastership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// These errors end a link or a candidacy in a group with ha.failover.
var (
	errMasterChanged = errdefs.New(errdefs.Aborted, "MASTER_CHANGED", "the upstream is silent or no longer the master").
				WithRemedy("none is needed: this node follows the next master")
	errCandidate = errdefs.New(errdefs.Aborted, "CANDIDATE", "this node is a candidate for master").
			WithRemedy("wait: a master is being elected")
	errTooFewPromises = errdefs.New(errdefs.Unavailable, "TOO_FEW_PROMISES", "too few peers have promised the epoch").
				WithRemedy("none is needed: the group elects again")
)

// election is the candidacy of a slave. Unlike a promotion it ends when it fails.
type election struct {
	epochKey epochs.Key
	// isHandover says that the master has asked for the election, which therefore needs no votes.
	isHandover    bool
	startedAt     time.Time
	masterSilence time.Duration    // how long the master had been silent when the election began
	loss          epoch.MasterLoss // what had become of the master then
	handoverCause string           // why the master has asked for the election
	failure       error            // set by the task before it returns
	done          chan error       // gets the outcome
}

// knownMaster is the writable master that the heartbeats have found; the zero value is none.
type knownMaster struct {
	addr     string
	epochKey epochs.Key
}

// tick acts on what the heartbeats have found. What cannot be saved is tried again at a later tick.
func (m *Manager) tick() {
	m.saveAgreedMembers()
	if m.opts.Pair != nil {
		m.saveWitnessRecordID()
		m.logSoloChanges()
	}
	var (
		peers  []epoch.PeerState
		stand  epoch.Candidacy
		stands bool
		found  knownMaster
	)
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) {
		peers = e.RespondingPeers(s)
		stand, stands = e.DecideCandidacy(s)
		if peer, h := e.MasterToFollow(s); peer != epoch.None {
			found = knownMaster{m.opts.Peers[peer], h.Epochs.Last().Key()}
		} else if s.UpstreamID != epoch.None && s.Now.Sub(m.state.Upstream.LastAnswerAt) < e.RoundTimeout() {
			found = m.knownMaster // The master still replicates, and only its heartbeats are late.
		}
	})
	was := m.knownMaster
	m.knownMaster = found
	if found.addr == "" && was.addr != "" && !m.isBeingReplaced(was, peers) && !m.State().site.Elsewhere {
		r, _ := m.Readiness()
		m.slog.Warn("master lost", "master", was.addr, "silence", r.MasterSilence, "last_epoch", was.epochKey.Number)
	}
	switch {
	case m.writable:
		if m.applyPeerStates(peers) == nil && !m.writable {
			m.stopTask(ErrSteppedDown)
		}
	case m.election != nil && found.epochKey.Number >= m.election.epochKey.Number:
		m.stopTask(errMasterChanged)
	case m.lineage.Role.IsMaster(), m.election != nil, m.State().site.Elsewhere:
	case stands && m.sites.hasAskedOtherSite():
		m.becomeCandidate(stand, false, trace.SpanContext{})
	case found != was:
		m.stopTask(errMasterChanged)
	}
}

// isBeingReplaced reports whether a successor of the master is under way. In a planned change, the master may step down
// before this node has promised the next epoch.
func (m *Manager) isBeingReplaced(master knownMaster, peers []epoch.PeerState) bool {
	return m.lineage.Promised != master.epochKey || m.promotion != nil || m.election != nil ||
		slices.ContainsFunc(peers, func(p epoch.PeerState) bool { return p.Promised.Number > master.epochKey.Number })
}

func (m *Manager) saveAgreedMembers() {
	next, changed, everywhere := m.lineage, false, m.writable && m.allPeersCaughtUp()
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) {
		next.Membership, changed = e.DecideMembership(s, everywhere)
	})
	if changed && m.saveLineage(next) == nil {
		m.slog.Info("agreed members changed", "members", next.Membership.Members)
	}
}

// becomeCandidate makes the slave a candidate. caller is the span of the master that has asked for a planned change.
func (m *Manager) becomeCandidate(d epoch.Candidacy, planned bool, caller trace.SpanContext) *election {
	m.stopTask(errCandidate)
	m.dropFollowers(errCandidate)
	r, _ := m.Readiness()
	el := &election{
		epochKey: m.withEpochID(d.Epoch), isHandover: planned,
		startedAt: time.Now(), masterSilence: r.MasterSilence, done: make(chan error, 1),
	}
	m.withElector(func(e *epoch.Elector, _ epoch.LocalState) { el.loss = e.MasterLoss() })
	m.election = el
	m.traceElection(caller, el)
	next := m.lineage
	next.CandidateEpoch = el.epochKey
	if err := m.saveLineage(next); err != nil {
		m.endElection(err)
		return el
	}
	m.withElector((*epoch.Elector).OnCandidacy)
	m.updateState(func(s *State) { s.Reason, s.Remedy, s.MasterAddress = errCandidate.Reason, errCandidate.Remedy, "" })
	m.slog.Info("candidate for master", "epoch", el.epochKey.Number, "planned", planned, "votes", d.VoteCount, "place", d.Position)
	return el
}

// endElection ends the election; err is nil when the node accepts writes.
func (m *Manager) endElection(err error) {
	el := m.election
	m.election = nil
	el.done <- err
	if err != nil {
		m.failChangeSpan(err)
	}
	switch {
	case err == nil:
		m.metrics.elections.add("elected")
		m.slog.Info("elected", "epoch", el.epochKey.Number, "silence", el.masterSilence,
			"took", time.Since(el.startedAt))
	case errors.Is(err, ErrPromised):
		m.metrics.elections.add("yielded")
		m.slog.Info("yielded to another candidate", "epoch", el.epochKey.Number)
	default:
		var pause time.Duration
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { pause = e.OnElectionLost(s) })
		m.metrics.elections.add("lost")
		m.slog.Warn("election lost", "epoch", el.epochKey.Number, "error", err, "next_try", pause)
	}
	if m.lineage.CandidateEpoch == el.epochKey {
		_ = m.saveLineage(epoch.AfterStepDown(m.lineage)) // a candidacy that stays on the disk of a slave binds no node
	}
}

// runElection is the task of a candidate: it collects promises, takes the best log among them, and begins the epoch.
func (m *Manager) runElection(ctx context.Context, el *election) error {
	// A node that rebuilds its queues gives up before it asks for promises, so that the next candidate can try.
	ready, cancel := context.WithTimeout(ctx, m.elector.RoundTimeout())
	defer cancel()
	if err := m.slaveLinks.Prepare(ready); err != nil {
		return fmt.Errorf("build queues: %w", err)
	}
	req := m.promiseRequest(el.epochKey)
	req.IsElection = !el.isHandover
	var deadline time.Duration
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) { deadline = e.PromiseTimeout(s) })
	r := m.collectPromises(ctx, req, deadline, func(r pollResult) epoch.LeadDecision {
		return m.decideCandidateStep(el, r)
	})
	for {
		d := m.decideCandidateStep(el, r)
		switch d.Action {
		case epoch.LeadNow:
			return m.beginEpoch(ctx, leadershipWon{decision: d, end: m.log.End(), voters: m.votersFor(d, r)})
		case epoch.LeadCopy:
			if err := m.copyBestLog(ctx, r.Addresses[d.CopyFromPeer], r.States[d.CopyFromPeer]); err != nil {
				return err
			}
		default:
			return errTooFewPromises.WithMsg("%s%s", errTooFewPromises.Msg, r.SilentPeersText())
		}
	}
}

func (m *Manager) decideCandidateStep(el *election, r pollResult) epoch.LeadDecision {
	var state epoch.LeadFacts
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) { state = e.LeadFacts(s) })
	state.ProposedEpoch, state.Peers = el.epochKey, r.States
	return epoch.DecideCandidateStep(m.leadFactsWithWitness(state))
}

// collectPromises asks all peers. With ha.failover, voters soon give up on a candidate, so it does not wait for peers
// that miss heartbeats, and only briefly for the others once it has a quorum. Where the peer of a pair has not
// promised, it asks the witness.
func (m *Manager) collectPromises(
	ctx context.Context, req epoch.PromiseRequest, deadline time.Duration, decide func(pollResult) epoch.LeadDecision,
) pollResult {
	ctx, span := m.opts.startStepSpan(ctx, "collect promises", trace.WithAttributes(epochKey.Int64(req.Epoch.Number)))
	defer span.End()
	var alive []string
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) {
		for peer, addr := range m.opts.Peers {
			if e.PeerResponds(s, peer) {
				alive = append(alive, addr)
			}
		}
	})
	forPeers := deadline
	if m.opts.Pair != nil && len(alive) == 0 {
		forPeers = m.elector.HeartbeatInterval() / 2
	}
	asking, cancel := context.WithTimeout(ctx, forPeers)
	defer cancel()
	r := m.peers.askAll(asking, req, func(r pollResult) {
		if !m.opts.AutoFailover {
			return
		}
		enough := decide(r).Action != epoch.LeadWait
		switch {
		case len(without(alive, r.Addresses...)) == 0 && (enough || req.IsElection):
			cancel()
		case enough:
			time.AfterFunc(m.elector.HeartbeatInterval(), cancel)
		}
	})
	if m.opts.Pair != nil && decide(r).Action == epoch.LeadWait {
		m.askWitnessToElect(ctx, req.Epoch, deadline)
	}
	span.SetAttributes(attribute.StringSlice("tandem.peers.responded", r.Addresses),
		attribute.StringSlice("tandem.peers.silent", without(m.opts.Peers, r.Addresses...)))
	return r
}

// copyBestLog makes this log equal to the log of a peer that has promised. It gives up when the log stands still for as
// long as the peers wait for the copy.
func (m *Manager) copyBestLog(ctx context.Context, addr string, source epoch.PeerState) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel(nil)
	wg.Go(func() {
		for end := m.log.End(); backoff.Sleep(ctx, m.opts.FailoverTimeout); end = m.log.End() {
			if m.log.End() == end {
				cancel(ErrSilent.With("upstream", addr).With("after", m.opts.FailoverTimeout))
			}
		}
	})
	err := m.runFollowSession(ctx, addr, followPurpose{copiesBestLog: true, copySource: &source})
	m.recordLinkDown(err)
	if errors.Is(err, errCopied) {
		return nil
	}
	return err
}
