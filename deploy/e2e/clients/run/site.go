package main

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// Layouts of a site.
const (
	one      = "one"      // one proxy before a master and its slave
	two      = "two"      // two proxies behind one address, which take the calls in turn
	brokers  = "brokers"  // the same before two broker groups
	restarts = "restarts" // two proxies behind one address, which take connections and are restarted in turn
	failover = "failover" // two proxies before a group of three, whose master is killed when the client asks for it
)

// site is what the clients run against.
type site struct {
	form     cluster.Form
	rights   bool
	endpoint string
	groups   []*cluster.Cluster
	proxies  []*cluster.Node
	balancer net.Listener
	turn     atomic.Uint32
	classic  []classicAddress // the first is the name server
	links    []*faults.Link   // the balancers of classic
	ports    *spawn.Ports
	traces   bool // their topic is there
}

// shape returns the broker groups of a layout, the nodes of each, and the nodes of the first that have a proxy.
func (s *site) shape(layout string) (names []string, nodes, firstProxy, proxies int) {
	names, nodes, proxies = []string{"a"}, 2, 2
	switch layout {
	case one:
		proxies = 1
	case brokers:
		names = append(names, "b")
	case failover:
		nodes, firstProxy = 3, 1 // node 0 is the master
	case restarts:
		if s.form != cluster.Services { // a storage stops with each proxy, and only a group of three goes on without one
			nodes = 3
		}
	}
	return names, nodes, firstProxy, proxies
}

func (s *site) start(ctx context.Context, layout, bin, dir string) (err error) {
	names, nodes, firstProxy, proxies := s.shape(layout)
	var storages, syncs []string
	for _, name := range names {
		l := cluster.NewLauncher(bin, filepath.Join(dir, name))
		if l.Form = s.form; s.rights {
			if err := s.secure(l); err != nil {
				return err
			}
		}
		g, err := l.Start(ctx, nodes,
			"autoCreateTopicEnable=false", "mappedFileSizeCommitLog=64MiB",
			// tx-commit keeps its transaction open for 5 s, and tx-rollback watches for a check for 15 s.
			"transactionTimeOut=10s", "transactionCheckInterval=10s")
		if s.groups = append(s.groups, g); err != nil {
			return err
		}
		for i := range g.Addrs {
			storages, syncs = append(storages, name+"/"+g.Addrs[i]), append(syncs, name+"/"+g.SyncAddrs[i])
		}
	}
	s.proxies = s.groups[0].Nodes[firstProxy:][:proxies]
	if err := s.placeClassic(layout, names); err != nil {
		return err
	}
	for i, n := range s.proxies {
		err := s.groups[0].AddProxy(ctx, n, append(s.classicSettings(i),
			"storages="+strings.Join(storages, ","), "configsyncs="+strings.Join(syncs, ","))...)
		if err == nil {
			err = s.awaitReady(ctx, n)
		}
		if s.endpoint = n.ProxyAddr; err != nil {
			return err
		}
	}
	if layout == one {
		return nil
	}
	if s.balancer, err = new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0"); err != nil {
		return err
	}
	if s.endpoint = s.balancer.Addr().String(); layout == restarts {
		go balanceConnections(ctx, s.balancer, func() string { return s.proxy(s.turn.Load()).ProxyAddr })
	} else {
		go s.balanceCalls()
	}
	return nil
}

func (s *site) close() {
	for _, l := range s.links {
		l.Close()
	}
	s.ports.Release()
	if s.balancer != nil {
		_ = s.balancer.Close() // the clients have ended
	}
	for _, g := range s.groups {
		_ = g.Close() // nothing is sent any more
	}
}

func (s *site) proxy(turn uint32) *cluster.Node { return s.proxies[int(turn)%len(s.proxies)] }

// balanceCalls sends each call to the next proxy, so that none can rely on what a client has said before.
func (s *site) balanceCalls() {
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)
	silent := slog.NewLogLogger(slog.DiscardHandler, slog.LevelError) // clients cancel their streams
	server := &http.Server{Protocols: &h2c, ErrorLog: silent, Handler: &httputil.ReverseProxy{
		Transport: &http.Transport{Protocols: &h2c}, ErrorLog: silent,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", s.proxy(s.turn.Add(1)).ProxyAddr
		},
	}}
	_ = server.Serve(s.balancer) // until close
}

// balanceConnections passes each connection to the proxy whose turn it is. As with any balancer that watches
// readiness, a proxy gets no new connections shortly before it stops.
func balanceConnections(ctx context.Context, ln net.Listener, next func() string) {
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // the client reports what is lost
		_ = to.Close()
	}
	for in, err := ln.Accept(); err == nil; in, err = ln.Accept() {
		out, err := new(net.Dialer).DialContext(ctx, "tcp", next())
		if err != nil {
			_ = in.Close()
			continue
		}
		go pass(in, out)
		go pass(out, in)
	}
}

// restartProxies stops the proxy that has the clients and starts it again, until ctx ends.
func (s *site) restartProxies(ctx context.Context) (stops int, err error) {
	for ; err == nil && backoff.Sleep(ctx, 2*time.Second); stops++ {
		n := s.proxy(s.turn.Add(1) - 1)
		p := n.Process(cluster.Proxy)
		backoff.Sleep(ctx, 500*time.Millisecond)
		if err = cmp.Or(p.Terminate(cluster.Patience), p.Start()); err == nil {
			err = s.awaitReady(context.WithoutCancel(ctx), n)
		}
	}
	return stops, err
}

// killMaster kills all processes of the master's node, and does not wait for the next master.
func (s *site) killMaster(ctx context.Context) error {
	master, err := s.groups[0].Ready(ctx)
	if err != nil {
		return err
	}
	for _, p := range s.groups[0].Nodes[master].Processes() {
		p.Kill()
	}
	return nil
}

// awaitReady waits for a node's proxy, and for its group, which the restart of a broker disturbs.
func (s *site) awaitReady(ctx context.Context, n *cluster.Node) error {
	if _, err := s.groups[0].Ready(ctx); err != nil {
		return err
	}
	return s.groups[0].Await(ctx, "a proxy",
		func() bool { return grpcx.CheckLocal(ctx, n.ProxyAddr, grpcx.TLS{}) == nil })
}
