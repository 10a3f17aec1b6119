package run

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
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
	balancer net.Listener // of calls
	front    *faults.Link // the balancer of connections, in the layout restarts
	relay    *relay       // in relayLayouts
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

func (s *site) start(ctx context.Context, layout string, r *rig.Run) {
	names, nodes, firstProxy, proxies := s.shape(layout)
	var storages, syncs []string
	for _, name := range names {
		l := r.KeyedLauncher(name)
		if s.rights {
			s.secure(l)
		}
		g := must.Get(l.Start(ctx, nodes,
			"autoCreateTopicEnable=false", "mappedFileSizeCommitLog=64MiB",
			// tx-commit keeps its transaction open for 5 s, and tx-rollback watches for a check for 15 s.
			"transactionTimeOut=10s", "transactionCheckInterval=10s"))
		s.groups = append(s.groups, g)
		for i := range g.Addrs {
			storages, syncs = append(storages, name+"/"+g.Addrs[i]), append(syncs, name+"/"+g.SyncAddrs[i])
		}
	}
	s.proxies = s.groups[0].Nodes[firstProxy:][:proxies]
	s.placeClassic(layout, names)
	for i, n := range s.proxies {
		must.Do(s.groups[0].AddProxy(ctx, n, append(s.classicSettings(i),
			"storages="+strings.Join(storages, ","), "configsyncs="+strings.Join(syncs, ","))...))
		s.awaitReady(ctx, n)
		s.endpoint = n.ProxyAddr
	}
	switch {
	case layout == one:
	case slices.Contains(relayLayouts, layout):
		s.startRelay(ctx, layout, r.Root)
	case layout == restarts:
		s.front = must.Get(s.groups[0].Link(s.proxy(0).ProxyAddr))
		s.endpoint = s.front.Addr()
	default:
		s.balancer = must.Get(new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0"))
		s.endpoint = s.balancer.Addr().String()
		go s.balanceCalls()
	}
}

func (s *site) close() {
	if s.relay != nil {
		s.relay.stop()
	}
	for _, l := range s.links {
		l.Close()
	}
	s.ports.Release()
	if s.balancer != nil {
		_ = s.balancer.Close() // the clients have ended
	}
}

func (s *site) proxy(turn uint32) *cluster.Node { return s.proxies[int(turn)%len(s.proxies)] }

// balanceCalls sends each call to the next proxy, so that none can rely on what a client has said before.
func (s *site) balanceCalls() {
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)
	silent := slog.NewLogLogger(slog.DiscardHandler, slog.LevelError) // clients cancel their streams
	server := &http.Server{Protocols: &h2c, ErrorLog: silent, Handler: inOrder(&httputil.ReverseProxy{
		Transport: &http.Transport{Protocols: &h2c}, ErrorLog: silent,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", s.proxy(s.turn.Add(1)).ProxyAddr
		},
	})}
	_ = server.Serve(s.balancer) // until close
}

// inOrder passes on a client's calls of SyncLiteSubscription one at a time. Node and Java 5.2.2 send an empty list at
// their start and do not wait for the answer. At a slower proxy it would undo the first subscription for 30 s.
func inOrder(next http.Handler) http.Handler {
	var locks sync.Map // by client id
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/SyncLiteSubscription") {
			lock, _ := locks.LoadOrStore(r.Header.Get("X-Mq-Client-Id"), new(sync.Mutex))
			mu, _ := lock.(*sync.Mutex)
			mu.Lock()
			defer mu.Unlock()
		}
		next.ServeHTTP(w, r)
	})
}

// restartProxies stops the proxy that has the clients and starts it again, until ctx ends.
func (s *site) restartProxies(ctx context.Context) (stops int) {
	for ; backoff.Sleep(ctx, 2*time.Second); stops++ {
		// As with any balancer that watches readiness, a proxy gets no new connections shortly before it stops.
		for _, link := range append([]*faults.Link{s.front}, s.links...) {
			link.SetTargets(s.proxy(uint32(stops + 1)).ProxyAddr)
		}
		n := s.proxy(uint32(stops))
		p := n.Process(cluster.Proxy)
		backoff.Sleep(ctx, 500*time.Millisecond)
		must.Do(p.Terminate(cluster.Patience))
		must.Do(p.Start())
		s.awaitReady(context.WithoutCancel(ctx), n)
	}
	return stops
}

// killMaster kills all processes of the master's node, and does not wait for the next master.
func (s *site) killMaster(ctx context.Context) {
	master := must.Get(s.groups[0].Ready(ctx))
	faults.Kill(s.groups[0].Nodes[master].Processes()...)
}

// awaitReady waits for a node's proxy, and for its group, which the restart of a broker disturbs.
func (s *site) awaitReady(ctx context.Context, n *cluster.Node) {
	must.Get(s.groups[0].Ready(ctx))
	must.Do(s.groups[0].Await(ctx, "a proxy",
		func() bool { return grpcx.CheckLocal(ctx, n.ProxyAddr, grpcx.TLS{}) == nil }))
}
