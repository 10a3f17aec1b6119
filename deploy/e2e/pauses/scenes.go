package pauses

import (
	"context"
	"fmt"
	"path/filepath"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/machines"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
)

// The scenes. All but storageCrash concern all processes of a machine.
const (
	rolling      = "rolling"       // each node is stopped in turn, the master last
	crashes      = "crashes"       // each node is killed in turn, the master last
	storageCrash = "storage-crash" // only the master's separate storage is killed
	quickRestart = "quick-restart" // the master's broker is killed, and started again as systemd does
	frozenSlave  = "frozen-slave"  // its kernel still accepts connections
	silentSlave  = "silent-slave"  // its packets are dropped, as after a loss of power
	silentMaster = "silent-master" // the same fault at the master
)

const (
	// routeInterval is the time between a client's requests for a route.
	routeInterval = 30 * time.Second
	patience      = 3 * time.Minute
	// restartDelay is systemd's default for RestartSec, which the shipped unit files do not set.
	restartDelay = 100 * time.Millisecond
	// storageAway outlasts a failover and the timeout of a send. No client has to find another proxy meanwhile.
	storageAway = 10 * time.Second
)

// plan is all that an isolated process needs to play one scene.
type plan struct {
	Setup, Scene string
	Bin, Dir     string
	Away         time.Duration
	// Programs has the command of each client family, which runs in the folder ProgramsDir.
	Programs    map[string][]string
	ProgramsDir string
	RocketMQ    *rocketmq.RocketMQ
}

func (p plan) resultsFile() string { return filepath.Join(p.Dir, "results.json") }

func (p plan) say(format string, args ...any) {
	new(rig.Report).Say("%s, %s: %s", p.Setup, p.Scene, fmt.Sprintf(format, args...))
}

// isPlayable reports whether the setup has what the scene disturbs.
func (p plan) isPlayable() bool {
	switch p.Scene {
	case storageCrash:
		return p.separate()
	case quickRestart:
		return p.failsOver() && !p.separate()
	}
	return p.failsOver() || p.Scene != silentMaster
}

// stage is the machines and the applications of one scene.
type stage struct {
	plan
	hosts   map[string]*machines.Machine
	nodes   []*node // the first one is the master at the start
	load    *steady.Load
	steps   []step
	results results
	killed  time.Time // when the master was dead in the scene quickRestart
}

// step is a part of a scene that gets its own figures. It lasts until the next step begins.
type step struct {
	name  string
	began time.Time
}

func (s *stage) play(ctx context.Context) {
	network := must.Get(machines.NewNetwork(ctx, s.Dir))
	s.hosts = map[string]*machines.Machine{}
	for _, name := range append([]string{"mq-0", "mq-1", "mq-2", "balancer"}, s.families()...) {
		s.hosts[name] = must.Get(network.Add(ctx, name))
	}
	s.startServers(ctx)
	s.startApplications(ctx)
	s.disturb(ctx)
	must.Sleep(ctx, routeInterval+shortPause) // clients may move back to the node that has returned
	s.load.AwaitSends(ctx, patience, members*len(s.families()))
	s.begin("end")
	var groups []judge.ConsumerGroup
	for _, family := range s.families() {
		groups = append(groups, groupsOf(family)...)
	}
	s.results.Findings = judge.Texts(s.load.Audit(ctx, patience, groups...))
	if s.Scene == rolling { // after a crash, a message may be delivered again while its first listener still runs
		s.results.Findings = append(s.results.Findings, judge.Texts(s.load.Overlaps(judge.SameStream, groups...))...)
	}
	for i, next := range s.steps[1:] {
		s.results.Rows = append(s.results.Rows, s.measure(s.steps[i], next.began)...)
	}
}

func (s *stage) disturb(ctx context.Context) {
	master, slave := s.nodes[0], s.nodes[1]
	turns := []*node{slave, s.nodes[2]}
	if s.failsOver() {
		turns = append(turns, master)
	}
	switch s.Scene {
	case rolling:
		for _, n := range turns {
			s.outage(ctx, "restart", n, func() { n.stop(ctx) }, func() { n.start(ctx) })
		}
	case crashes:
		for _, n := range turns {
			s.outage(ctx, "crash", n, n.kill, func() { n.start(ctx) })
		}
	case storageCrash:
		s.Away = min(s.Away, storageAway)
		s.outage(ctx, "storage crash", master, func() { must.Do(master.running[0].Kill()) },
			func() { master.running[0] = master.launch(ctx, master.programs[0]) })
	case quickRestart:
		s.Away = restartDelay
		kill := func() {
			master.kill()
			s.killed = time.Now()
		}
		s.outage(ctx, "crash and restart", master, kill, func() { master.start(ctx) })
	case frozenSlave:
		s.outage(ctx, "freeze", slave, func() { slave.signal(syscall.SIGSTOP) }, func() { slave.signal(syscall.SIGCONT) })
	case silentSlave:
		s.silence(ctx, slave)
	case silentMaster:
		s.silence(ctx, master)
	}
}

func (s *stage) silence(ctx context.Context, n *node) {
	s.outage(ctx, "silence", n, func() { must.Do(n.CutOff(ctx)) }, func() { must.Do(n.Reconnect(ctx)) })
}

// outage is a step in which a node is away. As in the manual, it ends as soon as the broker group is healthy again.
func (s *stage) outage(ctx context.Context, fault string, n *node, leave, comeBack func()) {
	role := "slave"
	if s.isMaster(ctx, n) {
		role = "master"
	}
	began := s.begin(fmt.Sprintf("%s of the %s %s", fault, role, n.Name))
	leave()
	s.say("%s is away after %.1f s", n.Name, time.Since(began.began).Seconds())
	must.Sleep(ctx, s.Away)
	comeBack()
	s.awaitHealth(ctx)
	for _, r := range s.measure(began, time.Now()) {
		s.say("so far, %s: %v", r.Family, r)
	}
}

func (s *stage) begin(name string) step {
	s.say("%s", name)
	s.steps = append(s.steps, step{name, time.Now()})
	return s.steps[len(s.steps)-1]
}
