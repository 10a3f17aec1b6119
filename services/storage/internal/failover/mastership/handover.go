package mastership

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

const (
	// handOverWait is how long a master waits for a successor before it stops or is demoted without one.
	handOverWait = 5 * time.Second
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
	m.handOver(ctx)
	if m.opts.Pair != nil {
		m.awaitMasterGoesSolo(ctx)
	}
	if m.opts.AutoFailover {
		m.announceStop(ctx)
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
		m.askSuccessors(ctx, successors)
		m.withElector((*epoch.Elector).OnHandoverAttempt)
	}
}

// handOver returns the address of the slave that has taken over, or "".
func (m *Manager) handOver(ctx context.Context) string {
	successors := m.findSuccessors(ctx)
	if len(successors) > 0 {
		m.awaitGroupCoordinator(ctx)
	}
	return m.askSuccessors(ctx, successors)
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

// askSuccessors asks one slave after the other to take over, and returns the address of the one that did, or "".
func (m *Manager) askSuccessors(ctx context.Context, successors []int) string {
	if len(successors) == 0 || !m.State().isCurrentMaster {
		return ""
	}
	ctx, span := tracing.StartEvent(ctx, m.opts.Tracer, "hand over", trace.WithAttributes(m.opts.nodeAttribute()))
	defer span.End()
	ctx, cancel := context.WithTimeout(ctx, handOverWait)
	defer cancel()
	begun := time.Now()
	for _, peer := range successors {
		if !m.State().isCurrentMaster || ctx.Err() != nil {
			break
		}
		addr := m.opts.Peers[peer]
		number, err := m.peers.TakeOver(ctx, addr, m.drainRequest())
		if err == nil {
			m.slog.Info("handed over", "to", addr, "epoch", number, "took", time.Since(begun))
			return addr
		}
		m.slog.Warn("not handed over", "to", addr, "error", err)
	}
	tracing.Fail(span, ErrNotTakenOver.Reason, "no slave has taken over")
	return ""
}

// OnTakeOver makes this slave master in place of the caller, and returns the number of the new epoch.
func (m *Manager) OnTakeOver(ctx context.Context, r epoch.DrainRequest) (int64, error) {
	if err := m.checkSameGroup(r.Cluster, r.BrokerName); err != nil {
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
	release, err := m.drainAndCatchUp(ctx, up.Address, up.End)
	if err != nil {
		return 0, err
	}
	defer release()
	call := &takeOverCall{masterEpoch: r.Epoch, caller: trace.SpanContextFromContext(ctx)}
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

func (m *Manager) takeOver(from epochs.Key, caller trace.SpanContext) (*election, error) {
	d, ok := m.decideTakeOver(from)
	if !ok {
		return nil, ErrNotTakenOver
	}
	return m.becomeCandidate(d, true, caller), nil
}
