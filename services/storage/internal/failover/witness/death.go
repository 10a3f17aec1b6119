package witness

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/failover/clonecheck"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// probeInterval is how often probeIfDue asks a node, and how long it waits for the answer.
const probeInterval = 10 * time.Second

// probeIfDue asks again at the address of a node that has not answered there, as when its name did not resolve yet.
// The probe for a death needs the IP address. The node's call does not wait, since a lookup and a new connection to a
// distant node can take longer than that call has.
func (k *Service) probeIfDue(ctx context.Context, p *servedPair, r epoch.WitnessRequest) {
	if r.ProcessID == 0 || p.cloneChecker.CheckWithoutProbe(callerOf(r)) == clonecheck.Listed {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	last := &p.slaveProbe
	if r.IsServingMaster {
		last = &p.masterProbe
	}
	if k.closed || time.Since(last.began) < probeInterval {
		return
	}
	ctx, cancel := context.WithTimeout(tracing.Untraced(context.WithoutCancel(ctx)), probeInterval)
	*last = backgroundProbe{time.Now(), cancel}
	k.probes.Go(func() {
		defer cancel()
		asked := p.cloneChecker.NextProbeSeq()
		state, err := k.identifyNodeAt(ctx, r.BrokerName, r.Address)
		p.cloneChecker.ObserveProbe(r.Address, asked, state, err)
	})
}

// backgroundProbe is the last probe that probeIfDue has begun. The zero value stands for none.
type backgroundProbe struct {
	began  time.Time
	cancel context.CancelFunc
}

// Close ends the probes that have outlived their calls.
func (k *Service) Close() {
	defer k.probes.Wait()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.closed = true
	for _, p := range k.pairs {
		for _, probe := range []backgroundProbe{p.masterProbe, p.slaveProbe} {
			if probe.cancel != nil {
				probe.cancel()
			}
		}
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
