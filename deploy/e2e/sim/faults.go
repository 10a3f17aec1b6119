package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

type family int

const (
	anyFamily family = iota
	outage
	links
	disksAndRoles
	addresses
	rivals
	unnoticed
	failovers
	// archiving is played only in long runs with an archive, or by name.
	archiving
)

// faultKind harms a machine. It has noted each harm when play returns.
type faultKind struct {
	name   string
	family family
	play   func(ctx context.Context, e *episode, m *world.Machine)
}

func faultKinds() []faultKind {
	local := func(play func(*episode, *world.Machine)) func(context.Context, *episode, *world.Machine) {
		return func(_ context.Context, e *episode, m *world.Machine) { play(e, m) }
	}
	kinds := []faultKind{
		{"kill", outage, local((*episode).kill)},
		{"terminate", outage, local((*episode).terminate)},
		{"power", outage, local((*episode).power)},
		{"blackout", outage, local((*episode).blackout)},
		{"new-master", outage, func(ctx context.Context, e *episode, m *world.Machine) { e.powerNewMaster(ctx, m) }},
		{"empty", outage, local((*episode).empty)},
		{"last-change", outage, func(ctx context.Context, e *episode, m *world.Machine) { e.dieAfterChange(ctx, m) }},
		{"isolate", links, local((*episode).isolate)},
		{"one-way", links, local((*episode).cutOneWay)},
		{"link", links, local((*episode).cutLink)},
		{"slow", links, local((*episode).slow)},
		{"reset", links, local((*episode).reset)},
		{"full", disksAndRoles, local((*episode).fill)},
		{"read-only", disksAndRoles, local((*episode).makeReadOnly)},
		{"new-address", addresses, func(ctx context.Context, e *episode, m *world.Machine) { e.replace(ctx, m) }},
		{"promote", disksAndRoles, func(ctx context.Context, e *episode, m *world.Machine) { e.promote(ctx, m, false) }},
		{"force", rivals, func(ctx context.Context, e *episode, m *world.Machine) { e.force(ctx, m) }},
		{"lost-retries", rivals, func(ctx context.Context, e *episode, m *world.Machine) { e.loseRetries(ctx, m) }},
		{"rolling", unnoticed, func(ctx context.Context, e *episode, m *world.Machine) { e.restartInTurn(ctx, m) }},
		{"slave", unnoticed, local((*episode).loseSlave)},
		{"crash", failovers, func(ctx context.Context, e *episode, m *world.Machine) { e.crashSettled(ctx, m) }},
		{"silence", failovers, func(ctx context.Context, e *episode, m *world.Machine) { e.silenceSettled(ctx, m) }},
		{"false-death", failovers, local((*episode).feignDeath)},
		{"slow-tables", archiving, local((*episode).slowTables)},
	}
	if !replay.Available() {
		return kinds
	}
	return append(kinds, []faultKind{
		{"freeze", outage, local((*episode).freeze)},
		{"late", disksAndRoles, func(ctx context.Context, e *episode, m *world.Machine) { e.starve(ctx, m) }},
		{"slow-disk", disksAndRoles, local((*episode).slowDisk)},
		{"hang", disksAndRoles, local((*episode).hangDisk)},
	}...)
}

// chooseKinds returns the named kinds, and passes over the names of disasters. Without names it returns all kinds, with
// or without the family archiving.
func chooseKinds(names []string, withArchiving bool) ([]faultKind, error) {
	all := faultKinds()
	if len(names) == 0 {
		return slices.DeleteFunc(all, func(k faultKind) bool { return k.family == archiving && !withArchiving }), nil
	}
	var known []string
	for _, k := range all {
		known = append(known, k.name)
	}
	for _, d := range disasters() {
		known = append(known, d.name)
	}
	var chosen []faultKind
	for _, name := range names {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("there is no fault %q; choose from %v", name, known)
		}
		if i < len(all) {
			chosen = append(chosen, all[i])
		}
	}
	return chosen, nil
}

// each harms all of some things, and returns what heals each.
func each[T any](things []T, harm func(T) func()) (heals []func()) {
	for _, thing := range things {
		heals = append(heals, harm(thing))
	}
	return heals
}

// inTurn makes one step of several.
func inTurn(steps ...func()) func() {
	return func() {
		for _, step := range steps {
			step()
		}
	}
}

// others returns the hosts of all machines but m, and every second time the clients' host too.
func (e *episode) others(m *world.Machine) (hosts []*simnet.Host, text string) {
	for _, other := range e.world.Machines {
		if other != m {
			hosts = append(hosts, other.Host)
		}
	}
	if e.dice.IntN(2) == 0 {
		return hosts, "the other machines"
	}
	return append(hosts, e.clients), "the other machines and the clients"
}

// harmLinks harms the links between a machine and hosts.
func (e *episode) harmLinks(text string, m *world.Machine, hosts []*simnet.Host, f func(*simnet.Host) func()) *harm {
	h := e.begin(text, m)
	h.heal = inTurn(each(hosts, f)...)
	return h
}

func cutBothWays(m *world.Machine) func(*simnet.Host) func() {
	return func(other *simnet.Host) func() { return inTurn(m.Host.Cut(other), other.Cut(m.Host)) }
}

func (e *episode) isolate(m *world.Machine) {
	hosts, text := e.others(m)
	e.harmLinks(m.Name+" is cut off from "+text, m, hosts, cutBothWays(m))
}

func (e *episode) cutOneWay(m *world.Machine) {
	if hosts, text := e.others(m); e.dice.IntN(2) == 0 {
		e.harmLinks(m.Name+" cannot send to "+text, m, hosts, m.Host.Cut)
	} else {
		e.harmLinks(m.Name+" gets nothing from "+text, m, hosts, func(h *simnet.Host) func() { return h.Cut(m.Host) })
	}
}

// cutLink counts as a fault of one end: of the separate proxy, if one end is that.
func (e *episode) cutLink(m *world.Machine) {
	others := slices.DeleteFunc(slices.Clone(e.world.Machines), func(other *world.Machine) bool { return other == m })
	other := pick(e.dice, others)
	if e.Form == world.Services && slices.Contains(e.world.Proxies, other) {
		m, other = other, m
	}
	e.harmLinks(m.Name+" is cut off from "+other.Name, m, []*simnet.Host{other.Host}, cutBothWays(m))
}

func (e *episode) slow(m *world.Machine) {
	hosts, text := e.others(m)
	most := 16 * time.Millisecond << e.dice.IntN(7)
	e.harmLinks(fmt.Sprintf("%s has up to %v to and from %s", m.Name, most, text), m, hosts,
		func(other *simnet.Host) func() { return inTurn(m.Host.Slow(other, most), other.Slow(m.Host, most)) })
}

func (e *episode) reset(m *world.Machine) {
	hosts, text := e.others(m)
	e.heal(e.harmLinks("the connections of "+m.Name+" to "+text+" are reset", m, hosts, func(h *simnet.Host) func() {
		m.Host.Reset(h)
		return func() {}
	}))
}

func (e *episode) fill(m *world.Machine) {
	unlock := e.restorer.lock()
	e.restorer.filled[m] = true
	unlock()
	e.harmDisks("full", m, (*world.Service).Fill)
}

func (e *episode) makeReadOnly(m *world.Machine) {
	e.harmDisks("read-only", m, (*world.Service).MakeReadOnly)
}

func (e *episode) harmDisks(state string, m *world.Machine, f func(*world.Service) func()) *harm {
	services := e.someServices(m)
	h := e.begin("the disk of "+namesOf(services)+" is "+state, m)
	h.heal = inTurn(each(services, f)...)
	return h
}
