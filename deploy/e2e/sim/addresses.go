package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// stepPatience is how long the operator waits for the result of a step. The monitor reports a stall before that.
const stepPatience = 2*groupBound + 5*time.Second

// replace loses a slave or a witness for good, and brings its successor in at a new address, as the manual says. The
// manual has these steps only for a healthy pair with a witness, so anywhere else it only kills m.
func (e *episode) replace(ctx context.Context, m *world.Machine) {
	if !e.Layout.Witness || e.faults > 1 {
		e.kill(m)
		return
	}
	g := pick(e.dice, e.world.Groups)
	lost := pick(e.dice, []*world.Machine{e.slaveOf(g), e.slaveOf(g), e.slaveOf(g), g.Witness})
	if g = e.groupOf(lost); g != nil {
		lost = e.slaveOf(g) // the witness may be the master of the other pair
	}
	h := e.begin(lost.Name+" is lost, and is replaced at a new address", lost)
	h.heal = e.powerOff(lost, memfs.OnlySynced)
	e.emptied = &emptied{machine: lost}
	e.now.loseFolder(lost)
	time.Sleep(e.between(electionTime, 4*electionTime))
	e.awaitPuts()
	e.readdress(ctx, lost)
	e.heal(h)
	time.Sleep(calmTime)
	if !slices.ContainsFunc(e.world.Groups, func(g *world.Group) bool { return g.Witness == lost }) {
		// A log of the simulation is copied at once. So a fault stands for the time that a large log takes.
		pick(e.dice, []func(*world.Machine){e.fill, e.fill, e.isolate, e.slow})(lost)
	}
	e.announce(ctx, lost)
}

func (e *episode) slaveOf(g *world.Group) *world.Machine {
	return g.Nodes[1-slices.Index(g.Nodes, e.now.viewOf(g).master)]
}

// readdress replaces a machine, and gives the operator and the monitor a client that knows its new address.
func (e *episode) readdress(ctx context.Context, m *world.Machine) {
	e.reconnect(ctx, func() { e.destroy(m, time.Time{}, m.Replace) })
	e.layPaths()
	e.logf("run", "%s is %s", m.Name, m.Host.Addr)
}

// reconnect pauses the operator and the monitor during a change of the cluster, and then gives them a new client.
func (e *episode) reconnect(ctx context.Context, change func()) {
	e.operating.stop()
	defer e.operating.start()
	e.watching.stop()
	defer e.watching.start()
	change()
	old := e.cluster
	cluster, err := e.openCluster(ctx)
	if err == nil {
		e.cluster, err = cluster, old.Close()
	}
	if err != nil {
		e.reportf(judge.CallFails, "connect to the changed cluster: %v", err)
	}
}

// announce restarts, one at a time, the machines whose configuration names the one that is new.
func (e *episode) announce(ctx context.Context, successor *world.Machine) {
	own := e.groupOf(successor)
	if own != nil {
		e.restart(e.now.viewOf(own).master)
	}
	for _, g := range e.world.Groups {
		if g == own {
			continue
		}
		slave, master := e.slaveOf(g), e.now.viewOf(g).master
		e.restart(slave)
		if g.Witness == successor {
			if err := e.turnToNewWitness(ctx, g, master); err != nil {
				e.reportf(judge.CallFails, "move the witness of %s: %v", g.Name, err)
			}
		}
		e.restart(master)
	}
	for _, m := range e.world.Machines {
		// Separate proxies list the nodes. A separate witness lists them only as the source of its accounts.
		if own != nil && e.groupOf(m) == nil && (e.world.Rights || slices.Contains(e.world.Proxies, m)) {
			e.restart(m)
		}
	}
}

func (e *episode) restart(m *world.Machine) {
	e.heal(e.stopAll(m.Name+" restarts with a new configuration", m))
	time.Sleep(calmTime)
	e.awaitPuts()
}

// awaitPuts waits until each group has taken a further put, or has had the time for it.
func (e *episode) awaitPuts() {
	began := time.Now()
	stalls := func(g *world.Group) bool { return !e.now.viewOf(g).lastPut.After(began) }
	for slices.ContainsFunc(e.world.Groups, stalls) && time.Since(began) < stepPatience {
		time.Sleep(lookInterval)
	}
}

// turnToNewWitness is `tandemctl demote`. It waits until the status of the new master shows both nodes as complete.
func (e *episode) turnToNewWitness(ctx context.Context, g *world.Group, master *world.Machine) error {
	node, err := e.adminOf(master)
	if err != nil {
		return err
	}
	demoted, err := node.Demote(ctx)
	e.logFault("DEMOTE", "%s: %v; the error: %v", master.Name, demoted, err)
	for began := time.Now(); err == nil && time.Since(began) < stepPatience; time.Sleep(lookInterval) {
		b := e.cluster.Status(ctx).Brokers[slices.Index(e.world.Groups, g)]
		if b.Master != node.Address() && len(b.Witness.GetNodes()) == len(g.Nodes) {
			return nil
		}
	}
	return errors.Join(err, errors.New("no new master has both nodes in the record of the new witness"))
}
