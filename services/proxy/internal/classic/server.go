package classic

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/clients"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/groups"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/mqadmin"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/nameserver"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/pulls"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/sends"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// Options are the settings of a Server.
type Options struct {
	// Advertise has the host:port at which clients reach a broker group, by its name; "" stands for all other groups.
	Advertise map[string]string
	// Network looks up the hosts of Advertise.
	Network *network.Network
	// PortsWithoutAdvertise are the ports whose clients reach the proxy directly, so Advertise does not apply to them.
	PortsWithoutAdvertise []int
	// PortByBroker has the port that serves only one broker group, by its name.
	PortByBroker map[string]uint16
	// AutoCreateTopics lets a send create its topic, with at most DefaultQueueCount queues in each broker group.
	AutoCreateTopics  bool
	DefaultQueueCount int32
	// AllowAdminChanges serves the requests that change topics, groups and offsets, also where rights are not enforced.
	AllowAdminChanges bool
	MaxPullMessages   int32 // messages in the answer to a pull
	// MaxPullBytes bounds the records in that answer; the first may have more.
	MaxPullBytes int32
	MaxBody      int   // the most bytes in the body of a send
	MaxMemory    int64 // bytes that all connections may hold
	// ClientSendTimeout is the time that producers give a send.
	ClientSendTimeout time.Duration
	// Tracer makes the spans of sends and changes; nil: no spans are exported.
	Tracer trace.Tracer
	// OnVIPRouteQuery is called before a route goes to a client that uses the VIP channel by default; may be nil.
	OnVIPRouteQuery func()
	// ProxyView returns what is known of the proxies that routes may name.
	ProxyView func(context.Context) *peers.View
	// IsIsolatedFromPeers reports whether the proxy is isolated and hears from no other proxy.
	IsIsolatedFromPeers func() bool

	Log   *slog.Logger
	Meter metric.Meter
}

// Port describes an additional port on which the server listens.
type Port struct {
	// BrokerName names the broker group that its requests mean; empty: any.
	BrokerName string
	// VIP says that it lies two below a port that routes name. Java clients with the VIP channel send everything but
	// their heartbeats and pulls there.
	VIP bool
}

// Server serves connections. Its methods may be called concurrently, Run once.
type Server struct {
	opts         Options
	env          *requests.Env
	requestTypes map[int32]*requests.Type

	nameServer *nameserver.Service
	clients    *clients.Service
	groups     *groups.Service
	pulls      *pulls.Service
	sends      *sends.Service

	mu           sync.Mutex // guards the following, and the beginning of the stop
	conns        map[*conn]bool
	refusesConns bool // is set by SetRefusingConns
	connReaders  sync.WaitGroup
}

// New makes a server for the requests of producers, consumers and tools. It fails if a request declares no right.
func New(o Options, c *core.Core) (*Server, error) {
	env := newEnv(o, c)
	s := &Server{opts: o, env: env, conns: map[*conn]bool{}, clients: clients.New(env)}
	s.nameServer = nameserver.New(nameserver.Options{
		AutoCreateTopics: o.AutoCreateTopics, DefaultQueueCount: o.DefaultQueueCount,
		OnVIPRouteQuery: o.OnVIPRouteQuery, ProxyView: o.ProxyView, IsIsolatedFromPeers: o.IsIsolatedFromPeers,
	}, env, partsOfConns(s, routesOf))
	s.groups = groups.New(env, s.nameServer.TopicForRoute)
	s.pulls = pulls.New(pulls.Options{MaxPullMessages: o.MaxPullMessages, MaxPullBytes: o.MaxPullBytes},
		env, s.groups, s.clients, partsOfConns(s, pullsOf))
	s.sends = sends.New(sends.Options{
		AutoCreateTopics: o.AutoCreateTopics, DefaultQueueCount: o.DefaultQueueCount,
		ClientSendTimeout: o.ClientSendTimeout, HasQueueLocks: s.groups.HasQueueLocks,
	}, env, s.clients)
	tools := mqadmin.New(mqadmin.Options{
		AutoCreateTopics: o.AutoCreateTopics, DefaultQueueCount: o.DefaultQueueCount,
		AllowsAdminChanges: s.allowsAdminChanges, PulledOffsets: s.pulls.PulledOffsets, BrokerData: brokerData,
	}, env, s.clients)
	set := instrument.New(o.Meter)
	set.Gauge("proxy.classic.connections", "{connection}", "Connections of classic clients", func() int64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return int64(len(s.conns))
	})
	set.Gauge("proxy.classic.memory", "By", "What their requests and subscriptions hold",
		env.Transport.UsedMemory)
	set.LogErr(o.Log)
	return s, s.AddRequestTypes(slices.Concat(ProducerRequestTypes(), ConsumerRequestTypes(), tools.RequestTypes()))
}

func newEnv(o Options, c *core.Core) *requests.Env {
	env := &requests.Env{Core: c, Tracer: o.Tracer, Log: o.Log}
	env.Transport = transport.NewServer(transport.Options{
		MaxBody: o.MaxBody, MaxMemory: o.MaxMemory, Answers: c.Answers, Limits: &c.Limits,
		MaxReadDelay: sends.MaxDelay(o.ClientSendTimeout),
	})
	env.Brokers = brokers.NewSet(brokers.Options{
		Advertise: o.Advertise, Network: o.Network, PortsWithoutAdvertise: o.PortsWithoutAdvertise,
		PortByBroker: o.PortByBroker, LogFailure: env.LogFailure,
	}, c, c.Brokers())
	return env
}

// NameServer returns the name server, through which the proxy steers clients to other proxies.
func (s *Server) NameServer() *nameserver.Service { return s.nameServer }

// Brokers returns the broker groups, which know the addresses at which clients reach them.
func (s *Server) Brokers() *brokers.Set { return s.env.Brokers }

// ShortenLongPolls makes a proxy that has left the routes hold pulls only briefly.
func (s *Server) ShortenLongPolls() { s.pulls.ShortenLongPolls() }

// allowsAdminChanges reports whether tools may change something. Where rights are enforced, they alone decide.
func (s *Server) allowsAdminChanges() bool {
	return s.opts.AllowAdminChanges || s.env.Core.Gate.EnforcesACLs()
}

func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

// partsOfConns returns a function that lists one subject's state of all open connections.
func partsOfConns[P any](s *Server, partOf func(*conn) P) func() []P {
	return func() []P {
		s.mu.Lock()
		defer s.mu.Unlock()
		parts := make([]P, 0, len(s.conns))
		for c := range s.conns {
			parts = append(parts, partOf(c))
		}
		return parts
	}
}

// ServeConn takes over a connection, and returns at once.
func (s *Server) ServeConn(nc net.Conn) { s.serveConnOnPort(nc, Port{}) }

func (s *Server) serveConnOnPort(nc net.Conn, port Port) {
	c := newConn(s, nc, port)
	s.mu.Lock()
	defer s.mu.Unlock()
	full := !s.env.Transport.HasMemoryForConns(len(s.conns) + 1)
	if full || s.refusesConns || s.env.Transport.IsStopping() {
		if full {
			s.env.Core.Limits.Reach(overload.LimitRequests)
			c.LogFailure("Connect", transport.ErrBusy)
		}
		go c.Close() // Closing a TLS connection may block.
		return
	}
	s.conns[c] = true
	s.connReaders.Go(func() {
		c.run()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, c)
	})
}

// ServeListener serves a further port until ctx ends. secure makes the handshake of a connection.
func (s *Server) ServeListener(
	ctx context.Context, ln net.Listener, port Port, secure func(net.Conn) (net.Conn, error),
) {
	var handshakes sync.WaitGroup
	defer handshakes.Wait()
	defer context.AfterFunc(ctx, func() { _ = ln.Close() })()
	for pause := (backoff.Backoff{Min: 5 * time.Millisecond, Max: time.Second}); ; {
		raw, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as too many open files
			s.env.LogFailure("Connect", err)
			pause.Wait(ctx)
			continue
		}
		pause.Reset()
		handshakes.Go(func() {
			stop := context.AfterFunc(ctx, func() { _ = raw.Close() })
			if nc, err := secure(raw); stop() && err == nil {
				s.serveConnOnPort(nc, port)
			} else {
				_ = raw.Close() // secure has reported it
			}
		})
	}
}

// Run keeps the streams to the broker groups until ctx ends. Then it answers what is under way, and closes all
// connections.
func (s *Server) Run(ctx context.Context) error {
	ctx = tracing.Untraced(ctx)
	var all sync.WaitGroup
	all.Go(func() { s.env.Brokers.ResolveHosts(ctx) })
	all.Go(func() { s.watchRights(ctx) })
	all.Go(func() { s.groups.WatchSilentMembers(ctx) })
	all.Go(func() { s.pulls.Run(ctx) })
	for _, b := range s.env.Brokers.All() {
		all.Go(func() { coordinatorStream{s, b}.run(ctx) })
	}
	<-ctx.Done()
	all.Wait() // without the streams, the coordinators keep the members while they move to another proxy
	s.mu.Lock()
	s.env.Transport.BeginStop()
	for c := range s.conns {
		all.Go(c.drain)
	}
	s.mu.Unlock()
	all.Wait()
	s.connReaders.Wait()
	s.env.Transport.StopWorkers()
	return nil
}

// SetRefusingConns ends all connections and refuses new ones, until it is called with false. Clients turn to their next
// name server only when they have no connection to this one.
func (s *Server) SetRefusingConns(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refusesConns = on; !on {
		return
	}
	for c := range s.conns {
		go c.Close() // Closing a TLS connection may block.
	}
}

// watchRights applies each change of the ACLs to the open connections, until ctx ends.
func (s *Server) watchRights(ctx context.Context) {
	for changed := s.env.Core.Gate.Changed(); ; {
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
		changed = s.env.Core.Gate.Changed()
		for _, c := range s.connections() {
			c.groups.DropDeniedMembers()
			c.pulls.WakePulls()
		}
	}
}
