package sim

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

// The manual promises that applications do not notice the events of this file, if the cluster is healthy.

const (
	// unnoticedPause is the longest pause of a client in such an event.
	unnoticedPause = 3 * time.Second
	// restartsInTurn limits the machines of a rolling restart, as each takes about a minute.
	restartsInTurn = 3
	// oldRouteLife is for how long producers keep their route to the master if their name server is isolated.
	oldRouteLife = 2 * time.Minute
)

// awaitSettledClients waits until the clients have had the time to get over the last fault.
func (e *episode) awaitSettledClients() {
	unlock := e.now.lock()
	settled := e.now.clientsDisturbed.Add(longestBound)
	unlock()
	time.Sleep(time.Until(settled))
}

// restartInTurn restarts machines as the manual says: each one once the status reports no problem. No send may fail,
// and no client may pause. Without failover, or after another fault, it only stops m.
func (e *episode) restartInTurn(ctx context.Context, m *world.Machine) {
	if !e.Layout.Failover || e.faults > 1 {
		e.terminate(m)
		return
	}
	e.awaitSettledClients()
	began := time.Now()
	for _, i := range e.dice.Perm(len(e.world.Machines))[:restartsInTurn] {
		m := e.world.Machines[i]
		h := e.begin(m.Name+" restarts in its turn", m)
		h.heal = stopInTurn(m)
		time.Sleep(pick(e.dice, []time.Duration{0, 5 * time.Second, 15 * time.Second, time.Minute}))
		if e.heal(h); !e.recover(ctx, nil) {
			return
		}
	}
	time.Sleep(e.clientPause())
	// A master that has handed over joins as a slave and then stops, so sends may wait for two saves of a slow witness.
	// A send can then run out of time. See services/storage/docs/WITNESS.md.
	bound, judgeSends := e.clientPause(), e.history.Disturbances
	if saves := 2 * e.witnessTime(e.world.Groups[0]); saves > unnoticedPause {
		bound, judgeSends = bound+saves, e.history.SlowSends
	}
	for _, s := range apps.Streams() {
		if s.Classic && e.world.LocalRoutes { // the manual says that these clients notice the stop of their proxy
			continue
		}
		e.report(judgeSends(s.Topic, began, bound)...)
		e.report(e.history.Pauses(s.Topic, began, lastMishap(e.world), bound)...)
	}
}

// stopInTurn stops the services of a machine one after the other.
func stopInTurn(m *world.Machine) (start func()) {
	return inTurn(each(m.Services, func(s *world.Service) func() {
		defer s.AwaitEnd()
		return s.Terminate()
	})...)
}

// loseSlave takes a slave away from brokers whose master does not wait for it. No classic send may fail, as the routes
// name the master's node. Anywhere else, or after another fault, it only kills m.
func (e *episode) loseSlave(m *world.Machine) {
	if e.Form != world.Brokers || e.world.LocalRoutes || e.Layout.Nodes == e.Layout.Required+1 || e.faults > 1 {
		e.kill(m)
		return
	}
	e.awaitSettledClients()
	lose, away := pick(e.dice, []func(*world.Machine){e.kill, e.power}), 2*classicMoveTime
	if e.dice.IntN(3) == 0 {
		lose, away = e.isolate, oldRouteLife-unnoticedPause
	}
	g := e.world.Groups[0]
	time.Sleep(time.Until(e.now.viewOf(g).since.Add(classicMoveTime))) // Until then, a route may name the former master.
	began := time.Now()
	lose(pick(e.dice, without(g.Nodes, e.now.viewOf(g).master)))
	time.Sleep(away)
	for _, s := range apps.Streams() {
		if s.Classic {
			e.report(e.history.Disturbances(s.Topic, began, e.clientPause())...)
		}
	}
}
