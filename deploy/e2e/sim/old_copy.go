package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

const (
	oldCopyStep = "old-copy"
	// stampTime is within what the peers of a running node know that it has gone beyond a copy of its disk: a probe's
	// pause, the time until its next stamp, and as long again until they have saved that.
	stampTime = lookInterval + 2*2*time.Second
)

// oldCopy is a copy of the disks of a member of a broker group.
type oldCopy struct {
	machine *world.Machine
	putBack func()
	// taken is the time of the copy, or a little earlier.
	taken time.Time
	// ofRunning says that the machine ran while it was copied, and restarted that it has started since.
	ofRunning, restarted bool
	// elections bounds the epochs that each broker group has begun for the copy.
	elections map[*world.Group]int
}

// startFromOldCopy puts the disks of a member back to an earlier state. Before that, the nodes that a send does not
// need fall behind. They return together with the copy, while the other nodes with the newest messages are still away.
// The group must wait for those, as it loses the messages if it trusts the copy.
func (e *episode) startFromOldCopy(ctx context.Context, g *world.Group) impact {
	c := e.takeCopy(ctx, g)
	ofMaster := c.machine == e.now.viewOf(g).master
	behind, holders := e.divideNodes(g, c.machine)
	cost := e.impactOf(fallsSilent, g.Members()...)
	if len(behind) == 0 && g.Witness == nil { // Nobody can recognise the copy before the other nodes return.
		cost.outdated = cost.at.Sub(c.taken)
	}
	for elected, n := range c.elections {
		cost.elections[elected] += n
	}
	var returning []*harm
	for _, m := range behind {
		returning = append(returning, e.killAll(m))
	}
	e.awaitPuts()
	time.Sleep(noticeTime)
	reverted := e.begin(c.machine.Name+" is put back to its copy", c.machine)
	e.now.loseFolder(c.machine)
	e.destroy(c.machine, time.Time{}, func() {
		if c.ofRunning || e.dice.IntN(2) == 0 {
			reverted.heal = c.machine.PowerOff(memfs.All)
		} else {
			reverted.heal = inTurn(each(c.machine.Services, (*world.Service).Kill)...)
		}
		c.putBack()
	})
	// A witness changes only when the slave is away, so only the master knows that it has gone beyond its copy
	// (services/storage/docs/ELECTION-SAFETY.md#where-the-argument-ends).
	if c.restarted || c.machine != g.Witness {
		for _, m := range holders {
			e.killAll(m)
		}
	}
	if own := e.groupOf(c.machine); own != nil && cost.outdated > 0 {
		e.history.StartOldCopy(own.Name, c.taken)
		if ofMaster {
			e.history.LeadFromOldCopy(own.Name, c.taken)
		}
	}
	for _, h := range append(returning, reverted) {
		e.heal(h)
	}
	time.Sleep(2 * noticeTime)
	e.healAll()
	hasDiverged := func() bool { return e.now.reports("OLD_COPY") }
	switch {
	case e.Layout.Failover:
	case within(noticeTime, hasDiverged):
		// The copy has gone on as the master where nobody could recognise it, and has served consumers by its offsets.
		e.awaitAnswer(ctx, holders[0])
		e.promote(ctx, holders[0], true)
		e.history.Risk(g.Name, c.taken.Add(-flushTime))
		cost.elections[g] += 2
	case ofMaster && e.now.reports("NO_OPEN_MASTER"): // The copy has stepped down, as the other node has more.
		e.promote(ctx, holders[0], false)
	}
	return cost.untilNow()
}

// awaitAnswer waits until the operator reaches a node that has just started.
func (e *episode) awaitAnswer(ctx context.Context, m *world.Machine) {
	within(noticeTime, func() bool {
		node, err := e.adminOf(m)
		if err == nil {
			_, err = node.Status(ctx)
		}
		return err == nil
	})
}

// takeCopy copies the master, a slave or the witness, and returns when the cluster is healthy. It spares an
// asynchronous master, which may have the only copy of a message.
func (e *episode) takeCopy(ctx context.Context, g *world.Group) oldCopy {
	master := e.now.viewOf(g).master
	candidates := []*world.Machine{pick(e.dice, without(g.Nodes, master))}
	if e.Layout.Required > 0 {
		candidates = append(candidates, master)
	}
	if g.Witness != nil {
		candidates = append(candidates, g.Witness)
	}
	m := pick(e.dice, candidates)
	c := oldCopy{machine: m, taken: time.Now(), ofRunning: e.dice.IntN(2) == 0}
	c.restarted = !c.ofRunning || e.dice.IntN(2) == 0
	role := []string{"slave", "master", "witness"}[slices.Index(candidates, m)]
	kind := fmt.Sprint(map[bool]string{true: "running ", false: "stopped "}[c.ofRunning], role)
	e.countCase("old copies of a "+kind, "copies %s, a %s; it starts again afterwards: %t", m.Name, kind, c.restarted)
	if c.ofRunning {
		c.putBack = m.CopyDisks(pick(e.dice, []memfs.Keep{memfs.All, e.afterPowerLoss()}))
		time.Sleep(e.between(stampTime, noticeTime))
	}
	if !c.restarted {
		return c
	}
	restart := e.impactOf(stops, m)
	stopped := e.begin(m.Name+": SIGTERM", m)
	if stopped.heal = stopInTurn(m); !c.ofRunning {
		c.putBack = m.CopyDisks(memfs.All)
	}
	e.heal(stopped)
	e.recover(ctx, nil)
	e.allow(oldCopyStep, restart.untilNow())
	if c.elections = restart.elections; m == master && e.now.viewOf(g).master != m {
		c.elections[g]++
		if err := e.handOver(ctx, m); err != nil {
			e.reportf(judge.CallFails, "give %s the master's role back: %v", m.Name, err)
		}
		time.Sleep(calmTime)
		e.recover(ctx, nil)
	}
	return c
}

// divideNodes returns the nodes without which a group confirms sends, and its other nodes. Neither has the copied
// machine. A pair can do without its slave only to outdate the record of its witness.
func (e *episode) divideNodes(g *world.Group, copied *world.Machine) (behind, holders []*world.Machine) {
	master := e.now.viewOf(g).master
	slaves, needed := without(g.Nodes, master, copied), e.Layout.Required
	if copied != master && needed > 0 {
		needed--
	}
	return slaves[needed:], without(append(slices.Clone(slaves[:needed]), master), copied)
}
