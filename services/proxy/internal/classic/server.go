package classic

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// requestTimeout bounds the work on a request. Clients wait 3 s, and the Java client then closes its connection.
const requestTimeout = 2500 * time.Millisecond

// Options are the settings of a Server.
type Options struct {
	ClusterName string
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
	opts          Options
	core          *core.Core
	requestTypes  map[int32]*RequestType
	brokers       []*Broker
	groups        *groupRegistry
	clients       *clientRegistry
	usedMemory    atomic.Int64 // the bytes that all connections hold
	readBytes     atomic.Int64 // the part of these bytes that is reserved for reads
	wokenPulls    wokenPullQueue
	workers       workerPool
	cpuPacer      grpcx.Pacer
	resolvedHosts sync.Map // the host of an advertised address -> netip.Addr

	acceptedConnCount  atomic.Uint32 // counts connections
	sendDeadlines      sendDeadlines
	sharedPullContexts sharedContexts
	redirectAddresses  atomic.Pointer[map[string]string] // the addresses that RedirectRoutes has set

	shortensLongPolls atomic.Bool // says that long polls last briefHold at most

	stopping     chan struct{} // closed when Run begins to stop
	mu           sync.Mutex    // guards conns, and the closing of stopping
	conns        map[*conn]bool
	refusesConns bool // is set by SetRefusingConns
	connReaders  sync.WaitGroup
}

// New makes a server for the requests of producers and consumers. It fails if a request declares no right.
func New(o Options, c *core.Core) (*Server, error) {
	s := &Server{opts: o, core: c, stopping: make(chan struct{}), conns: map[*conn]bool{}}
	s.sendDeadlines.clientTimeout = o.ClientSendTimeout
	s.wokenPulls.setUp(s)
	for _, b := range c.Brokers() {
		s.brokers = append(s.brokers, newBroker(s, b))
	}
	s.initSendLimits()
	s.initPullLimits()
	s.sharedPullContexts = sharedContexts{parent: tracing.Untraced(context.Background())}
	s.groups, s.clients = newGroupRegistry(s.brokers), newClientRegistry()
	set := instrument.New(o.Meter)
	set.Gauge("proxy.classic.connections", "{connection}", "Connections of classic clients", func() int64 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return int64(len(s.conns))
	})
	set.Gauge("proxy.classic.memory", "By", "What their requests, answers and subscriptions hold", s.usedMemory.Load)
	set.LogErr(o.Log)
	return s, s.AddRequestTypes(slices.Concat(s.ProducerRequestTypes(), s.ConsumerRequestTypes()))
}

func (s *Server) connections() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

// ServeConn takes over a connection, and returns at once.
func (s *Server) ServeConn(nc net.Conn) { s.serveConnOnPort(nc, Port{}) }

func (s *Server) serveConnOnPort(nc net.Conn, port Port) {
	c := newConn(s, nc, port)
	s.mu.Lock()
	defer s.mu.Unlock()
	// Half of the memory is left to the requests of those that are connected.
	full := int64(len(s.conns)+1)*connCost > s.opts.MaxMemory/2
	if full || s.refusesConns || syncx.IsClosed(s.stopping) {
		if full {
			s.core.Limits.Reach(core.LimitRequests)
			s.logFailure("Connect", c, errBusy)
		}
		go c.close() // Closing a TLS connection may block.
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
			s.logFailure("Connect", nil, err)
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
	all.Go(func() { s.resolveHosts(ctx) })
	all.Go(func() { s.watchRights(ctx) })
	all.Go(func() { s.groups.watchSilentMembers(ctx) })
	for _, b := range s.brokers {
		all.Go(func() { b.runCoordinatorStream(ctx) })
		all.Go(func() { b.watchQueueEnds(ctx) })
		all.Go(func() { b.committer.run(ctx) })
	}
	<-ctx.Done()
	all.Wait() // without the streams, the coordinators keep the members while they move to another proxy
	s.mu.Lock()
	close(s.stopping)
	for c := range s.conns {
		all.Go(c.drain)
	}
	s.mu.Unlock()
	all.Wait()
	s.connReaders.Wait()
	s.workers.stop()
	return nil
}

// requestContext returns the context of a request. It does not end with the connection: a one-way send outlives that.
func requestContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(tracing.Untraced(context.Background()), requestTimeout)
}

// handle carries out a request that is not a send.
func (s *Server) handle(k *RequestType, r *Request) (a Answer) {
	var err error
	if r.pull != nil {
		a, err = r.pull.cleanUpAfterStep(s.resumePull(r.pull))
	} else {
		a, err = s.dispatchWithNewContext(k, r)
	}
	return s.recordAndBuildAnswer(k, r, a, err)
}

// recordAndBuildAnswer measures and logs the outcome of a request, and returns its answer.
func (s *Server) recordAndBuildAnswer(k *RequestType, r *Request, a Answer, err error) Answer {
	switch {
	case err == nil:
	case errors.Is(err, errParked):
		return Answer{parked: true}
	case errors.Is(r.earlyRefusal, errGoAway):
		a = Answer{Code: goAway, Remark: remarkOf(err)}
	default:
		a = k.errorAnswer(r, err)
	}
	outcome := core.Outcome{Method: k.Name, Code: a.Code.String()}
	s.core.Measure(context.Background(), outcome, time.Since(r.startedAt))
	if err != nil && !syncx.IsClosed(s.stopping) && !errors.Is(err, errNotLogged) {
		s.logThrottled(outcome, r.conn, err, logLevelOf(err))
	}
	return a
}

// dispatchWithNewContext gives a request its context, and carries it out.
func (s *Server) dispatchWithNewContext(k *RequestType, r *Request) (Answer, error) {
	r.startedAt = time.Now()
	ctx, cancel := s.contextFor(r)
	defer cancel()
	return s.authorizeAndDispatch(ctx, k, r)
}

// authorizeAndDispatch checks the right of a request, and calls its handler.
func (s *Server) authorizeAndDispatch(ctx context.Context, k *RequestType, r *Request) (a Answer, _ error) {
	err := r.earlyRefusal
	if err == nil {
		r.requestType, r.Caller = k, r.conn.authenticator.ClassicCaller(k.Name, r.Command, r.Body)
		err = r.authorize()
	}
	switch {
	case err != nil:
	case k.Handler == nil:
		err = k.UnsupportedError(r.Code)
	case k.IsAdminChange && !s.AllowsAdminChanges():
		err = errAdminDisabled(k.TandemctlCommand)
	case k.IsAdminChange:
		ctx, span := r.StartAdminChangeSpan(ctx)
		a, err = k.Handler(ctx, r)
		EndSpan(span, a, err)
		r.audit(err)
	default:
		a, err = k.Handler(ctx, r)
	}
	return a, err
}

// logFailure logs an error that no client gets, unless it is nil. An outage is logged as Info, as each change of the
// master brings one, and the polls of the broker group warn if it lasts.
func (s *Server) logFailure(what string, c *conn, err error) {
	if err == nil || syncx.IsClosed(s.stopping) {
		return
	}
	level := logLevelOf(err)
	if core.Outage(err) {
		level = slog.LevelInfo
	}
	s.logThrottled(core.Outcome{Method: what, Code: codeOf(err).String()}, c, err, level)
}

// LogFailure logs an error that the request's answer does not show, unless it is nil.
func (r *Request) LogFailure(what string, err error) { r.conn.server.logFailure(what, r.conn, err) }

// LogFailure logs an error that concerns no particular client, unless it is nil.
func (b *Broker) LogFailure(what string, err error) { b.server.logFailure(what, nil, err) }

// logLevelOf is Warn for the failures that are not the client's fault.
func logLevelOf(err error) slog.Level {
	class := errdefs.ClassOf(err)
	if core.Outage(err) || class == errdefs.ResourceExhausted || class == errdefs.DataLoss {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// logThrottled reports a failure, unless one like it was just reported.
func (s *Server) logThrottled(o core.Outcome, c *conn, err error, level slog.Level) {
	if !s.core.MayLog(o) {
		return
	}
	client := ""
	if c != nil {
		client = c.remoteAddrText
	}
	s.opts.Log.LogAttrs(context.Background(), level, "request of a classic client failed",
		slog.String("method", o.Method), slog.String("code", o.Code), slog.String("client", client),
		slog.String("error", fmt.Sprintf("%.2048s", err)))
}
