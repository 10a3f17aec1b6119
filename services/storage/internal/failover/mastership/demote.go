package mastership

import (
	"context"

	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// Demoted is what came of a Demote.
type Demoted struct {
	End          int64 // of the log, bytes
	AlreadySlave bool
	Successor    string // address of the node that has taken over, if one has
}

// Demote makes a master a slave, durably: puts are refused, those that wait are given a moment, links end. It also
// gives a promotion up that has not ended in an epoch. With ha.failover a slave takes over if one can.
func (m *Manager) Demote(ctx context.Context) (Demoted, error) {
	if successor := m.handOver(ctx); successor != "" && !m.State().leads {
		return Demoted{End: m.log.End(), Successor: successor}, nil
	}
	m.awaitCoordinator(ctx)
	held := &holdCall{}
	if err := m.send(ctx, held); err != nil {
		return Demoted{}, err
	}
	if held.hold != nil {
		defer m.notify(ctx, holdEnded{held.hold})
		m.quiet(ctx)
	}
	call := &demoteCall{}
	err := m.send(ctx, call)
	return call.result, err
}

func (m *Manager) demote() (Demoted, error) {
	out := Demoted{End: m.log.End(), AlreadySlave: !m.lin.Role.Master()}
	if out.AlreadySlave {
		return out, nil
	}
	if err := m.stepDown(epoch.SteppedDown(m.lin), ErrDemoted); err != nil {
		return out, err
	}
	m.consult((*epoch.Elector).Demoted)
	m.stopTask(ErrDemoted)
	return out, nil
}
