package sim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

const (
	lookInterval   = time.Second
	statusPatience = 200 * time.Millisecond
	probeTopic     = "probe"
	probeTimeout   = 3 * time.Second
)

// The bounds count from the last change of the faults.
const (
	// groupBound has room for the slowest failover of the manual, 2T + 1 s, and for a process that must start again.
	groupBound = 30 * time.Second
	// producerBound adds the 30 s after which a classic client reads its route again.
	producerBound = 50 * time.Second
	// consumerBound adds the 30 s after which a classic client gives a pull up.
	consumerBound = 80 * time.Second
	// statusBound is for how long puts may fail while the status reports no problem.
	statusBound = 10 * time.Second
)

// monitor asks for the status as `tandemctl status` does, puts a probe into each group, and checks the bounds.
func (r *run) monitor(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for i, b := range r.cluster.Brokers() {
		probes.Go(func() { r.probe(ctx, r.world.Groups[i], b) })
	}
	reported := map[string]time.Time{} // for each who stalls, the change of the faults under which it was reported
	for last := time.Now(); backoff.Sleep(ctx, lookInterval); last = time.Now() {
		status := r.cluster.Status(ctx)
		served, unlock := r.apps.Served(), r.now.lock()
		r.observe(status, last)
		r.checkBounds(served, func(c judge.Check, who, text string) {
			if !reported[who].Equal(r.now.changed) {
				reported[who] = r.now.changed
				r.reportf(c, "%s %s; the faults: %s; the status: %s", who, text, r.now.faults(), r.now.problems)
			}
		})
		unlock()
	}
}

// probe puts past the proxies.
func (r *run) probe(ctx context.Context, g *world.Group, b *admin.Broker) {
	storages, err := b.Storage()
	if err != nil {
		r.reportf(judge.CallFails, "connect to %s: %v", g.Name, err)
		return
	}
	for p := storages.Producer(client.ProducerOptions{}); backoff.Sleep(ctx, lookInterval); {
		call, cancel := context.WithTimeout(ctx, probeTimeout)
		result, _ := p.Put(call, &client.Message{Topic: probeTopic, Body: []byte(probeTopic)}) // a failure is no result
		cancel()
		if result.GetStatus() == client.StatusOK {
			unlock := r.now.lock()
			r.now.views[g].lastPut = time.Now()
			unlock()
		}
	}
}

// observe takes a status. The one before was taken at the time last. The caller holds the situation's lock.
func (r *run) observe(status *admin.Status, last time.Time) {
	s := r.now
	r.excuseGaps(status)
	if problems := problemsOf(status); problems != s.problems {
		s.problems = problems
		r.log("status", problems)
	}
	if !status.Healthy() {
		s.healthySince = time.Time{}
	} else if s.healthySince.IsZero() {
		s.healthySince = time.Now()
	}
	for i, b := range status.Brokers {
		g := r.world.Groups[i]
		v := s.views[g]
		v.update(g, b)
		state := judge.State{
			Complete:  status.Healthy() && len(s.active) == 0 && s.changed.Before(last),
			Forfeited: !s.forfeited.Before(last) || v.epoch < v.promotedTo,
		}
		s.wasAlone[v.master] = s.wasAlone[v.master] || !v.aloneSince.IsZero()
		s.noteOnlyCopy(g, b)
		for _, n := range b.ConfigSyncs {
			if n.Status.GetOpen() {
				state.Leaders = append(state.Leaders, n.Addr)
			}
			state.StandIn = state.StandIn || n.Status.GetStandIn() != nil
		}
		if len(state.Leaders) == 1 && !state.StandIn {
			leader := machineAt(g, world.ConfigSyncPort, state.Leaders[0])
			state.Steady = !s.harmed(leader) && s.touched[leader].Before(last)
		}
		r.history.Observe(g.Name, state)
	}
}

// noteOnlyCopy takes from the witness's record who was alone too briefly to be seen. A node that has left out a peer
// without any fault is not excused. The caller holds mu.
func (s *situation) noteOnlyCopy(g *world.Group, b admin.BrokerStatus) {
	for _, n := range b.Storages {
		if ids := n.Status.GetFailover().GetWitness().GetNodes(); len(ids) == 1 {
			only, other := g.Nodes[ids[0]], g.Nodes[1-ids[0]]
			s.wasAlone[only] = s.wasAlone[only] || !s.touched[other].IsZero()
		}
	}
}

func (v *view) update(g *world.Group, b admin.BrokerStatus) {
	master := machineAt(g, world.StoragePort, b.Master)
	v.serves, v.ready, v.best = master != nil, false, nil
	if master != v.master || !b.Witness.GetAlone() {
		v.aloneSince = time.Time{}
	}
	if v.serves && b.Witness.GetAlone() && v.aloneSince.IsZero() {
		v.aloneSince = time.Now()
	}
	v.master = cmp.Or(master, v.master)
	answering := slices.DeleteFunc(slices.Clone(b.Storages), func(n admin.StorageStatus) bool { return n.Err != nil })
	for _, n := range answering {
		if n.Addr == b.Master {
			v.epoch = n.Epoch
			v.ready = n.Status.GetFailover() != nil && diagnosis.GroupReason(n.Status) == ""
		}
	}
	if len(answering) > 0 {
		v.best = machineAt(g, world.StoragePort, slices.MaxFunc(answering, compareLogs).Addr)
	}
}

func compareLogs(a, b admin.StorageStatus) int {
	return cmp.Or(cmp.Compare(a.Epoch, b.Epoch),
		cmp.Compare(a.Status.GetWatermarks().GetWrittenOffset(), b.Status.GetWatermarks().GetWrittenOffset()))
}

// machineAt returns the node that has an address, or nil.
func machineAt(g *world.Group, port uint16, addr string) *world.Machine {
	if i := slices.Index(world.Addresses(g.Nodes, port), addr); i >= 0 {
		return g.Nodes[i]
	}
	return nil
}

func problemsOf(status *admin.Status) string {
	var all []string
	for _, p := range status.Problems {
		if !p.Notice {
			all = append(all, strings.TrimSpace(p.Broker+" "+p.Address)+": "+p.Reason)
		}
	}
	return cmp.Or(strings.Join(all, " | "), "no problem")
}

// faults lists those that last. The caller holds mu.
func (s *situation) faults() string {
	var all []string
	for _, h := range s.active {
		all = append(all, h.text)
	}
	return cmp.Or(strings.Join(all, ", "), "none")
}

// checkBounds calls stalls for each group and client that waits too long. The caller holds the situation's lock.
func (r *run) checkBounds(served map[string]time.Time, stalls func(c judge.Check, who, text string)) {
	s := r.now
	waited := func(last time.Time) time.Duration { return min(time.Since(last), time.Since(s.changed)) }
	for _, g := range r.world.Groups {
		last := s.views[g].lastPut
		text := fmt.Sprintf("has taken no put for %.0f s", time.Since(last).Seconds())
		switch {
		case !s.healthySince.IsZero() && min(time.Since(last), time.Since(s.healthySince)) > statusBound:
			stalls(judge.StatusWrong, g.Name, text)
		case waited(last) > groupBound && s.mustServe(g):
			stalls(judge.GroupStalls, g.Name, text)
		case waited(last) > groupBound && s.vouched == g:
			stalls(judge.StatusWrong, g.Name, text+", although its failover was ready")
		}
	}
	if !s.mustServeClients() {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(served)) {
		bound := consumerBound
		if strings.HasSuffix(name, "producer") {
			bound = producerBound
		} else if r.world.Archive && r.world.Retention && time.Since(r.world.Bucket.LastMishap()) < bound {
			continue // it may wait for an old message
		}
		if waited(served[name]) > bound {
			text := fmt.Sprintf("was not served for %.0f s", time.Since(served[name]).Seconds())
			stalls(judge.ClientStalls, name, text)
		}
	}
}
