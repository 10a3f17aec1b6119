package mastership

import (
	"context"

	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// DemoteResult is the result of Demote.
type DemoteResult struct {
	End          int64 // the end offset of the log
	AlreadySlave bool
	Successor    string // address of the node that has taken over, if one has
}

// Demote durably makes a master a slave: it refuses new puts, waits briefly for pending ones, and ends the links. It
// also cancels an unfinished promotion. With ha.failover a slave takes over if one can.
func (m *Manager) Demote(ctx context.Context) (DemoteResult, error) {
	if successor := m.handOver(ctx); successor != "" && !m.State().isCurrentMaster {
		return DemoteResult{End: m.log.End(), Successor: successor}, nil
	}
	m.awaitGroupCoordinator(ctx)
	held := &holdPutsCall{}
	if err := m.callActor(ctx, held); err != nil {
		return DemoteResult{}, err
	}
	if held.hold != nil {
		defer m.callActorNoCancel(ctx, holdEnded{held.hold})
		m.awaitPendingPuts(ctx)
	}
	call := &demoteCall{}
	err := m.callActor(ctx, call)
	return call.result, err
}

func (m *Manager) demote() (DemoteResult, error) {
	out := DemoteResult{End: m.log.End(), AlreadySlave: !m.lineage.Role.IsMaster()}
	if out.AlreadySlave {
		return out, nil
	}
	if err := m.stepDown(epoch.AfterStepDown(m.lineage), ErrDemoted); err != nil {
		return out, err
	}
	m.withElector((*epoch.Elector).OnDemoted)
	m.stopTask(ErrDemoted)
	return out, nil
}
