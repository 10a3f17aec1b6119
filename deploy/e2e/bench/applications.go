package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
)

const (
	applicationsID, classicID = "applications", "classic"

	sendTopic, backlogTopic, orderedTopic = "benchmark", "backlog", "ordered"
	// classicTopic has a longer backlog, since the classic client would be through the other within a second.
	classicTopic                          = "classic"
	backlogSize, orderedSize, classicSize = 30_000, 2400, 100_000
	// rareEvery is RARE_EVERY of Loads.java.
	rareEvery = 1000
	// firstSends do not count: with them a new server makes its queues and its next log file.
	firstSends = 5000
	// widePull is how many messages all servers allow in the answer to a pull. Only the load wide asks for so many.
	widePull = "256"
)

// javaClient is one of RocketMQ's, with the class of the program that makes the loads by it.
type javaClient struct{ rows, name, class string }

var (
	byGRPC    = javaClient{applicationsID, clients.Java, "GrpcLoads"}
	byClassic = javaClient{classicID, clients.Classic, "ClassicLoads"}
)

// load is a command of Loads.java. In its topic and its command, # stands for a name that no load has had on
// that server: a consumer group reads a backlog only once.
type load struct {
	client  javaClient
	name    string
	topic   string
	count   int
	command string
	lasts   time.Duration // about; the length of a profile
}

var (
	send1   = load{byGRPC, "send1", sendTopic, 2000, "send 1 normal", 3 * time.Second}
	send64  = load{byGRPC, "send64", sendTopic, 15_000, "send 64 normal", 4 * time.Second}
	backlog = load{byGRPC, "backlog", backlogTopic, backlogSize, "drain # * 0", 10 * time.Second}
	tagged  = load{byGRPC, "tag", backlogTopic, backlogSize / rareEvery, "drain # rare 0", 3 * time.Second}
	fifo    = load{byGRPC, "fifo", orderedTopic, orderedSize, "drain " + orderedTopic + "-# * 5", 5 * time.Second}
	live    = load{byGRPC, "live", "#", 1000, "live #", 7 * time.Second}

	classicSend1   = load{byClassic, send1.name, sendTopic, 3000, send1.command, 2 * time.Second}
	classicSend64  = load{byClassic, send64.name, sendTopic, 30_000, send64.command, 2 * time.Second}
	classicBacklog = load{byClassic, backlog.name, classicTopic, classicSize, backlog.command, 3 * time.Second}
	classicWide    = load{byClassic, "wide", classicTopic, classicSize, "drain # * 0 " + widePull, 3 * time.Second}
	classicLive    = load{byClassic, live.name, live.topic, live.count, live.command, 5 * time.Second}

	loads = []load{
		send1, send64, backlog, tagged, fifo, live,
		classicSend1, classicSend64, classicBacklog, classicWide, classicLive,
	}
	// fills make the backlogs that loads read.
	fills = map[string]load{
		backlogTopic: {client: byGRPC, topic: backlogTopic, count: backlogSize, command: send64.command},
		orderedTopic: {client: byGRPC, topic: orderedTopic, count: orderedSize, command: "send 16 fifo"},
		classicTopic: {client: byClassic, topic: classicTopic, count: classicSize, command: send64.command},
	}
)

// Servers of RocketMQ's clients.
const (
	toServices = "services"
	toBroker   = "broker"
	toSlave    = "slave" // the same brokers, with the client at the slave's node
	toRocketMQ = "rocketmq"
	toScratch  = "scratch" // brokers that only warm the clients, and are never measured

	// toRocketProxy is RocketMQ with its proxy in a process of its own. It gets only some loads of sends.
	toRocketProxy = "rocketmq-proxy"
)

var servers = []string{toServices, toBroker, toSlave, toRocketMQ, toRocketProxy}

func isRocketMQ(server string) bool { return server == toRocketMQ || server == toRocketProxy }

// at names the probe of a load on a server.
func (l load) at(server string) string {
	if l.client == byClassic {
		return classicID + " " + l.name + ", " + server
	}
	return l.name + ", " + server
}

// servers are those on which the load says something.
func (l load) servers() []string {
	if l.client.rows == rightsID {
		return []string{toBroker, toGuarded}
	}
	return slices.DeleteFunc(slices.Clone(servers), func(s string) bool {
		return s == toSlave && l != live || s == toRocketProxy && l != classicSend1 && l != classicSend64
	})
}

func (l load) probe(server string) probe {
	if isRocketMQ(server) {
		return probe{l.at(server), l.measure(server), besideProxy}
	}
	return probe{l.at(server), l.measure(server), applications}
}

func applicationProbes() (all []probe) {
	for _, l := range slices.Concat(loads, steadyLoads, signedLoads) {
		for _, server := range l.servers() {
			all = append(all, l.probe(server))
			if server == toBroker && slices.Contains(windowLoads, l) { // right after what it is compared with
				all = append(all, l.probe(toWindowed))
			}
		}
	}
	return append(all, protectedProbes()...)
}

// applicationGoals are bounds of the ratio to RocketMQ.
func applicationGoals() map[figure]goal {
	goals := map[figure]goal{
		{send1.at(toBroker), perSecond}: 1.2, {send64.at(toBroker), perSecond}: 1.2,
		{backlog.at(toBroker), perSecond}: 2.5,
		{live.at(toBroker), p50}:          0.7, {live.at(toBroker), p99}: 0.7,
		{live.at(toSlave), p50}: 1.3, {live.at(toSlave), p99}: 1.5,
		{live.at(toServices), p50}: 1.3, {live.at(toServices), p99}: 1.5,

		{classicSend1.at(toBroker), perSecond}: 1.3, {classicSend64.at(toBroker), perSecond}: 1.4,
		{classicBacklog.at(toBroker), perSecond}: 1.1, {classicBacklog.at(toServices), perSecond}: 1.1,
		{classicWide.at(toBroker), perSecond}: 1, {classicWide.at(toServices), perSecond}: 1,
		{classicLive.at(toBroker), p50}: 0.75, {classicLive.at(toBroker), p99}: 0.75,
	}
	for _, l := range loads {
		goals[figure{l.at(toBroker), cpuEach}] = map[javaClient]goal{byGRPC: 0.45, byClassic: 0.5}[l.client]
		if l.topic == sendTopic {
			goals[figure{l.at(toServices), perSecond}] = map[javaClient]goal{byGRPC: 0.9, byClassic: 1}[l.client]
		}
	}
	return goals
}

// over holds a figure of the load on a server against RocketMQ.
func (l load) over(server, name string) row {
	f := figure{l.at(server), name}
	return row{l.client.rows, f, figure{l.at(toRocketMQ), name}, applicationGoals()[f]}
}

func applicationRows() (all []row) {
	for _, l := range loads {
		names := []string{perSecond, cpuEach}
		if l.name == live.name {
			names = []string{p50, p99, cpuEach}
		}
		for _, name := range names {
			for _, server := range l.servers() {
				if !isRocketMQ(server) {
					all = append(all, l.over(server, name))
				}
			}
		}
	}
	return all
}

// narrow limits the rows of production, Java clients, features, idle queues, windows and protected to some loads and
// servers; an empty list means all. Without RocketMQ the figures stand alone.
func narrow(chosen []row, loadList, serverList string) ([]row, error) {
	someLoads, errLoads := among("-loads", loadList, loadNames())
	someServers, errServers := among("-servers", serverList, servers)
	var kept []row
	for _, r := range chosen {
		l, server, _ := strings.Cut(strings.TrimPrefix(r.of.probe, classicID+" "), ", ")
		if r.id == productionID && !isLight(r.of.probe) && !strings.HasPrefix(r.of.probe, classicID) {
			l = grpcPrefix + l
		}
		ofFeatures := r.id == featuresID || r.id == durableID || r.id == defaultsID
		if ofFeatures {
			_, l, _ = strings.Cut(l, " ")
		}
		overRocket := r.id == applicationsID || r.id == classicID || r.id == productionID || ofFeatures
		if r.overProxy() && !slices.Contains(someServers, toRocketProxy) {
			continue
		}
		if overRocket && !r.overProxy() && !slices.Contains(someServers, toRocketMQ) {
			r.beside, r.goal = figure{}, 0
		}
		keep := true
		switch {
		case overRocket:
			keep = slices.Contains(someServers, server) && slices.Contains(someLoads, l)
		case r.id == idleID, r.id == restID:
			keep = slices.Contains(someServers, server)
		case r.id == protectedID:
			form := strings.TrimSuffix(server, withClusterKey)
			keep = slices.Contains(someServers, form) && slices.Contains(someLoads, l)
		case r.id == dedupID:
			keep = slices.Contains(someLoads, dedupLoad(l))
		}
		if keep {
			kept = append(kept, r)
		}
	}
	if err := errors.Join(errLoads, errServers); err != nil || len(kept) > 0 {
		return kept, err
	}
	return nil, errors.New("no row has these -loads and -servers; add a server of Tandem's, such as services")
}

// loadNames returns what -loads accepts.
func loadNames() (names []string) {
	add := func(some ...string) {
		for _, name := range some {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	for _, l := range loads {
		add(l.name)
	}
	for _, l := range lightLoads() {
		add(l.name)
	}
	add(steadyLoad, grpcPrefix+send1.name, grpcPrefix+send64.name, grpcPrefix+backlog.name, grpcPrefix+steadyLoad,
		putLoad, largeLoad)
	for _, f := range features {
		add(f.name)
	}
	return names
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

// measure measures the load on a server, which starts at its first load and then runs until the end of the part.
func (l load) measure(server string) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		j := v.java(ctx, l.client)
		if l.client.name == clients.Classic {
			v.needs(classicPackage)
		}
		s := v.site(ctx, server, l.client)
		endpoint := s.endpointOf(l.client)
		first := load{client: l.client, topic: sendTopic, count: firstSends, command: send64.command}
		for _, fill := range []load{first, fills[l.topic]} {
			if fill.count == 0 || s.filled[fill] {
				continue
			}
			v.say("sending %d messages to the topic %s at %s", fill.count, fill.topic, server)
			must.Get(fill.run(ctx, j, endpoint, ""))
			s.filled[fill] = true
			s.settle(ctx)
		}
		if server == toSlave {
			endpoint = s.atSlave
		}
		defer s.settle(ctx)
		ofProduction := func(r row) bool { return r.id == productionID && (r.of.probe == name || r.beside.probe == name) }
		if l.topic == sendTopic && slices.ContainsFunc(v.chosen, ofProduction) {
			v.needs(classicPackage)
			defer s.noteUnread(ctx, s.logEnd(ctx))
		}
		if l.name == steadyLoad {
			return l.watchSteady(ctx, v, name, s, endpoint)
		}
		return l.watch(ctx, v, name, s, endpoint)
	}
}

// watch runs the load, and adds the CPU of the server's processes, and apart from it the client's.
func (l load) watch(ctx context.Context, v *revision, name string, s *site, endpoint string) figures {
	j := v.java(ctx, l.client)
	if l.needsName() {
		s.runs++
	}
	got := v.watched(name, l.lasts, s.processes.with(unprofiled(j.process.PID())), func() (worker.Answer, error) {
		return l.run(ctx, j, endpoint, runName(s.runs))
	})
	got[cpuEach] -= got[clientCPU]
	return got
}

func (l load) needsName() bool { return strings.Contains(l.command, "#") }

func (l load) run(ctx context.Context, j javaProgram, endpoint, fresh string) (worker.Answer, error) {
	command := strings.ReplaceAll(fmt.Sprint(endpoint, " ", l.topic, " ", l.count, " ", l.command), "#", fresh)
	var done, rate, median, tail float64
	err := j.numbers(ctx, command, &done, &rate, &median, &tail)
	got := figures{"done": done, perSecond: rate, p50: median, p99: tail}
	maps.DeleteFunc(got, func(_ string, n float64) bool { return n == 0 })
	return worker.Answer{Number: got}, err
}

// java returns the one JVM that is this client of all servers of the part.
func (r *testbed) java(ctx context.Context, client javaClient) javaProgram {
	return shared(&r.inPart, fmt.Sprint(client), func() javaProgram {
		if err := rocketmq.Installed(); err != nil {
			must.Do(absent{err})
		}
		cmd := clients.Loads(ctx, r.folder(&r.inPart), client.name)
		if client.rows == rightsID || r.secure {
			cmd.Env = append(os.Environ(), "TANDEM_ACCESS_KEY="+account, "TANDEM_SECRET_KEY="+secret)
		}
		return r.startProgram(ctx, client.class, cmd)
	})
}
