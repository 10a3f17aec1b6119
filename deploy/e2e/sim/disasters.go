package sim

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

const (
	// disasterOnceIn is how few episodes of a long run are disasters. With a standby, that few are not.
	disasterOnceIn = 5
	// reportBound is within what the status names a disaster. It has room for an outage of the bucket.
	reportBound = 2 * time.Minute
)

// disaster is a script that takes a whole episode. Its error says that a step of the manual has failed.
type disaster struct {
	name string
	// fits reports whether the run can play the disaster now.
	fits func(*run) bool
	play func(*episode, context.Context, *world.Group) error
}

func disasters() []disaster {
	hasStandby := func(r *run) bool { return r.Layout.Standby }
	return []disaster{
		{"site-split", hasStandby, (*episode).splitSites},
		{"clone", func(r *run) bool { return r.Layout.Failover }, (*episode).cloneMachine},
		{"switch", hasStandby, (*episode).switchAndReturn},
		{"no-archive", (*run).hasArchivedPast, (*episode).leadWithoutArchive},
		{"site-loss", hasStandby, (*episode).loseSite},
		{"clock", func(r *run) bool { return r.world.AgeLimit && replay.Available() }, (*episode).setWrongClock},
		{"restore", func(r *run) bool { return r.world.Archive && r.Layout.Groups == 1 }, (*episode).restoreGroup},
		{"unfence", hasStandby, (*episode).giveStandbyUp},
		{"empty-bucket", (*run).hasArchivedPast, (*episode).emptyBucket},
		{"remount", func(r *run) bool { return r.Layout.Failover && !r.Layout.Witness }, (*episode).remountHolder},
		{"drill", hasStandby, (*episode).runDrill},
		{oldCopyStep, func(*run) bool { return true }, func(e *episode, ctx context.Context, g *world.Group) error {
			e.startFromOldCopy(ctx, g)
			return nil
		}},
	}
}

// chooseDisasters returns the named disasters. Without names, a long run and a run with a standby get all. The seed and
// the form choose the first one, so that twelve seeds play them all, and CI's seed plays a split and a switch.
func (r *run) chooseDisasters() []disaster {
	all := disasters()
	first := (r.Seed + 2 + 2*uint64(slices.Index(world.Forms(), r.Form))) % uint64(len(all))
	return slices.DeleteFunc(slices.Concat(all[first:], all[:first]), func(d disaster) bool {
		if len(r.Faults) > 0 {
			return !slices.Contains(r.Faults, d.name)
		}
		return !r.Layout.Standby && r.Duration < longRun
	})
}

// nextDisaster decides whether the episode is a disaster. A run with a standby begins with one.
func (e *episode) nextDisaster() (_ disaster, chosen bool) {
	i := slices.IndexFunc(e.disasters, func(d disaster) bool { return d.fits(e.run) })
	if i < 0 {
		return disaster{}, false
	}
	if chosen = e.dice.IntN(disasterOnceIn) == 0; e.Layout.Standby {
		chosen = !chosen || e.number == 1
	}
	if !chosen && len(e.kinds) > 0 {
		return disaster{}, false
	}
	d, all := e.disasters[i], e.disasters
	e.dice.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
	return d, true
}

// playDisaster plays a script, and heals what that has left.
func (e *episode) playDisaster(ctx context.Context, d disaster) {
	e.countCase("disasters: "+d.name, "the disaster %s begins", d.name)
	if err := d.play(e, ctx, pick(e.dice, e.world.Groups)); err != nil {
		e.reportf(judge.CallFails, "the disaster %s: %v", d.name, err)
	}
	e.healAll()
}

func (e *episode) healAll() {
	for _, h := range e.now.harms() {
		e.heal(h)
	}
}

// within reports whether a condition comes true in time.
func within(patience time.Duration, holds func() bool) bool {
	for began := time.Now(); !holds(); time.Sleep(lookInterval) {
		if time.Since(began) > patience {
			return false
		}
	}
	return true
}

// repeatCommand repeats a command until it succeeds, and returns its last error after stepPatience.
func repeatCommand(ctx context.Context, command func(context.Context) error) (err error) {
	within(stepPatience, func() bool {
		call, cancel := context.WithTimeout(ctx, admin.RoleChangeTime)
		defer cancel()
		err = command(call)
		return err == nil || ctx.Err() != nil
	})
	return err
}

// expectProblem waits until the status reports a problem with one of these reasons.
func (r *run) expectProblem(reasons ...string) {
	if !within(reportBound, func() bool { return slices.ContainsFunc(reasons, r.now.reports) }) {
		defer r.now.lock()()
		r.reportf(judge.StatusWrong, "the status has not named %s for %v: %s",
			strings.Join(reasons, " or "), reportBound, r.now.problems)
	}
}

// reports says whether the problems of the last status contain a text.
func (s *situation) reports(text string) bool {
	defer s.lock()()
	return strings.Contains(s.problems, text)
}

func without(all []*world.Machine, left ...*world.Machine) []*world.Machine {
	return slices.DeleteFunc(slices.Clone(all), func(m *world.Machine) bool { return slices.Contains(left, m) })
}

// killAll kills all services of a machine, until the harm is healed.
func (e *episode) killAll(m *world.Machine) *harm {
	h := e.begin(m.Name+": kill -9", m)
	h.heal = inTurn(each(m.Services, (*world.Service).Kill)...)
	return h
}

// stopAll stops all services of some machines in order, until the harm is healed.
func (e *episode) stopAll(text string, machines ...*world.Machine) *harm {
	var services []*world.Service
	for _, m := range machines {
		services = append(services, m.Services...)
	}
	h := e.begin(text, machines...)
	h.heal = inTurn(each(services, (*world.Service).Terminate)...)
	for _, s := range services {
		s.AwaitEnd()
	}
	return h
}

// handOver promotes a node without force.
func (r *run) handOver(ctx context.Context, m *world.Machine) error {
	return repeatCommand(ctx, func(ctx context.Context) error {
		node, err := r.adminOf(m)
		if err == nil {
			_, err = node.Promote(ctx, false)
		}
		r.logFault("PROMOTE", "%s; the error: %v", m.Name, err)
		return err
	})
}

// noteTakeover tells the monitor and the judge that after a time m has become the master with its own history.
func (r *run) noteTakeover(g *world.Group, m *world.Machine, epoch int64, after time.Time) {
	r.now.promote(g, m, epoch, true)
	r.seeLogs()
	r.prevail(g, m, after)
}
