package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

const (
	productionID = "production"

	// grpcPrefix begins the names that -loads has for the loads of the gRPC client in these rows.
	grpcPrefix = "grpc-"

	lightBody = 1 << 10
	lightTime = 2 * time.Second
	// lightTimeout is as long as the Java client's in the other rows.
	lightTimeout = 15 * time.Second
	// mostFlooded ends a measurement early, so that it shows a burst that the page cache takes.
	mostFlooded = 160_000
)

// Further figures of these rows.
const (
	listenerP99  = "send to listener, p99 us"
	refusedPulls = "refused pulls"
	fromDisk     = "MB from the disk"
)

// lightLoad is a load of the light client, which is the same for Tandem and RocketMQ.
type lightLoad struct {
	name    string
	variant string // of its servers: "", withSyncFlush, withKeyIndex or inZones
	play    func(ctx context.Context, t trial) figures
	goals   []lightGoal
}

// lightGoal has the bounds of a figure's ratio to RocketMQ; 0: it is only reported.
type lightGoal struct {
	figure           string
	broker, services goal
}

func lightLoads() []lightLoad {
	rate := func(broker, services goal) []lightGoal {
		return []lightGoal{{perSecond, broker, services}, {figure: cpuEach}}
	}
	return []lightLoad{
		{"single", "", singles.play, rate(2.2, 1.8)},
		{"batch", "", batches.play, rate(1.7, 1.3)},
		{"connections", "", flood{conns: 256, underWay: 256}.play, rate(1.8, 1.3)},
		{"sustained", "", onSlowDisks, append(rate(1, 1), lightGoal{figure: writtenEach})},
		{"flush1", withSyncFlush, flood{conns: 1, underWay: 1}.play, rate(1.2, 0.9)},
		{"flush64", withSyncFlush, flood{conns: 1, underWay: 64}.play, rate(1.2, 0.9)},
		{"catchup", "", besideColdReaders, []lightGoal{{p99, 0.7, 1}, {perSecond, 1, 1}, {figure: listenerP99}}},
		{"fanout", "", fanOut, []lightGoal{{cpuEach, 0.5, 0.7}, {figure: listenerP99}}},
		{"crowd", "", besideCrowd, []lightGoal{{figure: p50}, {figure: p99}, {figure: cpuEach}}},
		{"indexed", withKeyIndex, singles.play, rate(0, 0)},
		{"zones", inZones, acrossZones, []lightGoal{{p50, 1, 0}, {figure: p99}, {figure: cpuEach}}},
	}
}

// warmedBy returns the probe that warms RocketMQ for p. That is p, unless another load makes the same requests.
func warmedBy(p probe) probe {
	load, _, _ := strings.Cut(p.name, ", ")
	same := map[string]string{"sustained": "batch", "indexed": "single"}[load]
	for _, l := range lightLoads() {
		if l.name == same {
			return probe{l.at(toRocketMQ), l.measure(toRocketMQ), p.part}
		}
	}
	return p
}

func (l lightLoad) at(server string) string { return l.name + ", " + server }

// isLight reports whether the light client makes the load of a probe.
func isLight(probe string) bool {
	return slices.ContainsFunc(lightLoads(), func(l lightLoad) bool { return strings.HasPrefix(probe, l.at("")) })
}

// productionRows also have the sends, the backlog and the steady load of both Java clients, which share the servers.
func productionRows() (all []row) {
	for _, l := range lightLoads() {
		for _, g := range l.goals {
			all = append(all, compare(productionID, l.at(toBroker), l.at(toRocketMQ), g.figure, g.broker),
				compare(productionID, l.at(toServices), l.at(toRocketMQ), g.figure, g.services))
		}
	}
	for _, l := range []load{classicSend1, classicSend64, classicBacklog, classicWide, send1, send64, backlog} {
		for _, server := range []string{toBroker, toServices} {
			r := l.over(server, perSecond)
			r.id = productionID
			all = append(all, r)
		}
	}
	return slices.Concat(all, steadyRows(), proxyRows())
}

// lightAtProxy names the light loads that RocketMQ's separate proxy gets.
var lightAtProxy = []string{"single", "batch"}

// proxyRows hold the separate services against RocketMQ with its separate proxy. They have only sends, because a
// backlog stalls at that proxy.
func proxyRows() (all []row) {
	add := func(at func(server string) string) {
		for _, name := range []string{perSecond, cpuEach} {
			all = append(all, compare(productionID, at(toServices), at(toRocketProxy), name, 0))
		}
	}
	for _, name := range lightAtProxy {
		add(lightLoad{name: name}.at)
	}
	add(classicSend1.at)
	add(classicSend64.at)
	return all
}

func (r row) overProxy() bool { return strings.HasSuffix(r.beside.probe, ", "+toRocketProxy) }

func productionProbes() (all []probe) {
	for _, l := range lightLoads() {
		ours, theirs := applications, besideProxy
		switch l.variant {
		case withSyncFlush:
			ours, theirs = flushing, besideFlushing
		case inZones:
			ours, theirs = distant, besideDistant
		}
		all = append(all, probe{l.at(toServices), l.measure(toServices), ours},
			probe{l.at(toBroker), l.measure(toBroker), ours}, probe{l.at(toRocketMQ), l.measure(toRocketMQ), theirs})
		if slices.Contains(lightAtProxy, l.name) {
			all = append(all, probe{l.at(toRocketProxy), l.measure(toRocketProxy), theirs})
		}
	}
	return all
}

// trial is one measurement of a light load.
type trial struct {
	v      *revision
	site   *site
	name   string
	length time.Duration
}

func (l lightLoad) measure(server string) measurement {
	if server != toRocketMQ || l.variant != withKeyIndex {
		server += l.variant
	}
	return func(ctx context.Context, v *revision, name string) figures {
		v.needs(classicPackage)
		t := trial{v, v.site(ctx, server, javaClient{}), name, max(v.time, lightTime)}
		defer t.site.settle(ctx)
		connected, leave := context.WithCancel(ctx)
		defer leave()
		t.site.once("first sends", func() { t.site.sendFirst(ctx) })
		return l.play(connected, t)
	}
}

// sendFirst gives a new server the sends that do not count.
func (s *site) sendFirst(ctx context.Context) {
	connected, leave := context.WithCancel(ctx)
	defer leave()
	s.awaitSend(connected)
	p := s.producer(connected, 1, sendTopic)
	p.Flood(connected, 64, firstSends, lightTimeout)
	allGood("the first sends", p.Take())
	s.settle(ctx)
}

// once calls prepare, unless the site has had that step.
func (s *site) once(step string, prepare func()) {
	if done := (load{name: step}); !s.filled[done] {
		prepare()
		s.filled[done] = true
	}
}

// producer returns a producer with so many connections, which end with ctx.
func (s *site) producer(ctx context.Context, conns int, topics ...string) *light.Producer {
	p := &light.Producer{Topics: topics, Queues: queuesOfLoad, Body: lightBody, Timeout: lightTimeout}
	for range conns {
		p.Conns = append(p.Conns, s.conn(ctx))
	}
	return p
}

// awaitSend repeats a send until it is confirmed. RocketMQ's slave asks for its master every 10 s.
func (s *site) awaitSend(ctx context.Context) {
	ctx, cancel := withPatience(ctx)
	defer cancel()
	p := s.producer(ctx, 1, sendTopic)
	must.Do(wait.Limit{Patience: cluster.Patience, Pause: 50 * time.Millisecond}.For(ctx, "a confirmed message",
		func(context.Context) error {
			_, err := p.Place()
			return err
		}))
}

// allGood fails unless there are good outcomes, and no others.
func allGood(what string, c light.Counts) light.Counts {
	must.Dof(c.FirstError, "%s: %d of %d have failed", what, c.Failed, c.Good+c.Failed)
	must.Hold(c.Good > 0, "%s: there were none", what)
	return c
}

func micros(c light.Counts, percent int) float64 { return float64(c.Percentile(percent)) / 1e3 }

// watched runs a load, whose figure "done" counts its messages, and adds the CPU of the servers and of this process.
func (t trial) watched(load func() figures) figures {
	got := t.v.watched(t.name, t.length, t.site.processes.with(self), func() (worker.Answer, error) {
		return worker.Answer{Number: load()}, nil
	})
	got[cpuEach] -= got[clientCPU]
	return got
}

// flood keeps so many sends under way, each of one message or of a batch.
type flood struct{ conns, underWay, batch int }

var singles, batches = flood{conns: 4, underWay: 256}, flood{conns: 4, underWay: 64, batch: 32}

func (f flood) play(ctx context.Context, t trial) figures {
	p, each := t.site.producer(ctx, f.conns, sendTopic), max(f.batch, 1)
	p.Batch, p.OwnConns = f.batch, f.conns == f.underWay
	defer t.site.noteUnread(ctx, t.site.logEnd(ctx))
	for range f.conns { // the connections are made before the time begins
		must.Do(p.Send())
	}
	return t.watched(func() figures {
		took := p.Flood(ctx, f.underWay, mostFlooded/each, t.length)
		sends := allGood("sends", p.Take())
		done := float64(sends.Good * each)
		return figures{"done": done, perSecond: done / took.Seconds(), p50: micros(sends, 50), p99: micros(sends, 99)}
	})
}
