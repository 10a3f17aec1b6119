package mastership

import (
	"context"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// reasonHeld is shown while a master hands over.
const reasonHeld = "HANDING_OVER"

// burstWait bounds the time for which a burst delays a planned change. Puts are taken meanwhile.
const burstWait = 2 * time.Second

var (
	// ErrNotDrained says that this node holds no puts back for the caller.
	ErrNotDrained = errdefs.New(errdefs.FailedPrecondition, "NOT_DRAINED", "this node does not hand over to the caller")
	// ErrHeldTooLong ends a Drain whose caller did not make use of it.
	ErrHeldTooLong = errdefs.New(errdefs.DeadlineExceeded, "HELD_TOO_LONG",
		"sends were held back too long and are taken again")
)

// putHold keeps puts out of a writable master. The epoch goes on: links, acks and Readable stay.
type putHold struct {
	released chan struct{} // It is closed when the hold ends.
}

// holdPuts refuses new puts, and waits for running appends. It returns nil if a demoted node takes no puts anyway.
func (m *Manager) holdPuts(r *epoch.DrainRequest) (*putHold, error) {
	remedy := "this node is being demoted: promote another one"
	switch {
	case r != nil:
		if reason, remedy := epoch.DrainRefusal(m.lineage, m.writable, *r); reason != "" {
			return nil, ErrNotDrained.With("reason", reason).WithRemedy("%s", remedy)
		}
		if absent := m.State().UnreachableSlaveRemedies[r.NodeID]; absent != "" {
			return nil, ErrNotDrained.With("reason", epoch.ReasonNotAtAddress).WithRemedy("%s", absent)
		}
		remedy = fmt.Sprintf("send again in a moment: node %d takes over", r.NodeID)
	case !m.writable:
		return nil, nil
	}
	if m.putHold != nil {
		return nil, ErrNotDrained.With("reason", reasonHeld).WithRemedy("another change of the master is under way: look at Status, then try again")
	}
	m.appendGate.Lock()
	defer m.appendGate.Unlock()
	m.putHold = &putHold{released: make(chan struct{})}
	m.updateState(func(s *State) { s.Writable, s.Reason, s.Remedy = false, reasonHeld, remedy })
	return m.putHold, nil
}

// endPutHold takes puts again, unless the epoch has ended.
func (m *Manager) endPutHold(h *putHold) {
	if m.putHold == h {
		m.setWritable(true, "", "")
		m.slog.Info("takes puts again")
	}
}

// awaitEndOfBurst lets the puts that wait for room into the log before a planned change. The change would send them
// back to their proxies, and their time is not enough for a second wait.
func (m *Manager) awaitEndOfBurst(ctx context.Context) {
	if m.opts.AwaitWaitingPuts == nil {
		return
	}
	wait := burstWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	m.opts.AwaitWaitingPuts(ctx)
}

// awaitPendingPuts waits briefly until the slaves have confirmed all puts, and returns the end of the log.
func (m *Manager) awaitPendingPuts(ctx context.Context) int64 {
	end := m.log.End()
	if k := m.opts.RequiredSlaves; m.opts.MasterRole == epoch.RoleSyncMaster && k > 0 && m.acks.InSync() >= k {
		// Puts that still wait then end with the epoch.
		_ = m.acks.Acked(k).WaitUntil(ctx, end, time.Now().Add(drainWait))
	}
	return end
}

// OnDrain holds puts back for a node that is about to be promoted: send gets the end of the log when the waiting puts
// have ended. It returns when ctx ends, which lets puts in again, or when the epoch has ended.
func (m *Manager) OnDrain(ctx context.Context, r epoch.DrainRequest, send func(end int64) error) error {
	if err := m.CheckSameGroup(r.Cluster, r.BrokerName); err != nil {
		return err
	}
	if !m.State().stopping { // PrepareStop has waited for as long as its deadline allows.
		m.awaitGroupCoordinator(ctx)
	}
	m.awaitEndOfBurst(ctx)
	call := &holdPutsCall{request: &r}
	if err := m.callActor(ctx, call); err != nil {
		return err
	}
	defer m.callActorNoCancel(ctx, holdEnded{call.hold})
	m.slog.Info("holds puts back", "for_node", r.NodeID)
	if err := send(m.awaitPendingPuts(ctx)); err != nil {
		return err
	}
	most := m.sites.maxPutHoldTime(r.NodeID)
	late := time.NewTimer(most)
	defer late.Stop()
	select {
	case <-call.hold.released:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-late.C:
		return ErrHeldTooLong.With("after", most)
	}
}
