package main

import (
	"context"
	_ "embed" // Send.java
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	services "github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rocketmq"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/sleep"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

//go:embed Send.java
var sendJava []byte

const (
	proxyVersion = "5.5.0"
	// sendTime is the least length of a measurement: a JVM collects its garbage a few times in it.
	sendTime = 2 * time.Second
)

// Servers of RocketMQ 5's protocol.
const (
	toStub = iota
	toTandem
	toRocketMQ // its proxy in the master's process
	toApart    // its proxy in a process of its own, as Tandem's is
	servers
)

// server is all processes behind one endpoint.
type server struct {
	addr      string
	processes map[string]process
	start     time.Duration // until its first message was confirmed
}

// proxies is the servers and the official Java client. They live for the entire run, to stay warm.
type proxies struct {
	servers [servers]server
	java    rocket
	ends    []func()
}

// pid is a process of which no profile is taken.
type pid struct {
	self
	id int
}

func (p pid) PID() int { return p.id }

func (p *proxies) end() {
	if p != nil {
		p.java.end()
		for _, end := range p.ends {
			end()
		}
	}
}

func (v *revision) startProxies(ctx context.Context) (*proxies, error) {
	if v.proxies != nil {
		return v.proxies, nil
	}
	if err := rocketmq.Installed(); err != nil {
		return nil, err
	}
	p := new(proxies)
	v.proxies = p
	for _, start := range []func(context.Context, *revision) error{
		p.startStub, p.startTandem, p.startRocketMQ, p.startJava, p.warm,
	} {
		if err := start(ctx, v); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (p *proxies) startStub(ctx context.Context, _ *revision) error {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", spawn.Loopback(0))
	if err != nil {
		return err
	}
	s := grpc.NewServer(grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(window), grpc.NumStreamWorkers(64))
	v2.RegisterMessagingServiceServer(s, idle{})
	go s.Serve(l) //nolint:errcheck // its client would fail
	p.ends = append(p.ends, s.Stop)
	p.servers[toStub] = server{addr: l.Addr().String(), processes: map[string]process{"stub": self{}}}
	return nil
}

func (p *proxies) startTandem(ctx context.Context, v *revision) error {
	bin := v.onDisk() + "/"
	_, err := command(ctx, v.tree, "env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-o", bin,
		"./services/storage", "./services/configsync", "./services/proxy")
	if err != nil {
		return err
	}
	began := time.Now()
	c, err := services.Start(ctx, bin, v.folder(), 2, fmt.Sprint("mappedFileSizeCommitLog=", putFile))
	if err != nil {
		return err
	}
	p.ends = append(p.ends, c.Close)
	if err := c.AddTopic(ctx, proxyTopic, "NORMAL"); err != nil {
		return err
	}
	proxy, addr, err := c.AddProxy(ctx, 0)
	if err != nil {
		return err
	}
	s := &p.servers[toTandem]
	s.addr, s.processes = addr, map[string]process{}
	for _, one := range append(append(c.Storages, c.Syncs...), proxy) {
		s.processes[one.Name] = pid{id: one.PID()}
	}
	err = s.first(ctx)
	s.start = time.Since(began)
	return err
}

// first sends until a message is confirmed.
func (s *server) first(ctx context.Context) error {
	for began := time.Now(); ; {
		_, err := generate(ctx, s.addr, 0, 0)
		if err == nil || time.Since(began) > patience || !sleep.For(ctx, 10*time.Millisecond) {
			return err
		}
	}
}

// startRocketMQ starts a name server, the master with the proxy in its process, and a slave, which finds the master at
// once only in this order. After their first message it starts a second proxy, apart from the brokers.
func (p *proxies) startRocketMQ(ctx context.Context, v *revision) error {
	q, err := rocketmq.ResolveProxy(ctx, v.disk, proxyVersion)
	if err != nil {
		return err
	}
	port, err := v.ports.Take(1 + 3*rocketmq.ProxyPorts)
	if err != nil {
		return err
	}
	dir, s, heap := v.folder(), &p.servers[toRocketMQ], []string{"-Xms768m", "-Xmx768m", "-XX:-UsePerfData"}
	s.addr, s.processes = rocketmq.Endpoint(port+1), map[string]process{}
	both := strings.Join(brokerSettings(spawn.Loopback(port)), "\n")
	names, err1 := q.NameServer(dir+"/names", port, []string{"-Xmx128m"}, "bindAddress=127.0.0.1")
	master, err2 := q.Proxy(dir+"/master", dir+"/master/store", port+1, spawn.Loopback(port), heap,
		both, "brokerId=0", "brokerRole=SYNC_MASTER", "inSyncReplicas=2")
	slave, err3 := q.Broker(dir+"/slave", dir+"/slave/store", port+1+rocketmq.ProxyPorts, heap,
		both, "brokerId=1", "brokerRole=SLAVE")
	apart, err4 := q.ProxyApart(dir+"/apart", port+1+2*rocketmq.ProxyPorts, spawn.Loopback(port), heap)
	if err := errors.Join(err1, err2, err3, err4, writeTopic(dir+"/master/store/config")); err != nil {
		return err
	}
	if err := p.startAll(ctx, v, s, names, master, slave); err != nil {
		return err
	}
	p.servers[toApart] = server{addr: rocketmq.Endpoint(port + 1 + 2*rocketmq.ProxyPorts), processes: maps.Clone(s.processes)}
	return p.startAll(ctx, v, &p.servers[toApart], apart)
}

// startAll starts JVMs of a server one after the other, and sends its first message.
func (p *proxies) startAll(ctx context.Context, v *revision, s *server, cmds ...*exec.Cmd) error {
	began := time.Now()
	for _, cmd := range cmds {
		ready := rocketmq.Ready
		if slices.Contains(cmd.Args, "-pm") {
			ready = "startup successfully"
		}
		c, err := v.start(filepath.Base(cmd.Dir), cmd)
		if p.ends = append(p.ends, c.end); err == nil {
			err = c.printed(ctx, ready)
		}
		if err != nil {
			return err
		}
		s.processes[c.Name] = c
	}
	err := s.first(ctx)
	s.start = time.Since(began)
	return err
}

// writeTopic gives a broker the topic before it starts, so that the JVM of mqadmin does not count as its time.
func writeTopic(dir string) error {
	text := fmt.Appendf(nil, `{"topicConfigTable":{%[1]q:{"topicName":%[1]q,"readQueueNums":4,"writeQueueNums":4,
		"perm":6,"attributes":{"message.type":"NORMAL"}}}}`, proxyTopic)
	return errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "topics.json"), text, 0o600))
}

func (p *proxies) startJava(ctx context.Context, v *revision) error {
	java, err := clients.Install(ctx, clients.Java)
	source := filepath.Join(v.disk, "Send.java")
	if err := errors.Join(err, os.WriteFile(source, sendJava, 0o600)); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "java", "-Xms512m", "-Xmx512m", "-Duser.home="+v.disk, "-Drocketmq.log.level=WARN",
		"-cp", java.Classpath(), source)
	p.java.load, err = rocketmq.Connect(ctx, cmd, func() (err error) {
		p.java.client, err = v.start("java-client", cmd)
		return err
	})
	return err
}

// warm lets the JVMs compile. They do so in the time that the load leaves them, so most of it has few callers.
func (p *proxies) warm(ctx context.Context, v *revision) error {
	for _, step := range []struct {
		by                  sender
		to, callers, shares int
	}{
		{byJava, toStub, 4, 4},
		{byJava, toTandem, 64, 1},
		{byGo, toApart, 64, 4},
		{byGo, toApart, 2, 6},
		{byJava, toApart, 64, 3},
		{byJava, toApart, 1, 2},
		{byGo, toRocketMQ, 64, 4},
		{byGo, toRocketMQ, 2, 6},
		{byJava, toRocketMQ, 64, 3},
		{byJava, toRocketMQ, 1, 2},
	} {
		fmt.Fprint(os.Stderr, ".")
		if _, err := p.send(ctx, step.by, step.to, step.callers, v.warmUp*time.Duration(step.shares)/35); err != nil {
			return err
		}
	}
	return nil
}

type sender bool

const byJava, byGo sender = true, false

func (p *proxies) send(ctx context.Context, by sender, to, callers int, d time.Duration) (worker.Answer, error) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // stub and generator are in this process, whose heap is small
	if by == byJava {
		return p.java.measure(ctx, p.servers[to].addr, callers, d, bodySize)
	}
	return generate(ctx, p.servers[to].addr, callers, d)
}

// sendBy measures sends of 200 bytes. The CPU is that of the server alone.
func sendBy(by sender, to, callers int) measurement {
	return func(ctx context.Context, v *revision, name string) (map[string]float64, error) {
		p, err := v.startProxies(ctx)
		if err != nil {
			return nil, err
		}
		return v.watched(name, p.servers[to].processes, func() (worker.Answer, error) {
			return p.send(ctx, by, to, callers, max(v.time, sendTime))
		})
	}
}

// footprint measures the memory of all processes of a server, and repeats how long its only start took.
func footprint(of int) measurement {
	return func(ctx context.Context, v *revision, _ string) (map[string]float64, error) {
		p, err := v.startProxies(ctx)
		if err != nil {
			return nil, err
		}
		got := map[string]float64{firstMessage: p.servers[of].start.Seconds()}
		for _, one := range p.servers[of].processes {
			mib, err := services.Memory(one.PID())
			if err != nil {
				return nil, err
			}
			got[memoryMiB] += mib
		}
		return got, nil
	}
}
