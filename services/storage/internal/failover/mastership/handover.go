package mastership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

const (
	// handOverWait is how long a master that goes on running waits for a successor. One that stops waits as long for
	// each of several.
	handOverWait = 5 * time.Second
	// handOverPause is how long a master that stops waits before it asks its slaves again.
	handOverPause = 250 * time.Millisecond
	// announceWait is how long a node that stops tries to announce that to a silent peer.
	announceWait = 250 * time.Millisecond
	// coordinatorWait is how long after its start an epoch's handover waits for the coordinator of consumer groups.
	coordinatorWait = 3 * time.Second
)

// ErrNotTakenOver says that this node does not succeed the caller.
var ErrNotTakenOver = errdefs.New(errdefs.FailedPrecondition, "NOT_TAKEN_OVER", "this node does not take over").
	WithRemedy("look at its Status: it has to follow the caller, with ha.failover, and reach a quorum")

// PrepareStop prepares the end of the process: the node is no candidate any more, and a master hands over until ctx
// ends. Without ha.failover it changes nothing.
func (m *Manager) PrepareStop(ctx context.Context) {
	m.updateState(func(s *State) { s.stopping = true })
	if m.opts.AutoFailover {
		m.handOverToStop(ctx)
	}
	if m.opts.Pair != nil {
		m.awaitMasterGoesSolo(ctx)
	}
	if m.opts.AutoFailover {
		m.announceStop(ctx)
	}
}

// handOverToStop asks the slaves again and again, for as long as ctx lasts and one of them may take over. The master
// takes puts meanwhile. If it remains the master, it logs why.
func (m *Manager) handOverToStop(ctx context.Context) {
	var failure error
	successors := m.findSuccessors(ctx)
	if len(successors) > 0 {
		m.awaitGroupCoordinator(ctx)
	}
	for len(successors) > 0 && m.State().isCurrentMaster {
		each := handOverWait
		if len(successors) == 1 { // No other slave waits for its turn.
			each = time.Hour
		}
		if _, failure = m.askSuccessors(ctx, successors, each, epoch.CauseMasterStopped); failure == nil {
			return
		}
		if !backoff.Sleep(ctx, handOverPause) {
			break
		}
		successors = m.findSuccessors(ctx)
	}
	switch r, _ := m.Readiness(); {
	case !m.State().isCurrentMaster:
	case len(successors) > 0:
		m.slog.Warn("stops without a successor", "error", failure,
			"remedy", "look at the slaves' logs; if they were only slow, raise shutdownTimeout")
	default: // This is normal when the whole group stops.
		m.slog.Info("stops without a successor", "reason", cmp.Or(r.NotReadyReason, epoch.ReasonNoTables),
			"remedy", r.NotReadyRemedy)
	}
}

// runConfigSyncHandovers hands over whenever this node is a master whose config sync node stays away, until ctx ends.
func (m *Manager) runConfigSyncHandovers(ctx context.Context) {
	for backoff.Sleep(ctx, min(m.elector.HeartbeatInterval(), time.Second)) {
		var successors []int
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { successors = e.DecideConfigSyncHandover(s) })
		if len(successors) == 0 {
			continue
		}
		m.slog.Warn("hands over, as the config sync node beside this master does not lead")
		m.askSuccessorsOnce(ctx, successors, causeConfigSyncDown)
		m.withElector((*epoch.Elector).OnHandoverAttempt)
	}
}

// handOver returns the address of the slave that has taken over, or "".
func (m *Manager) handOver(ctx context.Context) string {
	successors := m.findSuccessors(ctx)
	if len(successors) > 0 {
		m.awaitGroupCoordinator(ctx)
	}
	return m.askSuccessorsOnce(ctx, successors, causeOperator)
}

// findSuccessors returns the slaves that may take over. In the first moments of an epoch, the slaves may not have
// connected, and their last heartbeats do not show yet that they follow it, so the master asks them again.
func (m *Manager) findSuccessors(ctx context.Context) (successors []int) {
	m.heartbeatUntil(ctx, func(e *epoch.Elector, s epoch.LocalState) bool {
		successors = e.Successors(s)
		young := s.Writable && s.Now.Sub(m.state.writableSince) < 2*e.HeartbeatInterval()
		return len(successors) > 0 || !young
	})
	return successors
}

// heartbeatUntil sends heartbeats in quick succession until settled returns true, for half a second at most.
func (m *Manager) heartbeatUntil(ctx context.Context, settled func(*epoch.Elector, epoch.LocalState) bool) {
	const polls, pause = 20, 25 * time.Millisecond
	for range polls {
		done := true // Without ha.failover there are no heartbeats.
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { done = settled(e, s) })
		if done {
			return
		}
		m.heartbeatNow()
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// awaitGroupCoordinator delays the planned end of a young epoch, while puts go on. After an epoch without a
// coordinator, the next one has to assume a crash and lost messages, so consumers would go back and wait for their
// locks. Half of the caller's time is left for the handover.
func (m *Manager) awaitGroupCoordinator(ctx context.Context) {
	st := m.State()
	wait := coordinatorWait - time.Since(st.writableSince)
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	if m.opts.AwaitCoordinator == nil || !st.Writable || wait <= 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	m.opts.AwaitCoordinator(ctx, st.Lineage.Epochs.Last().Epoch)
}

// askSuccessorsOnce returns the address of the slave that has taken over within handOverWait, or "".
func (m *Manager) askSuccessorsOnce(ctx context.Context, successors []int, cause string) string {
	if len(successors) == 0 || !m.State().isCurrentMaster {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, handOverWait)
	defer cancel()
	addr, err := m.askSuccessors(ctx, successors, handOverWait, cause)
	if err != nil {
		m.slog.Warn("not handed over", "error", err)
	}
	return addr
}

// askSuccessors asks one slave after the other to take over, and gives each that much time. It returns the address of
// the one that did, or else the errors of all.
func (m *Manager) askSuccessors(
	ctx context.Context, successors []int, each time.Duration, cause string,
) (string, error) {
	ctx, span := tracing.StartEvent(ctx, m.opts.Tracer, "hand over", trace.WithAttributes(m.opts.nodeAttribute()))
	defer span.End()
	begun, req := time.Now(), m.drainRequest()
	req.Cause = cause
	var failures []error
	for _, peer := range successors {
		addr := m.opts.Peers[peer]
		call, cancel := context.WithTimeout(ctx, each)
		number, err := m.peers.TakeOver(call, addr, req)
		cancel()
		if err == nil {
			m.slog.Info("handed over", "to", addr, "epoch", number, "took", time.Since(begun))
			return addr, nil
		}
		failures = append(failures, fmt.Errorf("%s: %w", addr, err))
		if !m.State().isCurrentMaster || ctx.Err() != nil {
			break
		}
	}
	tracing.Fail(span, ErrNotTakenOver.Reason, "no slave has taken over")
	return "", errors.Join(failures...)
}

// OnTakeOver makes this slave master in place of the caller, and returns the number of the new epoch.
func (m *Manager) OnTakeOver(ctx context.Context, r epoch.DrainRequest) (int64, error) {
	if err := m.CheckSameGroup(r.Cluster, r.BrokerName); err != nil {
		return 0, err
	}
	// In a rolling restart, a peer that the quorum needs may have returned since the last heartbeat.
	m.heartbeatUntil(ctx, func(e *epoch.Elector, s epoch.LocalState) bool {
		_, ok := e.DecideTakeOver(s, r.Epoch)
		return ok || s.Stopping
	})
	if _, ok := m.decideTakeOver(r.Epoch); !ok {
		return 0, ErrNotTakenOver
	}
	up := m.State().Upstream
	release, err := m.drainAndCatchUp(ctx, up.Address, up.End, m.successorWaitsForFlush())
	if err != nil {
		return 0, err
	}
	defer release()
	call := &takeOverCall{masterEpoch: r.Epoch, cause: r.Cause, caller: trace.SpanContextFromContext(ctx)}
	if err := m.callActor(ctx, call); err != nil {
		return 0, err
	}
	select {
	case err := <-call.election.done:
		return call.election.epochKey.Number, err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

func (m *Manager) decideTakeOver(from epochs.Key) (d epoch.Candidacy, ok bool) {
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) { d, ok = e.DecideTakeOver(s, from) })
	return d, ok
}

func (m *Manager) takeOver(c *takeOverCall) (*election, error) {
	d, ok := m.decideTakeOver(c.masterEpoch)
	if !ok {
		return nil, ErrNotTakenOver
	}
	el := m.becomeCandidate(d, true, c.caller)
	el.handoverCause = c.cause
	return el, nil
}
