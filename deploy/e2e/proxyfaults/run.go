package proxyfaults

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
)

// witnessed is the layout of a pair with a witness.
const witnessed = "witness"

type options struct {
	steps, layout  string
	duration, back time.Duration
}

// run is one scene. One goroutine directs it.
type run struct {
	options
	*cluster.Cluster // the first broker group
	*rig.Run

	scene, dir string
	brokers    []*broker
	groups     []group
	links      []*faults.Link // to the proxies of nodes 0 and 1; with classic clients a third one, to both
	endpoints  [2]string      // of the gRPC clients for Java and Python
	nameServer string
	programs   map[string][]string // the commands of the clients
	load       *load
	witness    *cluster.Witness // nil without one
	rate       int              // sends a second of each gRPC client to each topic
	parker     *parker          // may be nil
	crashes    atomic.Int64
	background rig.Load

	history            *steady.History
	facts              *judge.Inventory
	commits            commits
	readQueues         map[string]int32 // by topic
	collected          int64            // up to where facts has the log
	removedBeforeReset map[group]int64
	floods, faults     rig.Spans
	kills              []time.Time // of the master
	open               []string    // what the last audit has left
}

// script is what differs between scenes.
type script struct {
	start  func(context.Context, *cluster.Launcher)
	play   func(context.Context)
	topics []string // of the load
	judge  func()   // nil: the account of the groups
}

// choose returns the script of the scene, and sets its groups, its load and its binaries.
func (r *run) choose(l *cluster.Launcher) (s script) {
	r.groups, s = []group{push, simple, fifo, tx}, script{start: r.startGroup}
	s.topics = []string{push.Topic, fifo.Topic, tx.Topic}
	switch r.scene {
	case "faults":
		s.play, r.groups, r.load.troubled = r.playFaults, slices.Concat(r.groups, []group{fragile, parking}, classics), true
	case "once":
		o := &once{run: r, dropped: map[string]int{}}
		s, r.groups = script{start: o.start, play: o.play, judge: o.judge}, nil
	case "rolling":
		s.play, r.groups, r.load.work = r.playRolling, []group{fifo}, 500*time.Millisecond
		r.rate, s.topics = 1, []string{fifo.Topic}
	case "upgrade", "secure":
		l.Form = cluster.Services
		l.Bin = rig.Release(rig.LastRelease, "storage", "configsync", "proxy")
		s.play, r.load.work = r.playUpgrade, 20*time.Millisecond
		if r.scene == "secure" {
			s.play, r.load.Env = r.playSecure, credentialsOf(firstSecret)
		}
	case "rotation":
		s.play, r.groups, r.load.work = r.playRotation, slices.Concat(r.groups, classics), 20*time.Millisecond
	case "pairs":
		s = script{start: r.startPairs, play: r.playPairs, topics: []string{push.Topic, fifo.Topic}}
		r.groups = []group{push, simple, fifo, classic, classicFIFO}
		r.load.troubled, r.load.allWays, r.load.work = true, true, 20*time.Millisecond
	case "standin":
		s = script{start: r.startPair(), play: r.playStandIn}
		r.groups = []group{push, classic, late, classicLate, fifo, classicFIFO}
	case "slaveread":
		s = script{start: r.startPair("slaveReadEnable=true", "accessMessageInMemoryMaxRatio=0"), play: r.playSlaveRead}
		r.groups = []group{push, classic}
	}
	return s
}

func (r *run) play(ctx context.Context, l *cluster.Launcher) {
	r.load = &load{Load: steady.NewLoad(r.dir, "history"), numbers: map[string]int{}, kinds: map[message]string{}}
	r.history, r.facts = r.load.History, judge.NewInventory(r.load.Journal, r.load.kind)
	r.readQueues = map[string]int32{push.Topic: 4, fifo.Topic: 4, tx.Topic: 4}
	r.commits, r.removedBeforeReset = newCommits(), map[group]int64{}
	s := r.choose(l)
	ctx, cancel := context.WithCancel(ctx)
	defer r.stop(cancel)
	s.start(ctx, l)
	if s.judge == nil {
		s.judge = r.judge
	}
	defer s.judge()
	if len(s.topics) > 0 {
		r.background.Go(ctx, func(ctx context.Context) { r.load.run(ctx, r.rate, s.topics...) })
		r.awaitClients(ctx)
	}
	s.play(ctx)
}

func (r *run) proxy(i int) *faults.Process { return r.Nodes[i].Process(cluster.Proxy) }

// await is Await for something in the history.
func (r *run) await(ctx context.Context, what string, ok func() bool) {
	must.Do(r.Await(ctx, what, func() bool {
		r.load.Check()
		for _, b := range r.brokers {
			must.Do(b.Deaths())
		}
		return ok()
	}))
}

// awaitClients waits until the nodes are ready, all clients send, and the gRPC ones consume in the groups without
// order. Classic consumers can pause for 30 s, and so meet the next fault before they have got over the last.
func (r *run) awaitClients(ctx context.Context) {
	for _, b := range r.brokers {
		b.ready(ctx)
	}
	r.history.Read()
	type event struct{ client, what, group string }
	had := map[event]int{}
	for _, p := range r.load.Clients {
		events := []event{{p.Name, "sent", "-"}}
		if !isClassic(p) && len(r.groups) > 1 {
			events = append(events, event{p.Name, "consumed", push.Name}, event{p.Name, "consumed", simple.Name})
		}
		for _, e := range events {
			had[e] = r.history.CountOf(e.client, e.what, e.group)
		}
	}
	for e, count := range had {
		r.await(ctx, fmt.Sprint("the next event ", e), func() bool {
			return r.history.CountOf(e.client, e.what, e.group) > count
		})
	}
	r.collect(ctx)
}
