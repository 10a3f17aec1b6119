package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/faults"
)

const allScenes = "faults,rolling,upgrade,secure,pairs,standin,slaveread"

type options struct {
	bin, scenes, steps   string
	seed                 uint64
	duration, calm, back time.Duration
	rate, skip           int
	form                 cluster.Form
}

// run is one scene. One goroutine directs it.
type run struct {
	options
	*cluster.Cluster // the first broker group
	*cluster.Report

	scene, dir string
	brokers    []*broker
	groups     []group
	links      []*faults.Link // to the proxies of nodes 0 and 1; with classic clients a third one, to both
	endpoints  [2]string      // of the gRPC clients for Java and Python
	nameServer string
	programs   map[string][]string // the commands of the clients
	load       *load
	env        []string // of the clients
	parker     *parker  // may be nil
	crashes    atomic.Int64
	background sync.WaitGroup

	historyFile        *os.File
	history            *history
	facts              *facts
	collected          int64 // up to where facts has the log
	removedBeforeReset map[group]int64
	floods             cluster.Spans
	kills              []time.Time // of the master
	open               []string    // what the last audit has left
}

func main() {
	var o options
	flag.StringVar(&o.bin, "bin", "bin", "folder of the binaries (make build)")
	flag.StringVar(&o.scenes, "scenes", "all", "some of "+allScenes)
	flag.Uint64Var(&o.seed, "seed", 0, "of the steps of the scene pairs; 0: a random one")
	flag.StringVar(&o.steps, "steps", "", "play only these steps of the scene pairs, by their names, joined by commas")
	flag.DurationVar(&o.duration, "duration", 10*time.Minute, "time of the faults; one of each takes about 4 minutes")
	flag.DurationVar(&o.calm, "calm", 6*time.Second, "time between two faults")
	flag.DurationVar(&o.back, "back", 6*time.Second,
		"how soon classic producers must be back after a kill -9 of the master")
	flag.IntVar(&o.skip, "skip", 0, "faults to leave out at the start, so that a short run has the later ones")
	flag.IntVar(&o.rate, "rate", 15, "sends a second of each gRPC client to each of the three topics")
	cluster.FormFlag(&o.form)
	flag.Parse()
	if o.scenes == "all" {
		o.scenes = allScenes
	}
	cluster.Main("torture-proxy", func(ctx context.Context, dir string, report *cluster.Report) error {
		for scene := range strings.SplitSeq(o.scenes, ",") {
			r := &run{options: o, Report: report, scene: scene, dir: filepath.Join(dir, scene)}
			if err := r.play(ctx); err != nil {
				return fmt.Errorf("scene %s: %w", scene, err)
			}
		}
		return nil
	})
}

// script is what differs between scenes.
type script struct {
	start  func(context.Context, *cluster.Launcher) error
	play   func(context.Context) error
	topics []string // of the load
}

// choose returns the script of the scene, and sets its groups, its load and its binaries.
func (r *run) choose(ctx context.Context, l *cluster.Launcher) (s script, err error) {
	r.groups, s = []group{push, simple, fifo, tx}, script{start: r.startThree}
	s.topics = []string{push.topic, fifo.topic, tx.topic}
	switch r.scene {
	case "faults":
		s.play, r.groups, r.load.troubled = r.playFaults, slices.Concat(r.groups, []group{fragile, parking}, classics), true
	case "rolling":
		s.play, r.groups, r.load.work = r.playRolling, []group{fifo}, 500*time.Millisecond
		r.rate, s.topics = 1, []string{fifo.topic}
	case "upgrade", "secure":
		r.Say("building release 2, %s", release2)
		l.Form = cluster.Services
		l.Bin, err = cluster.BuildCommit(ctx, filepath.Join(r.dir, release2), release2, "storage", "configsync", "proxy")
		s.play, r.load.work = r.playUpgrade, 20*time.Millisecond
		if r.scene == "secure" {
			s.play, r.env = r.playSecure, credentialsOf(firstSecret)
		}
	case "pairs":
		s = script{r.startPairs, r.playPairs, []string{push.topic, fifo.topic}}
		r.groups = []group{push, simple, fifo, classic, classicFIFO}
		r.load.troubled, r.load.allWays, r.load.work = true, true, 20*time.Millisecond
	case "standin":
		s = script{start: r.startPair(), play: r.playStandIn}
		r.groups = []group{push, classic, late, classicLate, fifo, classicFIFO}
	case "slaveread":
		s = script{start: r.startPair("slaveReadEnable=true", "accessMessageInMemoryMaxRatio=0"), play: r.playSlaveRead}
		r.groups = []group{push, classic}
	default:
		err = errors.New("there is none of that name; use " + allScenes)
	}
	return s, err
}

func (r *run) play(ctx context.Context) error {
	r.load = &load{numbers: map[string]int{}, kinds: map[message]string{}}
	l := cluster.NewLauncher(r.bin, r.dir)
	l.Form = r.form
	if err := os.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	s, err := r.choose(ctx, l)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer r.stop(cancel)
	if err := r.openHistory(ctx); err != nil {
		return err
	}
	if err := s.start(ctx, l); err != nil {
		return err
	}
	defer r.judge()
	if len(s.topics) > 0 {
		r.background.Go(func() { r.load.run(ctx, max(r.rate, 1), s.topics...) })
		if err := r.awaitClients(ctx); err != nil {
			return err
		}
	}
	return s.play(ctx)
}

func (r *run) proxy(i int) *faults.Process { return r.Nodes[i].Process(cluster.Proxy) }

// await is Await for something in the history.
func (r *run) await(ctx context.Context, what string, ok func() bool) (failed error) {
	err := r.Await(ctx, what, func() bool {
		r.history.read()
		failed = r.history.err
		for _, p := range r.load.clients {
			if p.Ended() {
				failed = fmt.Errorf("%s has ended: %s", p.Name, p.LastLines())
			}
		}
		for _, b := range r.brokers {
			failed = errors.Join(failed, b.Deaths())
		}
		return failed != nil || ok()
	})
	return errors.Join(err, failed)
}

// awaitClients waits until the nodes are ready, all clients send, and the gRPC ones consume in the groups without
// order. Classic consumers can pause for 30 s, and so meet the next fault before they have got over the last.
func (r *run) awaitClients(ctx context.Context) error {
	for _, b := range r.brokers {
		if err := b.ready(ctx); err != nil {
			return err
		}
	}
	h := r.history
	h.read()
	had, events := maps.Clone(h.counts), []string{"sent -", "consumed push", "consumed simple"}
	for _, p := range r.load.clients {
		for i, event := range events {
			if i > 0 && (p.classic || len(r.groups) == 1) {
				break
			}
			what := p.name + " " + event
			if err := r.await(ctx, "the next event "+what, func() bool { return h.counts[what] > had[what] }); err != nil {
				return err
			}
		}
	}
	return r.collect(ctx)
}
