package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// step is one fault or planned step of an ordinary day. It has healed its harm when play returns.
type step struct {
	name string
	play func(*episode, context.Context, *world.Group) impact
}

const absenceStep, standbyStep, zoneStep = "stay-away", "standby-off", "zone-loss"

func ordinarySteps() []step {
	type fault func(*episode, *world.Machine) impact
	ofMaster := func(f fault) func(*episode, context.Context, *world.Group) impact {
		return func(e *episode, _ context.Context, g *world.Group) impact { return f(e, e.now.viewOf(g).master) }
	}
	ofOther := func(f fault) func(*episode, context.Context, *world.Group) impact {
		return func(e *episode, _ context.Context, g *world.Group) impact {
			return f(e, pick(e.dice, without(e.world.MainSite(), e.now.viewOf(g).master)))
		}
	}
	return []step{
		{"master-crash", ofMaster((*episode).crashAndReturn)},
		{"master-silence", ofMaster((*episode).silenceAndReturn)},
		{"master-restart", ofMaster((*episode).stopAndReturn)},
		{"crash", ofOther((*episode).crashAndReturn)},
		{"silence", ofOther((*episode).silenceAndReturn)},
		{"restart", ofOther((*episode).stopAndReturn)},
		{"promote", (*episode).promoteSlave},
		{"swap", (*episode).swapAddresses},
		{"applications", (*episode).restartApplications},
		{"blackout", (*episode).blackOutAndReturn},
		{oldCopyStep, (*episode).startFromOldCopy},
		{absenceStep, (*episode).keepGroupAway},
		{queuesStep, (*episode).lowerQueues},
		{filterStep, (*episode).widenFilters},
		{quotaStep, (*episode).exceedQuotas},
		{standbyStep, (*episode).switchStandbyOff},
		{zoneStep, (*episode).loseZone},
	}
}

// chooseSteps returns the named steps that fit a run. Without names it returns all that fit.
func chooseSteps(o Options) (chosen []step, _ error) {
	var known []string
	names, layout := o.Faults, o.Layout
	for _, s := range ordinarySteps() {
		known = append(known, s.name)
		fits := (s.name != standbyStep || layout.Standby) && (s.name != zoneStep || layout.Zones) &&
			(s.name != quotaStep || o.enforcesRights())
		if fits && (len(names) == 0 || slices.Contains(names, s.name)) {
			chosen = append(chosen, s)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("an ordinary day has no step %q; choose from %v", name, known)
		}
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("%s needs the layout standby, and %s a layout such as 5x3", standbyStep, zoneStep)
	}
	return chosen, nil
}

func (r *run) hasStep(name string) bool {
	return slices.ContainsFunc(r.steps, func(s step) bool { return s.name == name })
}

// playOrdinaryDay plays all steps in a random order, again and again. Each named step is played at least once. It
// reports whether the cluster has recovered from each step.
func (r *run) playOrdinaryDay(ctx context.Context) bool {
	end := time.Now().Add(r.Duration)
	r.awaitClients(time.Until(r.allow("the start", impact{at: time.Now(), membersChange: true})))
	for n := 0; n < max(min(len(r.Faults), len(r.steps)), 1) || time.Now().Before(end); n++ {
		if n%len(r.steps) == 0 {
			r.dice.Shuffle(len(r.steps), func(a, b int) { r.steps[a], r.steps[b] = r.steps[b], r.steps[a] })
		}
		if !r.newEpisode(n+1).playStep(ctx, r.steps[n%len(r.steps)]) {
			return false
		}
	}
	return true
}

// awaitClients leaves the clients their time. A brief day goes on sooner, so it misses a client that recovers too late.
func (r *run) awaitClients(needed time.Duration) {
	const briefWait = 6 * time.Second
	if r.Brief {
		needed = min(needed, briefWait)
	}
	time.Sleep(needed)
}

// playStep returns when the cluster is healthy and all that the step allows has ended, or reports false.
func (e *episode) playStep(ctx context.Context, s step) bool {
	epochs := map[*world.Group]int{}
	for _, g := range e.world.Groups {
		epochs[g] = e.countEpochs(ctx, g)
		unlock := e.now.lock()
		e.now.views[g].longestPause = 0
		unlock()
	}
	time.Sleep(e.between(0, noticeTime))
	e.countCase("steps: "+s.name, "the step %s begins", s.name)
	cost := s.play(e, ctx, pick(e.dice, e.world.Groups))
	over := e.allow(s.name, cost)
	if !e.recover(ctx, nil) {
		return false
	}
	e.awaitClients(max(time.Until(over), classicMoveTime)) // Each client has then read its route again.
	e.settle()
	for _, g := range e.world.Groups {
		begun, pause := e.countEpochs(ctx, g)-epochs[g], e.now.viewOf(g).longestPause
		e.logFault("run", "%s has begun %d epochs, and has paused for %v", g.Name, begun, pause.Round(time.Millisecond))
		e.report(judge.CheckElections(g.Name, s.name, begun, cost.elections[g])...)
		bound := max(cost.pauses[g], plannedPause) + cost.queued
		if cost.pauses[g] > 0 || cost.elections[g] > 0 {
			bound += e.conditions.changeDelay()
		}
		if pause > bound {
			e.reportf(judge.GroupStalls, "%s has confirmed no put for %v in the step %q, and the bound is %v",
				g.Name, pause, s.name, bound)
		}
	}
	return true
}

// allow gives the judge the allowances of a step, and returns when the last one ends.
func (r *run) allow(step string, cost impact) (over time.Time) {
	for _, s := range apps.Streams() {
		a := cost.allowance(step, s)
		a.Truncated = r.truncated
		r.history.Allow(a)
		over = latest(over, a.At.Add(max(a.Sends, a.Waits)))
	}
	return over
}

func (r *run) countEpochs(ctx context.Context, g *world.Group) int {
	_, status, err := r.statusOf(ctx, r.now.viewOf(g).master)
	if err != nil {
		r.reportf(judge.CallFails, "ask the master of %s for its epochs: %v", g.Name, err)
	}
	return len(status.GetEpochs())
}

// comeBack heals the step's harm after a supervisor's pause, a reboot or a repair, and completes the impact.
func (e *episode) comeBack(cost impact) impact {
	time.Sleep(pick(e.dice, []time.Duration{time.Second, 15 * time.Second, 50 * time.Second}))
	e.healAll()
	return cost.untilNow()
}

func (e *episode) crashAndReturn(m *world.Machine) impact {
	cost, services := e.impactOf(crashes, m), m.Services[:1+e.dice.IntN(len(m.Services))]
	e.begin(namesOf(services)+": kill -9", m).heal = inTurn(each(services, (*world.Service).Kill)...)
	return e.comeBack(cost)
}

// silenceAndReturn takes the network or the power from a machine. With ASYNC_FLUSH and without failover a master keeps
// its power, as it could lose messages that consumers have read.
func (e *episode) silenceAndReturn(m *world.Machine) impact {
	cost := e.impactOf(fallsSilent, m)
	if e.dice.IntN(2) == 0 && (e.Layout.Failover || !cost.master || !e.world.AsyncFlush) {
		e.begin(m.Name+": loss of power", m).heal = e.powerOff(m, e.afterPowerLoss())
		return e.comeBack(cost)
	}
	hosts := []*simnet.Host{e.clients}
	for _, other := range without(e.world.Machines, m) {
		hosts = append(hosts, other.Host)
	}
	e.harmLinks(m.Name+" has no network", m, hosts, cutBothWays(m))
	return e.comeBack(cost)
}

// blackOutAndReturn takes the power from all machines at once. With ASYNC_FLUSH, which bears no such loss, their disks
// keep what was not flushed.
func (e *episode) blackOutAndReturn(context.Context, *world.Group) impact {
	cost := e.impactOf(fallsSilent, e.world.Machines...)
	h := e.begin("all machines: loss of power", e.world.Machines...)
	h.heal = inTurn(each(e.world.Machines, func(m *world.Machine) func() {
		if e.world.AsyncFlush {
			e.truncated = time.Now() // The nodes cannot know that their disks have kept everything.
			return m.PowerOff(memfs.All)
		}
		return e.powerOff(m, e.afterPowerLoss())
	})...)
	return e.comeBack(cost)
}

// loseZone takes the power from all machines in the zone of a group's master. They stay away until each client has had
// to do without them.
func (e *episode) loseZone(ctx context.Context, g *world.Group) impact {
	zone := slices.Index(g.Nodes, e.now.viewOf(g).master)
	machines := e.world.Zone(zone)
	cost := e.impactOf(fallsSilent, machines...)
	h := e.begin(fmt.Sprintf("zone %d, with %d masters: loss of power", zone, len(cost.elections)), machines...)
	var boots []func()
	for _, m := range machines {
		boots = append(boots, e.powerOff(m, e.afterPowerLoss()))
	}
	h.heal = inTurn(boots...)
	var puts sync.WaitGroup
	for _, g := range e.world.Groups {
		puts.Go(func() { e.demandPut(ctx, g, max(cost.pauses[g], plannedPause)) })
	}
	puts.Wait()
	e.awaitClients(longestBound)
	e.heal(h)
	return cost
}

func (e *episode) stopAndReturn(m *world.Machine) impact {
	cost := e.impactOf(stops, m)
	e.begin(m.Name+": SIGTERM", m).heal = stopInTurn(m)
	return e.comeBack(cost)
}

func (e *episode) promoteSlave(ctx context.Context, g *world.Group) impact {
	cost := impact{at: time.Now(), elections: map[*world.Group]int{g: 1}}
	if err := e.handOver(ctx, pick(e.dice, without(g.Nodes, e.now.viewOf(g).master))); err != nil {
		e.reportf(judge.CallFails, "promote a slave of %s: %v", g.Name, err)
	}
	return cost
}

// swapAddresses restarts two members, and gives each the other's address, as may happen to containers. Their names stay
// outdated for a while. The master is one of the two only if there is no other choice.
func (e *episode) swapAddresses(_ context.Context, g *world.Group) impact {
	candidates := without(g.Members(), e.now.viewOf(g).master)
	if len(candidates) < 2 {
		candidates = g.Nodes
	}
	a := pick(e.dice, candidates)
	b := pick(e.dice, without(candidates, a))
	cost := e.impactOf(stops, a, b)
	cost.misnamed, cost.outnumbered = !e.Layout.Failover, e.Layout.Failover && !cost.master && len(cost.down) > 0
	h := e.stopAll(a.Name+" and "+b.Name+" swap their addresses behind outdated names", a, b)
	start, ofA, ofB := h.heal, a.Host, b.Host
	h.heal = inTurn(a.MoveTo(ofB), b.MoveTo(ofA))
	e.layPaths()
	start()
	time.Sleep(e.between(5*time.Second, 30*time.Second))
	e.heal(h)
	return cost.untilNow()
}

// restartApplications returns when the locks and leases of the old members have expired.
func (e *episode) restartApplications(context.Context, *world.Group) impact {
	cost := impact{at: time.Now(), membersChange: true}
	e.logFault("FAULT", "the consumers restart")
	e.apps.Restart()
	time.Sleep(longestBound - classicMoveTime)
	return cost
}

// keepGroupAway stops all members of one consumer group until several files with its unread messages have expired.
// Every other time a slave then takes over, which must have kept these files too.
func (e *episode) keepGroupAway(ctx context.Context, g *world.Group) impact {
	const absence = world.ShortAge + 50*time.Second
	e.sendAway(absenceStep, pick(e.dice, apps.Streams()), absence)
	time.Sleep(absence - noticeTime)
	cost := e.promoteHalfTheTime(ctx, g)
	time.Sleep(noticeTime)
	return cost
}

// sendAway stops all members of a consumer group for a time.
func (r *run) sendAway(step string, s apps.Stream, absence time.Duration) {
	r.logFault("FAULT", "the consumer group %s stays away for %v", s.Topic, absence)
	r.history.Allow(impact{at: time.Now(), membersChange: true}.allowance(step, s))
	r.apps.KeepAway(s.Topic, absence)
	// The members return together, and divide the queues anew while the first one already reads.
	// Classic members divide them by themselves, so each further one can repeat what the others have just read.
	divisions := 1
	if hasClassicGroup(s) {
		divisions = max(r.apps.Members(s.Topic)-1, 1)
	}
	for range divisions {
		r.history.Allow(impact{at: time.Now().Add(absence), membersChange: true}.allowance(step, s))
	}
}

func (e *episode) promoteHalfTheTime(ctx context.Context, g *world.Group) impact {
	if e.dice.IntN(2) == 0 {
		return e.promoteSlave(ctx, g)
	}
	return impact{at: time.Now()}
}

// switchStandbyOff lets the consumers restart while the standby has long been away. Only their restart costs anything.
func (e *episode) switchStandbyOff(ctx context.Context, g *world.Group) impact {
	defer e.healAll()
	e.allow(standbyStep, impact{at: time.Now()})
	pick(e.dice, []func(*world.Machine){e.power, func(m *world.Machine) { e.stopAll(m.Name+": SIGTERM", m) }})(g.Standby)
	time.Sleep(e.between(50*time.Second, 90*time.Second))
	return e.restartApplications(ctx, g)
}
