package witness

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/failover/clonecheck"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// masterProbeInterval is the pause between two calls of probeMasterIfDue.
const masterProbeInterval = 10 * time.Second

// probeMasterIfDue asks again at the address of a master that did not answer there at its first call, as when the
// name of a new container did not resolve yet. A later probe needs the IP address.
func (k *Service) probeMasterIfDue(ctx context.Context, p *servedPair, r epoch.WitnessRequest) {
	if !r.IsServingMaster || r.Action != epoch.WitnessRead || r.ProcessID == 0 ||
		p.cloneChecker.CheckWithoutProbe(callerOf(r)) == clonecheck.Listed {
		return
	}
	k.mu.Lock()
	due := time.Since(p.masterProbedAt) >= masterProbeInterval
	if due {
		p.masterProbedAt = time.Now()
	}
	k.mu.Unlock()
	if due {
		ctx, cancel := context.WithTimeout(tracing.Untraced(ctx),
			epoch.ElectorConfig{Timeout: r.Timeout}.HeartbeatInterval())
		defer cancel()
		_, _ = k.identifyNodeAt(ctx, r.BrokerName, r.Address) // Without an answer, a crash of this master counts as a silence.
	}
}

// confirmMasterDeath checks a caller's report that its master is dead. It returns when the probe began that has
// confirmed this, or the zero time. The pair is not locked during the probe, so that a living master can call.
func (k *Service) confirmMasterDeath(ctx context.Context, p *servedPair, r epoch.WitnessRequest) time.Time {
	if !r.MasterDead || p.lock.Acquire(ctx) != nil {
		return time.Time{}
	}
	looked, address := time.Now(), ""
	if p.decider != nil {
		address = p.decider.AddressToProbe(looked, r)
	}
	p.lock.Release()
	if address == "" || !k.opts.IsNodeGone(ctx, address, epoch.ElectorConfig{Timeout: r.Timeout}.HeartbeatInterval()) {
		return time.Time{}
	}
	return looked
}
