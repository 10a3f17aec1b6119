package sim

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

const (
	// switchBound is for how long a planned switch may leave the group without a master that takes sends.
	switchBound = 5 * time.Second
	// switchProbePause is the pause between the puts that measure this.
	switchProbePause = 100 * time.Millisecond
)

// changeSite is a command of `tandemctl standby`, which the manual says to repeat if it fails.
func (r *run) changeSite(ctx context.Context, m *world.Machine, action storagev1.SiteAction) error {
	return repeatCommand(ctx, func(ctx context.Context) error {
		node, err := r.adminOf(m)
		if err != nil {
			return err
		}
		changed, err := node.ChangeSite(ctx, action, false)
		r.logFault("SITE", "%v at %s: %v; the error: %v", action, m.Name, changed, err)
		return err
	})
}

// switchTo moves the master to a replica of the other site, and judges the longest time between two confirmed puts.
func (e *episode) switchTo(ctx context.Context, m *world.Machine) error {
	storages, err := e.cluster.Brokers()[0].Storage()
	if err != nil {
		return err
	}
	var longest time.Duration
	last, producer := time.Now(), storages.Producer(client.ProducerOptions{})
	probing := startTask(ctx, func(ctx context.Context) {
		for backoff.Sleep(ctx, switchProbePause) {
			result, _ := producer.Put(ctx, &client.Message{Topic: probeTopic, Body: []byte(probeTopic)})
			if longest = max(longest, time.Since(last)); result.GetStatus() == client.StatusOK {
				last = time.Now()
			}
		}
	})
	err = e.changeSite(ctx, m, storagev1.SiteAction_SITE_ACTION_SWITCH)
	bound := switchBound + e.conditions.switchDelay()
	time.Sleep(bound + lookInterval)
	probing.stop()
	e.countCase("planned switches", "the switch to %s has held puts up for %v", m.Name, longest)
	if longest > bound {
		e.reportf(judge.GroupStalls, "the switch to %s has left the group without puts for %v", m.Name, longest)
	}
	return err
}

// switchAndReturn moves the master to the standby and back, once or several times. Nothing may be lost.
func (e *episode) switchAndReturn(ctx context.Context, g *world.Group) error {
	for range 1 + e.dice.IntN(3) {
		for _, m := range []*world.Machine{g.Standby, pick(e.dice, g.Nodes)} {
			if e.dice.IntN(3) == 0 && !e.interruptSwitch(ctx, g, m) {
				return nil
			}
			if err := e.switchTo(ctx, m); err != nil {
				return err
			}
			if m == g.Standby && e.dice.IntN(4) == 0 {
				e.maintainMainSite(g)
			}
			e.awaitService(longestBound)
		}
		if e.world.Redirected() {
			e.leaveStandby(g)
		}
	}
	return nil
}

// interruptSwitch kills one end of a switch or cuts the link, at one of the moments at which an end saves something.
// If the switch has ended by then, that is an ordinary fault. It reports whether the cluster has recovered.
func (e *episode) interruptSwitch(ctx context.Context, g *world.Group, target *world.Machine) bool {
	e.history.Count("interrupted switches")
	ends := []*world.Machine{target, e.now.viewOf(g).master}
	victim, watched, cuts := pick(e.dice, ends), pick(e.dice, ends), e.dice.IntN(2) == 0
	var switched atomic.Bool
	switching := startTask(ctx, func(ctx context.Context) {
		if e.changeSite(ctx, target, storagev1.SiteAction_SITE_ACTION_SWITCH) == nil {
			defer e.now.lock()()
			e.now.views[g].master = target // The fault may come before the monitor's next look.
			switched.Store(true)
		}
	})
	var h *harm
	watched.Services[0].BeforeChange(1+e.dice.IntN(2*crashWithin), crashPatience, func() {
		switch text := "a switch to " + target.Name + " is interrupted: "; {
		case !switched.Load() && cuts:
			h = e.begin(text+"the link is cut", e.world.Machines...)
			h.heal = e.cutSiteLinks(g)
		case !switched.Load():
			h = e.begin(text+victim.Name+" is killed", e.world.Machines...)
			h.heal = inTurn(each(victim.Services, (*world.Service).Kill)...)
		case !cuts:
			h = e.killAll(victim)
		case target == g.Standby:
			h = e.cutSites(g, e.world.MainSite()...)
		default:
			h = e.cutSites(g, g.Standby)
		}
	})
	time.Sleep(e.between(time.Second, 2*noticeTime))
	switching.stop()
	e.heal(h)
	return e.recover(ctx, nil)
}

// maintainMainSite stops the main site for a while, as the standby serves.
func (e *episode) maintainMainSite(g *world.Group) {
	e.redirect(g, true)
	stopped := e.stopAll("the main site is stopped", e.world.MainSite()...)
	time.Sleep(noticeTime)
	e.awaitService(longestBound)
	e.heal(stopped)
	time.Sleep(noticeTime)
}

// runDrill promotes the standby in a drill, with all links intact. No live send may fail, and nothing that is done in
// the drill may reach the live group or its archive.
func (e *episode) runDrill(ctx context.Context, g *world.Group) error {
	if err := e.prepareMarks(ctx, g); err != nil {
		return err
	}
	e.awaitSettledClients()
	began, stopped := time.Now(), e.stopAll("the standby restarts for a drill", g.Standby)
	e.reconnect(ctx, func() { e.world.SetDrill(true) })
	e.heal(stopped)
	e.expectProblem("STANDBY_IN_DRILL")
	err := e.promoteInDrill(ctx, g)
	if err == nil {
		err = errors.Join(e.markLoser(ctx, g, g.Standby), e.markWinner(ctx, g, g.Nodes...))
	}
	time.Sleep(e.between(noticeTime, classicMoveTime))
	stopped = e.stopAll("the standby is emptied after its drill", g.Standby)
	g.Standby.Erase()
	e.reconnect(ctx, func() { e.world.SetDrill(false) })
	e.heal(stopped)
	time.Sleep(noticeTime)
	for _, s := range apps.Streams() {
		e.report(e.history.Disturbances(s.Topic, began, e.clientPause())...)
	}
	return err
}

func (e *episode) promoteInDrill(ctx context.Context, g *world.Group) error {
	return e.atSite(ctx, g, []*world.Machine{g.Standby}, func(c *admin.Cluster) error {
		storages, err := c.Brokers()[0].Storage()
		if err != nil {
			return err
		}
		node, err := storages.Admin(g.Standby.Address(world.StoragePort))
		if err == nil {
			_, err = node.Promote(ctx, true)
		}
		e.logFault("PROMOTE", "the standby, in its drill; the error: %v", err)
		return err
	})
}
