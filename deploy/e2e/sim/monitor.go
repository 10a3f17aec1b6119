package sim

import (
	"cmp"
	"context"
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

// monitor asks for the status as `tandemctl status` does, puts a probe into each group, and checks the bounds.
func (r *run) monitor(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for i, b := range r.cluster.Brokers() {
		probes.Go(func() { r.probe(ctx, r.world.Groups[i], b) })
	}
	reported := map[string]time.Time{} // for each who stalls, when it was last served
	for r.lastLook = cmp.Or(r.lastLook, time.Now()); backoff.Sleep(ctx, lookInterval); r.lastLook = time.Now() {
		status, s := r.cluster.Status(ctx), r.now
		r.seeLogs()
		served, unlock := r.apps.Served(), s.lock()
		r.observe(status, r.lastLook)
		r.noteMishap(served)
		s.demands = append(s.groupDemands(), s.clientDemands(served)...)
		for _, d := range s.demands {
			if at, known := reported[d.who]; d.broken() && (!known || !at.Equal(d.served)) {
				reported[d.who] = d.served
				r.reportf(d.check, "%v; the faults: %s; the status: %s", d, s.faults(), s.problems)
			}
		}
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
	p := storages.Producer(client.ProducerOptions{})
	for n, pause := 0, lookInterval; backoff.Sleep(ctx, pause); n++ {
		m := r.probeMessage(g)
		if n%taggedOnceIn == 0 {
			m.Tag = probeTag
		}
		call, cancel := context.WithTimeout(ctx, probeTimeout)
		result, _ := p.Put(call, m) // a failure is no result
		cancel()
		if result.GetStatus() == client.StatusOK {
			unlock := r.now.lock()
			v := r.now.views[g]
			v.longestPause = max(v.longestPause, time.Since(v.lastPut)-lookInterval)
			v.lastPut, pause = time.Now(), lookInterval
			unlock()
		} else if r.Ordinary { // The end of the pause is measured.
			pause = switchProbePause
		}
	}
}

func (r *run) probeMessage(g *world.Group) *client.Message {
	m := &client.Message{Topic: probeTopic, Body: []byte(probeTopic + " " + g.Name)}
	if r.now.viewOf(g).retired {
		m.Topic = retiredProbeTopic
	}
	return m
}

// observe takes a status. The one before was taken at the time last. The caller holds the situation's lock.
func (r *run) observe(status *admin.Status, last time.Time) {
	s := r.now
	r.excuseGaps(status)
	r.excuseNewGroup(status)
	r.excuseUnread(status)
	s.restartClocks(slices.DeleteFunc(slices.Clone(r.world.Machines), func(m *world.Machine) bool {
		// A service whose fault is healed starts only when its last process has stopped.
		return s.harmed(m) || !slices.ContainsFunc(m.Services, (*world.Service).Stopping)
	}))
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
		r.noteMasters(g, b, last.Add(-lookInterval))
		state := judge.State{
			Complete:     status.Healthy() && len(s.active) == 0 && s.changed.Before(last),
			Forfeited:    !v.forfeited.Before(last) || v.epoch < v.promotedTo,
			Owes:         s.mustServeClients() && s.clientsDisturbed.Before(last),
			StandInEnded: time.Unix(0, r.standInEnded.Load()),
		}
		s.wasAlone[v.master] = s.wasAlone[v.master] || !v.aloneSince.IsZero()
		s.noteOnlyCopy(g, b)
		s.noteCopies(g, state.Complete)
		loserLeads := false // it may be the only leader, while the promoted node lacks its slaves
		for _, n := range b.ConfigSyncs {
			if n.Status.GetOpen() {
				loserLeads = loserLeads || n.Status.GetEpoch() < v.promotedTo
				state.Leaders = append(state.Leaders, n.Addr)
			}
			state.StandIn = state.StandIn || n.Status.GetStandIn() != nil
		}
		if len(state.Leaders) == 1 && !state.StandIn {
			leader := machineAt(g, world.ConfigSyncPort, state.Leaders[0])
			state.Steady = !s.harmed(leader) && s.touched[leader].Before(last)
		}
		split := len(state.Leaders) > 1 || loserLeads
		unaware := split || v.epoch < v.promotedTo
		state.Forced = !v.forced.Before(last) || s.forced.count(g.Replicas()) > 0 && unaware
		if split && s.promoted.count(g.Replicas()) > 0 && (state.Forced || !r.Layout.Failover) {
			r.history.Split(last)
		}
		r.history.Observe(g.Name, state)
	}
}

// noteMasters tells the judge of a node that has prevailed after a time. The caller holds the situation's lock.
func (r *run) noteMasters(g *world.Group, b admin.BrokerStatus, after time.Time) {
	for _, n := range b.Storages {
		m := machineAt(g, world.StoragePort, n.Addr)
		if diagnosis.Writable(n.Status) && r.now.prevails(g, m, n.Epoch) {
			r.prevail(g, m, after)
		}
	}
}

func (r *run) prevail(g *world.Group, m *world.Machine, after time.Time) {
	r.logf("run", "the log of %s prevails", m.Name)
	r.history.Prevail(g.Name, m.Name, after)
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
	v.serves, v.ready, v.best, v.rival, v.conflict = master != nil, false, nil, nil, false
	if master != v.master || !b.Witness.GetAlone() {
		v.aloneSince = time.Time{}
	}
	if v.serves && b.Witness.GetAlone() && v.aloneSince.IsZero() {
		v.aloneSince = time.Now()
	}
	if v.serves && master != v.master {
		v.previous, v.master, v.since = v.master, master, time.Now()
	}
	answering := slices.DeleteFunc(slices.Clone(b.Storages), func(n admin.StorageStatus) bool { return n.Err != nil })
	for _, n := range answering {
		v.conflict = v.conflict || n.Status.GetReason() == reasonConflict
		if diagnosis.Writable(n.Status) && n.Epoch < v.highest {
			v.rival = machineAt(g, world.StoragePort, n.Addr)
		}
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

// machineAt returns the node or the standby that has an address, or nil.
func machineAt(g *world.Group, port uint16, addr string) *world.Machine {
	if i := slices.Index(world.Addresses(g.Replicas(), port), addr); i >= 0 {
		return g.Replicas()[i]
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
