package main

import (
	"context"
	_ "embed" // Applications.java
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

//go:embed Applications.java
var applicationsJava []byte

const (
	applicationsID = "applications"

	sendTopic, backlogTopic, orderedTopic = "benchmark", "backlog", "ordered"
	backlogSize, orderedSize              = 30_000, 2400
	// rareEvery is RARE_EVERY of Applications.java.
	rareEvery = 1000
)

// load is a command of Applications.java. In its topic and its command, # stands for a name that no load has had on
// that server: a consumer group reads a backlog only once.
type load struct {
	name    string
	topic   string
	count   int
	command string
	lasts   time.Duration // about; the length of a profile
}

var (
	send1   = load{"send1", sendTopic, 2000, "send 1 normal", 3 * time.Second}
	send64  = load{"send64", sendTopic, 15_000, "send 64 normal", 4 * time.Second}
	backlog = load{"backlog", backlogTopic, backlogSize, "drain # * 0", 10 * time.Second}
	tagged  = load{"tag", backlogTopic, backlogSize / rareEvery, "drain # rare 0", 3 * time.Second}
	fifo    = load{"fifo", orderedTopic, orderedSize, "drain " + orderedTopic + "-# * 5", 5 * time.Second}
	live    = load{"live", "#", 1000, "live #", 7 * time.Second}

	loads = []load{send1, send64, backlog, tagged, fifo, live}
	// fills make the backlogs that loads read.
	fills = map[string]load{
		backlogTopic: {topic: backlogTopic, count: backlogSize, command: "send 64 normal"},
		orderedTopic: {topic: orderedTopic, count: orderedSize, command: "send 16 fifo"},
	}
)

// Servers of RocketMQ 5's protocol.
const (
	toServices = "services"
	toBroker   = "broker"
	toSlave    = "slave" // the same brokers, with the client at the slave's node
	toStub     = "stub"
	toRocketMQ = "rocketmq"
)

var servers = []string{toServices, toBroker, toSlave, toStub, toRocketMQ}

// at names the probe of a load on a server.
func (l load) at(server string) string { return l.name + ", " + server }

// servers are those on which the load says something.
func (l load) servers() []string {
	return slices.DeleteFunc(slices.Clone(servers), func(s string) bool {
		return s == toSlave && l != live || s == toStub && l == tagged
	})
}

func applicationProbes() (all []probe) {
	for _, l := range loads {
		for _, server := range l.servers() {
			p := probe{l.at(server), l.measure(server), applications}
			if server == toRocketMQ {
				p.part = besideProxy
			}
			all = append(all, p)
		}
	}
	return all
}

// applicationRows hold each server against RocketMQ.
func applicationRows() (all []row) {
	goals := map[figure]goal{
		{send1.at(toBroker), perSecond}: 1.2, {send64.at(toBroker), perSecond}: 1.2, {backlog.at(toBroker), perSecond}: 2,
		{live.at(toBroker), p50}: 0.8, {live.at(toBroker), p99}: 1,
		{live.at(toSlave), p50}: 1.3, {live.at(toSlave), p99}: 1.5,
		{live.at(toServices), p50}: 1.3, {live.at(toServices), p99}: 1.5,
	}
	for _, l := range loads {
		goals[figure{l.at(toBroker), cpuEach}] = 0.45
		names := []string{perSecond, cpuEach}
		if l == live {
			names = []string{p50, p99, cpuEach}
		}
		for _, name := range names {
			for _, server := range l.servers() {
				if f := (figure{l.at(server), name}); server != toRocketMQ {
					all = append(all, row{applicationsID, f, figure{l.at(toRocketMQ), name}, goals[f]})
				}
			}
		}
	}
	return all
}

// narrow keeps, of the rows of applications and idle queues, those of some loads and servers; an empty list means all.
// Without RocketMQ the figures stand alone.
func narrow(chosen []row, loadList, serverList string) ([]row, error) {
	var names []string
	for _, l := range loads {
		names = append(names, l.name)
	}
	someLoads, errLoads := among("-loads", loadList, names)
	someServers, errServers := among("-servers", serverList, servers)
	var kept []row
	for _, r := range chosen {
		l, server, _ := strings.Cut(r.of.probe, ", ")
		if r.id == applicationsID && !slices.Contains(someServers, toRocketMQ) {
			r.beside, r.goal = figure{}, 0
		}
		if r.id != applicationsID && r.id != idleID ||
			slices.Contains(someServers, server) && (r.id == idleID || slices.Contains(someLoads, l)) {
			kept = append(kept, r)
		}
	}
	if err := errors.Join(errLoads, errServers); err != nil || len(kept) > 0 {
		return kept, err
	}
	return nil, errors.New("no row has these -loads and -servers; add a server of Tandem's, such as services")
}

func among(flag, list string, all []string) ([]string, error) {
	if list == "" {
		return all, nil
	}
	some := strings.Split(list, ",")
	for _, name := range some {
		if !slices.Contains(all, name) {
			return nil, fmt.Errorf("%s: %q is none of %s", flag, name, strings.Join(all, ", "))
		}
	}
	return some, nil
}

// measure measures the load on a server, which starts at its first load and then stays warm.
func (l load) measure(server string) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		if err := v.startJava(ctx); err != nil {
			return nil, err
		}
		s, err := v.site(ctx, server)
		if err != nil {
			return nil, err
		}
		if fill, ok := fills[l.topic]; ok && !s.filled[l.topic] {
			if _, err := fill.run(ctx, v.java, s.endpoint, ""); err != nil {
				return nil, err
			}
			s.filled[l.topic] = true
		}
		endpoint := s.endpoint
		if server == toSlave {
			endpoint = s.atSlave
		}
		return l.watch(ctx, v, name, s, endpoint)
	}
}

// watch runs the load, and adds the CPU of the server's processes.
func (l load) watch(
	ctx context.Context, v *revision, name string, s *site, endpoint string,
) (map[string]float64, error) {
	s.runs++
	return v.watchedFor(l.lasts, name, s.processes, func() (worker.Answer, error) {
		return l.run(ctx, v.java, endpoint, runName(s.runs))
	})
}

func (l load) run(ctx context.Context, java *rocketmq.Program, endpoint, fresh string) (worker.Answer, error) {
	command := strings.ReplaceAll(fmt.Sprint(l.topic, " ", l.count, " ", l.command), "#", fresh)
	answer, _, err := java.Ask(ctx, "%s %s", endpoint, command)
	if err != nil {
		return worker.Answer{}, err
	}
	var done, rate, median, tail float64
	if _, err := fmt.Sscan(answer, &done, &rate, &median, &tail); err != nil {
		return worker.Answer{}, fmt.Errorf("RocketMQ's client answers %q: %w", answer, err)
	}
	got := map[string]float64{"done": done, perSecond: rate, p50: median, p99: tail}
	maps.DeleteFunc(got, func(_ string, n float64) bool { return n == 0 })
	return worker.Answer{Number: got}, nil
}

// startJava starts the one JVM that is the client of all servers, unless it runs.
func (r *rig) startJava(ctx context.Context) error {
	if r.java != nil {
		return nil
	}
	if err := rocketmq.Installed(); err != nil {
		return absent{err}
	}
	java, err := clients.Install(ctx, clients.Java)
	source := filepath.Join(r.disk, "Applications.java")
	if err := errors.Join(err, os.WriteFile(source, applicationsJava, 0o600)); err != nil {
		return err
	}
	_, err = cluster.Output(ctx, "", "javac", "-Xlint:all,-path,-processing", "-Werror", "-cp", java.Classpath(), source)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "java", "-Xms1g", "-Xmx1g", "-Duser.home="+r.disk, "-Drocketmq.log.level=WARN",
		"-cp", r.disk+":"+java.Classpath(), "Applications")
	r.java, err = rocketmq.Connect(ctx, cmd, func() error {
		c, err := r.start("java-client", cmd)
		r.ends = append(r.ends, c.end)
		return err
	})
	return err
}
