package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// A crash may wait for one of the next changes of the disk, for a limited time.
const (
	crashWithin   = 20
	crashPatience = time.Second
)

// someServices returns all services of a machine, or now and then one.
func (e *episode) someServices(m *world.Machine) []*world.Service {
	if one := pick(e.dice, m.Services); e.dice.IntN(4) == 0 {
		return []*world.Service{one}
	}
	return m.Services
}

func namesOf(services []*world.Service) string {
	var names []string
	for _, s := range services {
		names = append(names, s.Name)
	}
	return strings.Join(names, " and ")
}

// takeDown notes an outage of services, and has end carry it out. They return together, or one by one. end returns
// what starts each service.
func (e *episode) takeDown(how string, m *world.Machine, services []*world.Service, end func() (starts []func())) {
	ready := e.now.readyWithout(m)
	var harms []*harm
	if e.dice.IntN(3) == 0 {
		harms = append(harms, e.begin(namesOf(services)+": "+how, m))
	} else {
		for _, s := range services {
			harms = append(harms, e.begin(s.Name+": "+how, m))
		}
	}
	starts := end()
	if len(harms) == 1 {
		starts = []func(){inTurn(starts...)}
	}
	for i, h := range harms {
		h.heal = starts[i]
	}
	if services[0] == m.Services[0] {
		e.now.vouch(ready)
	}
}

// crash calls f now, or just before a service changes its disk.
func (e *episode) crash(s *world.Service, f func()) {
	if n := 1 + e.dice.IntN(2*crashWithin); n <= crashWithin {
		s.BeforeChange(n, crashPatience, f)
	} else {
		f()
	}
}

func (e *episode) kill(m *world.Machine) {
	services := e.someServices(m)
	e.takeDown("kill -9", m, services, func() (starts []func()) {
		e.crash(pick(e.dice, services), func() { starts = each(services, (*world.Service).Kill) })
		return starts
	})
}

func (e *episode) terminate(m *world.Machine) {
	services := e.someServices(m)
	e.takeDown("SIGTERM", m, services, func() []func() { return each(services, (*world.Service).Terminate) })
}

// afterPowerLoss chooses what a disk keeps of what was not synced.
func (e *episode) afterPowerLoss() memfs.Keep {
	return pick(e.dice, []memfs.Keep{memfs.OnlySynced, memfs.Torn(e.dice.Uint32())})
}

// power boots the machine together with the first service that returns.
func (e *episode) power(m *world.Machine) {
	keep := e.afterPowerLoss()
	e.takeDown("loss of power", m, m.Services, func() (starts []func()) {
		e.now.losePower(m)
		e.crash(pick(e.dice, m.Services), func() {
			boot := sync.OnceFunc(e.powerOff(m, keep))
			starts = each(m.Services, func(s *world.Service) func() { return inTurn(boot, s.Kill()) })
		})
		return starts
	})
}

// blackout takes the power from all machines. Most return together, and some by themselves.
func (e *episode) blackout(*world.Machine) {
	together := e.begin("all machines: loss of power", e.world.Machines...)
	var boots []func()
	for _, m := range e.world.Machines {
		e.now.losePower(m)
		boots = append(boots, e.powerOff(m, e.afterPowerLoss()))
		if e.dice.IntN(2*len(e.world.Machines)) == 0 {
			e.begin(m.Name+" stays without power", m).heal = m.PowerOff(memfs.OnlySynced)
		}
	}
	together.heal = inTurn(boots...)
}

// empty stops a machine's services, which come back with an empty folder, or the storage with an empty commitlog/.
// Where it must not, it only stops them.
func (e *episode) empty(m *world.Machine) {
	if !e.mayEmpty(m) {
		e.terminate(m)
		return
	}
	dir, services := world.Folder, m.Services
	if e.dice.IntN(2) == 0 && e.groupOf(m) != nil {
		dir, services = world.LogFolder, m.Services[:1]
	}
	end := pick(e.dice, []func(*world.Service) func(){(*world.Service).Kill, (*world.Service).Terminate})
	e.emptied = &emptied{machine: m, services: services}
	e.takeDown("ends, and returns with an empty "+dir, m, m.Services, func() []func() {
		starts := each(m.Services, func(s *world.Service) func() {
			return inTurn(end(s), func() { e.emptied.back = time.Now() })
		})
		for _, s := range services {
			s.AwaitEnd()
			e.destroy(m, time.Time{}, func() {
				if err := s.Unmount(dir); err != nil {
					e.reportf(judge.CallFails, "empty %s of %s: %v", dir, s.Name, err)
				}
			})
		}
		e.now.loseFolder(m)
		return starts
	})
}

// mayEmpty allows one folder in an episode. Of an asynchronous pair it allows only the configured slave while that
// follows: the other node would begin a log of its own, which the manual leaves to the operator.
func (e *episode) mayEmpty(m *world.Machine) bool {
	g := e.world.Groups[0]
	return e.emptied == nil && (e.Layout.Required > 0 || m == g.Nodes[1] && e.now.viewOf(g).master != m)
}

// dieAfterChange kills a master just after the operator has created a topic there, while some or all of its slaves were
// away. The slaves return first, so one of them leads without the topic if the master has confirmed it too soon.
func (e *episode) dieAfterChange(ctx context.Context, m *world.Machine) {
	g := cmp.Or(e.groupOf(m), e.world.Groups[0])
	master := e.now.viewOf(g).master
	slaves := without(g.Nodes, master)
	var away []*harm
	for _, slave := range slaves[e.dice.IntN(len(slaves)):] {
		away = append(away, e.killAll(slave))
	}
	topic := newTopic(fmt.Sprint("topic-last-", e.number, "-", e.faults))
	for tries, confirmed := 0, false; tries < 2 && !confirmed; tries++ { // A repeat finds the topic, and must wait too.
		call, cancel := context.WithTimeout(ctx, 2*operatorTimeout)
		confirmed = create(call, e.run, e.cluster.TopicTable(), topic)
		cancel()
	}
	e.killAll(master)
	for _, h := range away {
		e.heal(h)
	}
	time.Sleep(noticeTime)
}

// groupOf returns the group of which m is a node, or nil.
func (r *run) groupOf(m *world.Machine) *world.Group {
	for _, g := range r.world.Groups {
		if slices.Contains(g.Nodes, m) {
			return g
		}
	}
	return nil
}
