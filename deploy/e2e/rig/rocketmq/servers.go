package rocketmq

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const (
	// proxyReady is what a proxy prints when it is up.
	proxyReady = "startup successfully"
	// startWithin bounds the start of one server.
	startWithin = 2 * time.Minute
)

// LiteSettings let a broker have lite topics.
var LiteSettings = []string{"enableLmq=true", "enableMultiDispatch=true"}

// Server is a process of RocketMQ.
type Server struct {
	*spawn.Process
	Addr     string // where a name server or a broker serves the classic protocol
	HAAddr   string // where a broker serves its slaves
	Endpoint string // where a proxy serves gRPC clients
	Remoting string // where a separate proxy serves classic clients, also as their name server
	ready    string // what it prints when it is up
}

// Servers runs RocketMQ on free ports of this machine. A start waits until the previous server is up, but not for the
// new one: Await does that. The flags of a start are JVM flags.
type Servers struct {
	All        []*Server
	NameServer string // its address, once it is started; later brokers and proxies use it

	version *RocketMQ
	dir     string
	ports   *spawn.Ports
}

// Servers returns an empty set of servers, each of which gets a folder and a log in dir. The caller closes it.
func (q *RocketMQ) Servers(dir string) *Servers {
	return &Servers{version: q, dir: dir, ports: spawn.NewPorts()}
}

// Store returns the store's folder of the broker with this name.
func (s *Servers) Store(name string) string { return filepath.Join(s.dir, name, "store") }

// StartNameServer starts the name server.
func (s *Servers) StartNameServer(ctx context.Context, flags []string) {
	port := must.Get(s.ports.Take(1))
	s.NameServer = spawn.Loopback(port)
	cmd := s.version.NameServer(filepath.Join(s.dir, "names"), port, flags, "bindAddress=127.0.0.1")
	s.start(ctx, cmd, Server{Addr: s.NameServer, ready: Ready})
}

// StartBroker starts a broker with these settings.
func (s *Servers) StartBroker(ctx context.Context, name string, flags []string, settings ...string) *Server {
	cmd, addr, haAddr := s.broker(name, flags, settings)
	return s.start(ctx, cmd, Server{Addr: addr, HAAddr: haAddr, ready: Ready})
}

// StartBrokerWithProxy starts a broker that has the proxy in its process. It needs ResolveProxy.
func (s *Servers) StartBrokerWithProxy(ctx context.Context, name string, flags []string, settings ...string) *Server {
	broker, addr, haAddr := s.broker(name, flags, settings)
	cmd, endpoint, _ := s.proxy(name, flags, "-pm", "local", "-bc", filepath.Join(broker.Dir, "broker.conf"))
	return s.start(ctx, cmd, Server{Addr: addr, HAAddr: haAddr, Endpoint: endpoint, ready: proxyReady})
}

// StartProxy starts a proxy in a process of its own. Only such a proxy can receive from lite topics.
func (s *Servers) StartProxy(ctx context.Context, flags []string) *Server {
	cmd, endpoint, remoting := s.proxy("proxy", flags, "-pm", "cluster")
	return s.start(ctx, cmd, Server{Endpoint: endpoint, Remoting: remoting, ready: proxyReady})
}

func (s *Servers) broker(name string, flags, settings []string) (cmd *exec.Cmd, addr, haAddr string) {
	if s.NameServer != "" {
		settings = append([]string{"namesrvAddr=" + s.NameServer}, settings...)
	}
	port := must.Get(s.ports.Take(BrokerPorts))
	addr, haAddr = Addresses(port)
	return s.version.Broker(filepath.Join(s.dir, name), s.Store(name), port, flags, settings...), addr, haAddr
}

func (s *Servers) proxy(name string, flags []string, mode ...string) (cmd *exec.Cmd, endpoint, remoting string) {
	dir, port := filepath.Join(s.dir, name), must.Get(s.ports.Take(2))
	conf := write(dir, "proxy.json",
		`{"rocketMQClusterName": "tandem", "localServeAddr": "127.0.0.1", "remotingAccessAddr": "127.0.0.1",`,
		fmt.Sprintf(`"grpcServerPort": %d, "remotingListenPort": %d}`, port, port+1))
	args := []string{"org.apache.rocketmq.proxy.ProxyStartup", "-pc", conf, "-n", s.NameServer}
	return s.version.Java(dir, flags, append(args, mode...)...), spawn.Loopback(port), spawn.Loopback(port + 1)
}

func (s *Servers) start(ctx context.Context, cmd *exec.Cmd, server Server) *Server {
	s.Await(ctx)
	server.Process = must.Get(spawn.Start(filepath.Base(cmd.Dir), cmd.Dir+".log", cmd))
	s.All = append(s.All, &server)
	return &server
}

// Await waits until all servers are up.
func (s *Servers) Await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	for _, server := range s.All {
		must.Do(server.Printed(ctx, server.ready))
	}
}

// Close kills the servers. Their files stay.
func (s *Servers) Close() {
	for _, server := range s.All {
		_ = server.Kill() // it may have ended by itself
	}
	s.ports.Release()
}
