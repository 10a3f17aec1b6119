package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

const (
	productionID = "production"

	lightBody = 1 << 10
	lightTime = 2 * time.Second
	// lightTimeout is as long as the Java client's in the other rows.
	lightTimeout = 15 * time.Second
	// mostFlooded ends a measurement early: the logs of a run have to fit on a disk.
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
	name  string
	flush bool // its servers flush before they confirm
	play  func(ctx context.Context, t trial) figures
	goals []lightGoal
}

// lightGoal has the bounds of a figure's ratio to RocketMQ; 0: it is only reported.
type lightGoal struct {
	figure           string
	broker, services goal
}

func lightLoads() []lightLoad {
	capacity := []lightGoal{{perSecond, 2, 1.2}, {figure: cpuEach}}
	flushed := []lightGoal{{perSecond, 1.2, 0.9}, {figure: cpuEach}}
	return []lightLoad{
		{"single", false, flood{conns: 4, underWay: 256}.play, capacity},
		{"batch", false, flood{conns: 4, underWay: 64, batch: 32}.play, capacity},
		{"flush1", true, flood{conns: 1, underWay: 1}.play, flushed},
		{"flush64", true, flood{conns: 1, underWay: 64}.play, flushed},
		{"catchup", false, besideColdReaders, []lightGoal{{p99, 0.7, 1}, {perSecond, 1, 1}, {figure: listenerP99}}},
		{"fanout", false, fanOut, []lightGoal{{cpuEach, 0.5, 1}, {figure: listenerP99}}},
		{"crowd", false, besideCrowd, []lightGoal{{figure: p50}, {figure: p99}, {figure: cpuEach}}},
	}
}

func (l lightLoad) at(server string) string { return l.name + ", " + server }

// isLight reports whether the light client makes the load of a probe.
func isLight(probe string) bool {
	return slices.ContainsFunc(lightLoads(), func(l lightLoad) bool { return strings.HasPrefix(probe, l.at("")) })
}

// productionRows also have the classic Java client's sends and backlog, which share the servers.
func productionRows() (all []row) {
	for _, l := range lightLoads() {
		for _, g := range l.goals {
			all = append(all, compare(productionID, l.at(toBroker), l.at(toRocketMQ), g.figure, g.broker),
				compare(productionID, l.at(toServices), l.at(toRocketMQ), g.figure, g.services))
		}
	}
	for _, l := range []load{classicSend1, classicSend64, classicBacklog} {
		for _, server := range []string{toBroker, toServices} {
			r := l.over(server, perSecond)
			r.id = productionID
			all = append(all, r)
		}
	}
	return all
}

func productionProbes() (all []probe) {
	for _, l := range lightLoads() {
		ours, theirs := applications, besideProxy
		if l.flush {
			ours, theirs = flushing, besideFlushing
		}
		all = append(all, probe{l.at(toServices), l.measure(toServices), ours},
			probe{l.at(toBroker), l.measure(toBroker), ours}, probe{l.at(toRocketMQ), l.measure(toRocketMQ), theirs})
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
	if l.flush {
		server += withSyncFlush
	}
	return func(ctx context.Context, v *revision, name string) figures {
		v.needs(classicPackage)
		t := trial{v, v.site(ctx, server, javaClient{}), name, max(v.time, lightTime)}
		defer t.site.settle(ctx)
		connected, leave := context.WithCancel(ctx)
		defer leave()
		t.site.once("first sends", func() {
			t.site.awaitSend(connected)
			p := t.site.producer(connected, 1, sendTopic)
			p.Flood(connected, 64, firstSends, lightTimeout)
			allGood("the first sends", p.Take())
			t.site.settle(ctx)
		})
		return l.play(connected, t)
	}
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
		p.Conns = append(p.Conns, light.NewConn(ctx, s.broker))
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

func (f flood) play(ctx context.Context, t trial) figures {
	p, each := t.site.producer(ctx, f.conns, sendTopic), max(f.batch, 1)
	p.Batch = f.batch
	return t.watched(func() figures {
		took := p.Flood(ctx, f.underWay, mostFlooded/each, t.length)
		sends := allGood("sends", p.Take())
		done := float64(sends.Good * each)
		return figures{"done": done, perSecond: done / took.Seconds(), p50: micros(sends, 50), p99: micros(sends, 99)}
	})
}
