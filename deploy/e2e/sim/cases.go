package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

// reconnectTime is how long a proxy may need to find the nodes when its network has returned.
const reconnectTime = 2 * time.Second

// machineNamed returns the machine of an address, or nil if that machine was replaced.
func (r *run) machineNamed(addr string) *world.Machine {
	host, _, _ := strings.Cut(addr, ":")
	for _, m := range r.world.Machines {
		if m.Name == host || m.IP().String() == host {
			return m
		}
	}
	return nil
}

// isHarmed reports whether a fault lasts at the machine that an address names.
func (r *run) isHarmed(addr string) bool {
	m := r.machineNamed(addr)
	defer r.now.lock()()
	return m == nil || r.now.harmed(m)
}

// hasJustReturned reports whether a fault of the machine that an address names has just ended, without a new start of
// its proxy.
func (r *run) hasJustReturned(addr string) bool {
	m := r.machineNamed(addr)
	if m == nil || m.Services[0].Uptime() <= reconnectTime {
		return false
	}
	defer r.now.lock()()
	return !r.now.harmed(m) && time.Since(r.now.touched[m]) < reconnectTime
}

// operatorCases say what the operator does to running applications in a run.
type operatorCases struct {
	// changes of topics and groups, and resends of dead letters, go on under faults.
	changes, resends bool
	// The others precede the second episode: a topic is deleted and created again, or a broker group comes or goes.
	recreates, adds, retires bool
	// secondLiteGroup lets two lite groups read one parent topic.
	secondLiteGroup bool
}

// chooseCases has dice of its own, so that it changes no plan of faults.
func chooseCases(o Options, stream uint64) operatorCases {
	if o.Ordinary {
		return operatorCases{}
	}
	dice := rand.New(rand.NewPCG(o.Seed, ^stream))
	c := operatorCases{changes: dice.IntN(2) == 0, resends: dice.IntN(2) == 0, recreates: dice.IntN(3) == 0}
	if o.Layout.Groups == 2 && o.Duration > 0 && o.Seed%3 != 2 {
		c = operatorCases{resends: c.resends && o.Seed%3 == 0, adds: o.Seed%3 == 0, retires: o.Seed%3 == 1}
	}
	c.secondLiteGroup = c.retires || dice.IntN(3) == 0
	return c
}

// addressList returns the clients' list of proxies. With odd seeds it has IP addresses, unless these can change. A
// classic client then has one connection to a proxy that is both its name server and its broker.
func (r *run) addressList() (all []string) {
	for _, m := range r.world.Proxies {
		switch {
		case r.cases.adds && r.groupOf(m) == r.world.Groups[1]: // the applications are older than that broker group
		case r.Seed%2 == 1 && !r.Layout.Witness && !r.Layout.Standby:
			all = append(all, m.Address(world.ProxyPort))
		default:
			all = append(all, fmt.Sprint(m.Name, ":", world.ProxyPort))
		}
	}
	return all
}

func (r *run) countCase(name, format string, args ...any) {
	r.history.Count(name)
	r.logFault("CASE", format, args...)
}

// playProcedure plays the run's procedure, if it has one, and reports whether the cluster is healthy afterwards.
func (r *run) playProcedure(ctx context.Context) bool {
	var procedure func(*episode, context.Context) error
	switch {
	case r.cases.adds:
		procedure = (*episode).addBrokerGroup
	case r.cases.retires:
		procedure = (*episode).retireBrokerGroup
	case r.cases.recreates:
		procedure = (*episode).recreateTopic
	default:
		return true
	}
	if err := procedure(r.newEpisode(0), ctx); err != nil {
		r.reportf(judge.CallFails, "the operator's procedure: %v", err)
	}
	return r.recover(ctx, nil)
}
