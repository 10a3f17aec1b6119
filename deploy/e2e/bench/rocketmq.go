package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// The versions of RocketMQ: beside Tandem's own client, and with its proxy beside Tandem's.
const rocketVersion, proxyVersion = "5.3.3", "5.5.0"

// rocketFlags are the flags of rocketVersion's JVMs, which have as much memory as they need.
var rocketFlags = []string{"-Xms1g", "-Xmx1g", "-XX:MaxDirectMemorySize=1g", "-XX:-UsePerfData"}

// javaProgram is a JVM with one of RocketMQ's clients, which takes commands.
type javaProgram struct {
	process *spawn.Process
	program *rocketmq.Program
}

func (r *testbed) startProgram(ctx context.Context, name string, cmd *exec.Cmd) (j javaProgram) {
	j.program = must.Get(rocketmq.Connect(ctx, cmd, func() error {
		return must.Try(func() { j.process = r.start(name, cmd) })
	}))
	return j
}

func (j javaProgram) ask(ctx context.Context, command string) (string, error) {
	ctx, cancel := withPatience(ctx)
	defer cancel()
	answer, _, err := j.program.Ask(ctx, "%s", command)
	if ctx.Err() != nil {
		_ = j.process.Kill() // its late answer would be taken for the answer to the next command
	}
	return answer, err
}

// numbers reads the answer to a command.
func (j javaProgram) numbers(ctx context.Context, command string, into ...any) error {
	answer, err := j.ask(ctx, command)
	if err != nil {
		return err
	}
	if _, err := fmt.Sscan(answer, into...); err != nil {
		return fmt.Errorf("RocketMQ's client answers %q: %w", answer, err)
	}
	return nil
}

// awaitSlave repeats a send until it is confirmed. RocketMQ's slave asks for its master every 10 s.
func (j javaProgram) awaitSlave(ctx context.Context, send func() error) {
	ctx, cancel := withPatience(ctx)
	defer cancel()
	var last error
	err := j.process.Await(ctx, "a confirmed message", func() (bool, error) {
		last = send()
		return last == nil, nil
	})
	must.Do(errors.Join(err, last))
}

// rocketLayout says how RocketMQ differs from a plain pair.
type rocketLayout struct {
	proxy bool // There is a proxy, and the master has the tables of the loads.
	apart bool // That proxy has a process of its own, and serves all clients. Else it is inside the master.
	zones bool // The slave replicates through a zoneLink.
}

// startRocketMQ starts a name server, a sync master and a slave, which finds the master at once only in this order.
func (r *testbed) startRocketMQ(
	ctx context.Context, q *rocketmq.RocketMQ, flags []string, layout rocketLayout, settings ...string,
) *site {
	r.say("starting RocketMQ %s", q.Version)
	s, servers := newSite(), q.Servers(r.folder(&r.inPart))
	r.inPart.atEnd(func() error { return must.Try(servers.Close) })
	// RocketMQ's defaults, but for what a busy machine would make it refuse. Consumers of the proxy need the timer.
	both := strings.Join(append([]string{
		fmt.Sprint("mappedFileSizeCommitLog=", putFile), fmt.Sprint("timerWheelEnable=", layout.proxy),
		"osPageCacheBusyTimeOutMills=20000", "waitTimeMillsInSendQueue=15000", "diskMaxUsedSpaceRatio=95",
		"cleanFileForciblyEnable=false",
	}, settings...), "\n")
	servers.StartNameServer(ctx, []string{"-Xmx128m"})
	startMaster := servers.StartBroker
	if layout.proxy {
		r.writeTables(servers.Store("master") + "/config")
	}
	if layout.proxy && !layout.apart {
		startMaster = servers.StartBrokerWithProxy
	}
	// In 5.x a sync master waits for no slave unless its configuration says that the master and one more are required.
	master := startMaster(ctx, "master", flags, both, "brokerId=0", "brokerRole=SYNC_MASTER", "inSyncReplicas=2")
	ofSlave := []string{both, "brokerId=1", "brokerRole=SLAVE"}
	if layout.zones {
		s.link = startZoneLink(ctx, &r.inPart, master.HAAddr)
		ofSlave = append(ofSlave, "haMasterAddress="+s.link.addr)
	}
	slave := servers.StartBroker(ctx, "slave", flags, ofSlave...)
	servers.Await(ctx)
	if layout.zones { // In 5.5, haMasterAddress only keeps the slave from using the name server's address.
		connected, leave := withPatience(ctx)
		defer leave()
		must.Dof(light.NewConn(connected, slave.Addr).SetMaster(master.Addr, s.link.addr), "tell the slave its master")
	}
	s.nameServer, s.broker, s.endpoint = servers.NameServer, master.Addr, master.Endpoint
	if layout.apart {
		proxy := startSeparateProxy(ctx, servers, flags)
		s.nameServer, s.broker, s.endpoint = proxy.Remoting, proxy.Remoting, proxy.Endpoint
	}
	for _, server := range servers.All {
		s.processes[server.Name] = unprofiled(server.PID())
	}
	s.log, s.store = servers.Store("master")+"/commitlog", s.processes["master"]
	for _, name := range []string{"master", "slave"} {
		s.nodes = append(s.nodes, siteNode{servers.Store(name), processes{name: s.processes[name]}})
	}
	return s
}

// startSeparateProxy first waits until the name server knows the master, because the proxy would end otherwise.
func startSeparateProxy(ctx context.Context, servers *rocketmq.Servers, flags []string) *rocketmq.Server {
	connected, leave := withPatience(ctx)
	defer leave()
	names := light.NewConn(connected, servers.NameServer)
	must.Do(wait.Limit{Patience: cluster.Patience, Pause: 50 * time.Millisecond}.For(connected, "the master's route",
		func(context.Context) error { return names.KnowsTopic(sendTopic) }))
	proxy := servers.StartProxy(ctx, flags)
	servers.Await(ctx)
	return proxy
}

// rocket is RocketMQ without a proxy, and its own client.
type rocket struct {
	*site
	client javaProgram
}

// rocket returns this part's RocketMQ.
func (r *testbed) rocket(ctx context.Context) rocket {
	return shared(&r.inPart, "RocketMQ", func() (q rocket) {
		home := r.folder(&r.inPart)
		must.Do(errors.Join(rocketmq.Installed(), os.Mkdir(home, 0o755)))
		version := rocketmq.Resolve(ctx, r.dir, rocketVersion)
		q.site = r.startRocketMQ(ctx, version, rocketFlags, rocketLayout{})
		q.client = r.startProgram(ctx, "Load", version.Load(home, rocketFlags, q.nameServer))
		q.client.awaitSlave(ctx, func() error {
			status, err := q.client.ask(ctx, "ready")
			if err == nil && status != "SEND_OK" {
				err = fmt.Errorf("a send is answered %s", status)
			}
			return err
		})
		return q
	})
}

// measure has the client run a command of Load.java that answers with a count and percentiles.
func (q rocket) measure(
	ctx context.Context, v *revision, name string, servers processes, verb string, callers, n int,
) figures {
	return v.watched(name, v.time, servers.with(unprofiled(q.client.process.PID())), func() (worker.Answer, error) {
		var done, median, tail float64
		command := fmt.Sprintf("%s %d %d %d", verb, callers, v.time.Milliseconds(), n)
		err := q.client.numbers(ctx, command, &done, &median, &tail)
		a := worker.Rated(done, v.time, median, tail)
		a.Number["done"] = done * 1.1 // Load.java begins with a tenth of the time that does not count
		return a, err
	})
}

// rocketPut measures sends of 200 bytes by threads of RocketMQ's own client.
func rocketPut(callers int) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		q := v.rocket(ctx)
		brokers := processes{"master": q.processes["master"], "slave": q.processes["slave"]}
		return q.measure(ctx, v, name, brokers, "load", callers, bodySize)
	}
}
