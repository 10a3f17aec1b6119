package sim

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

// The manual names how soon a settled group gets over the faults of this file.

const (
	// crashBound holds after the end of a process, and silenceBound after a machine has fallen silent.
	crashBound, silenceBound = 1500 * time.Millisecond, 6 * time.Second
	// syncsPerRecord is how often a witness syncs to save a record. WITNESS.md says that a failover waits for that.
	syncsPerRecord = 3
	// A candidate waits electionRound for that save, and pauses up to as long before it asks again; see ELECTION.md.
	electionRound = 1500 * time.Millisecond
	putPause      = 20 * time.Millisecond
)

// settledGroup returns a group that is ready for a failover, with a node whose loss stops its puts: the master, or now
// and then the slave of a pair. It returns nil without failover, and after another fault.
func (e *episode) settledGroup() (*world.Group, *world.Machine) {
	if !e.Layout.Failover || e.faults > 1 {
		return nil, nil
	}
	time.Sleep(noticeTime)
	m := e.now.viewOf(pick(e.dice, e.world.Groups)).master
	g := e.now.readyWithout(m)
	if g != nil && e.Layout.Witness && e.dice.IntN(3) == 0 {
		m = without(g.Nodes, m)[0]
	}
	return g, m
}

// crashSettled kills a node of a settled group, or only its storage. Separate proxies may fail no send for that.
func (e *episode) crashSettled(ctx context.Context, other *world.Machine) {
	g, m := e.settledGroup()
	if g == nil {
		e.kill(other)
		return
	}
	if e.Form == world.Services {
		e.awaitSettledClients()
	}
	services, began := m.Services[:1+e.dice.IntN(len(m.Services))], time.Now()
	e.takeDown("kill -9", m, services, func() []func() { return each(services, (*world.Service).Kill) })
	e.demandPut(ctx, g, crashBound)
	if e.Form == world.Services {
		time.Sleep(e.clientPause())
		for _, s := range apps.Streams() {
			e.report(e.history.Disturbances(s.Topic, began, e.clientPause())...)
		}
	}
}

// silenceSettled takes the power or the network from a node of a settled group.
func (e *episode) silenceSettled(ctx context.Context, other *world.Machine) {
	silence := pick(e.dice, []func(*world.Machine){e.power, e.isolate})
	g, m := e.settledGroup()
	if g == nil {
		silence(other)
		return
	}
	silence(m)
	e.demandPut(ctx, g, silenceBound)
}

// feignDeath has a firewall reject the other machines at a living master, and mostly that master at them too. Now and
// then it lasts only for a part of the election.
func (e *episode) feignDeath(*world.Machine) {
	m := e.now.viewOf(pick(e.dice, e.world.Groups)).master
	hosts, text := e.others(m)
	reject, how := m.Host.Reject, " lives, and rejects "
	if e.dice.IntN(4) > 0 {
		reject, how = rejectBothWays(m), " lives, and a firewall rejects its connections with "
	}
	h := e.harmLinks(m.Name+how+text, m, hosts, reject)
	if e.dice.IntN(3) == 0 {
		time.Sleep(e.between(0, 200*time.Millisecond))
		e.heal(h)
	}
}

func rejectBothWays(m *world.Machine) func(*simnet.Host) func() {
	return func(other *simnet.Host) func() { return inTurn(m.Host.Reject(other), other.Reject(m.Host)) }
}

func (r *run) demandPut(ctx context.Context, g *world.Group, bound time.Duration) {
	took, bound := r.timeToPut(ctx, g), bound+r.witnessTime(g)+r.conditions.changeDelay()
	r.logf("run", "%s has confirmed a put %v after the fault; the bound is %v", g.Name, took, bound)
	if took > bound {
		r.reportf(judge.GroupStalls, "%s has confirmed no put for %v after a single fault, and the bound is %v",
			g.Name, took, bound)
	}
}

// witnessTime returns how long the slow disk of a separate witness delays a failover.
func (r *run) witnessTime(g *world.Group) time.Duration {
	if g.Witness == nil || r.groupOf(g.Witness) != nil {
		return 0
	}
	save := syncsPerRecord * r.world.WitnessSync
	if save > electionRound {
		return max(save, 2*electionRound)
	}
	return save
}

// timeToPut returns how long it takes from now on until a group confirms a put, and at most groupBound.
func (r *run) timeToPut(ctx context.Context, g *world.Group) time.Duration {
	storages, err := r.cluster.Brokers()[slices.Index(r.world.Groups, g)].Storage()
	if err != nil {
		r.reportf(judge.CallFails, "connect to %s: %v", g.Name, err)
		return groupBound
	}
	began, p := time.Now(), storages.Producer(client.ProducerOptions{})
	ctx, cancel := context.WithTimeout(ctx, groupBound)
	defer cancel()
	for {
		result, _ := p.Put(ctx, r.probeMessage(g)) // A failure is no result.
		if result.GetStatus() == client.StatusOK || !backoff.Sleep(ctx, putPause) {
			return time.Since(began)
		}
	}
}

// powerNewMaster ends a master, and takes the power from its successor or from all machines in the first moments of the
// new epoch. The successor has not flushed before that epoch, so its log may fall short of the epoch's start.
func (e *episode) powerNewMaster(ctx context.Context, other *world.Machine) {
	g := pick(e.dice, e.world.Groups)
	old := e.now.viewOf(g).master
	if !e.Layout.Failover || e.faults > 1 {
		e.power(other)
		return
	}
	pick(e.dice, []func(*world.Machine){e.kill, e.terminate, e.isolate})(old)
	successor := e.awaitSuccessor(ctx, without(g.Nodes, old))
	switch time.Sleep(e.between(0, 200*time.Millisecond)); {
	case successor == nil:
	case e.dice.IntN(4) == 0:
		e.blackout(successor)
	default:
		h := e.begin(successor.Name+": loss of power", successor)
		e.now.losePower(successor)
		h.heal = e.powerOff(successor, e.afterPowerLoss())
	}
}

// awaitSuccessor returns the first of the nodes that accepts writes, or nil if none does in time.
func (e *episode) awaitSuccessor(ctx context.Context, nodes []*world.Machine) *world.Machine {
	ctx, cancel := context.WithTimeout(ctx, silenceBound)
	defer cancel()
	for backoff.Sleep(ctx, putPause) {
		for _, m := range nodes {
			if _, status, err := e.statusOf(ctx, m); err == nil && status.GetOpen() {
				return m
			}
		}
	}
	return nil
}
