package grpcx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/network"
)

const (
	// DefaultMaxMessage bounds an encoded message: a body of 4 MiB fits with all that comes with it in a request or reply.
	DefaultMaxMessage = 5 << 20

	defaultTimeout = 10 * time.Second // of unary calls that come without a deadline
	defaultDrain   = 5 * time.Second
	defaultSlow    = time.Second

	streamWindow = 2 << 20 // HTTP/2's flow control
	connWindow   = 4 * streamWindow
	buffer       = 64 << 10 // of a connection, each way

	// keepaliveTime is what clients and servers ping after when nothing came; gRPC allows clients no less than 10 s. A
	// server takes pings down to minPing, so that a client with these settings is never sent away.
	// A peer that does not answer within keepaliveTimeout is given up.
	keepaliveTime    = 10 * time.Second
	keepaliveTimeout = 5 * time.Second
	minPing          = 5 * time.Second

	handshakeTimeout = 10 * time.Second
	maxStreams       = 4096
	warmStacks       = 64
	healthEvery      = time.Second
	maxHeaders       = 64 << 10
)

// Errors of a server's end.
var (
	// ErrDraining ends the contexts of streams (context.Cause) and the streams themselves when their server stops.
	ErrDraining = errdefs.New(errdefs.Unavailable, "SERVER_STOPPING", "the server is stopping").
			WithRemedy("try again, or ask another node").WithRetry(minBackoff)
	// ErrHandlersRunning is what Serve returns when handlers run beyond every time limit: what they use must not be released.
	ErrHandlersRunning = errdefs.New(errdefs.DeadlineExceeded, "HANDLERS_RUNNING", "handlers did not end in time").
				WithRemedy("a restart recovers")
)

// ServerOptions are the settings of a Server. The zero value works: plain text, defaults, no telemetry.
type ServerOptions struct {
	TLS        TLS
	Log        *slog.Logger // nil: none
	MaxMessage int          // bytes of an encoded message in either direction; 0: DefaultMaxMessage
	// LargeRequests and LargeReplies list, by full name, the unary methods with large requests or replies. Under a
	// memory limit only as many run as there is memory for; the others wait, or get ErrNoMemory.
	LargeRequests, LargeReplies []string
	// PacedService is the full name of the service whose calls pass a Pacer; empty: none do.
	PacedService string
	// SlowCall is the duration from which a unary call is logged although it succeeded; 0: 1 s, negative: never.
	SlowCall time.Duration
	// DrainTimeout is the budget of Serve after its context has ended, of which streams get two fifths to end by themselves; 0: 5 s.
	DrainTimeout time.Duration
	// StopTimeLeft, which may be nil, returns how long the process may still take to stop. The drain takes at most half
	// of that time, because other parts stop after the server.
	StopTimeLeft func() time.Duration
	Providers    Providers
	// Ready says whether clients should be sent here, which the health service passes on within a second; nil: always.
	Ready func(context.Context) error
	// Permissive takes TLS and plain text on one port. Without files in TLS the certificate is self-signed.
	Permissive bool
	// ProxyProtocol takes connections that begin with a header of the PROXY protocol, too. The peer of their calls is the
	// address in it, which any caller can choose.
	ProxyProtocol bool
	// OtherProtocol takes over the connections that begin with the length of a frame, or with TLS that offers no
	// application protocol. It gets them as from Secure, and must not block; nil: they are refused.
	OtherProtocol func(net.Conn)
	// WatchLateAnswers makes ConnectionOf and the functions that follow a call's frames work, such as WatchAnswer. It
	// also closes the connections of vanished machines.
	WatchLateAnswers bool
	// MayTurnAway makes Server.TurnAway work.
	MayTurnAway bool
	// OwnCallTelemetry leaves the spans and metrics of calls to the handlers.
	OwnCallTelemetry bool
	// ObservedPackage is a protobuf package whose calls have the usual spans and metrics in spite of OwnCallTelemetry.
	ObservedPackage string
	// Detacher lets a stream that has returned a Suspension wait without a goroutine; nil: the stream keeps one.
	Detacher Detacher
	// Advertise is the address of a server that no other one can stand in for. A Dialer that has reached it by another
	// name leaves when that name leads elsewhere. If it is empty, the server is right for any name.
	Advertise string
	// Direct is the address by which Dialers of this process name the server. They then connect to it in memory, without
	// a socket and without TLS; empty: they connect as other processes do.
	Direct string
	// Network is that of the server's process, in which Direct counts; nil: the running program's.
	Network *network.Network
	// MemoryLimit is the server's part of the process's memory limit, bytes; 0: all of it.
	MemoryLimit int64
	// FarStreams says that a single stream must be able to fill a distant link, however little memory the server has.
	FarStreams bool
	// Guard checks the callers of all services but health, also those in its process; nil: no caller is checked.
	Guard Guard
	// Tuning overrides this package's settings of gRPC, which suit a few busy connections.
	Tuning []grpc.ServerOption
}

func (o ServerOptions) orDefault() ServerOptions {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Log = o.Log.With(slog.String("component", "grpc"))
	o.MaxMessage = cmp.Or(o.MaxMessage, DefaultMaxMessage)
	o.SlowCall = cmp.Or(o.SlowCall, defaultSlow)
	o.DrainTimeout = cmp.Or(o.DrainTimeout, defaultDrain)
	o.MemoryLimit = cmp.Or(o.MemoryLimit, debug.SetMemoryLimit(-1))
	return o
}

// Server is a gRPC server with health and reflection. Hand it to the generated Register functions, then call
// Serve once.
type Server struct {
	opts    ServerOptions
	grpc    *grpc.Server
	health  *health.Server
	meters  *instruments
	calls   *calls
	memory  *memory // nil: no limit
	decode  *decoder
	other   diverting
	clients clients
	pacer   Pacer
	// local is nil without ServerOptions.Direct.
	local *localListener
	// observer is nil if gRPC makes no spans and metrics of the calls.
	observer *observer
	// entered takes the calls of Enter to idle goroutines whose stacks have grown.
	entered chan func()
	// reportStream is the interceptor that follows trackStream.
	reportStream grpc.StreamServerInterceptor
	// refused is why the guard has refused services. Serve returns it.
	refused error

	draining context.Context //nolint:containedctx // its end is a state of the server: streams shall end
	drain    context.CancelCauseFunc
	cut      chan struct{} // closed when streams that are still open are ended from outside
	stop     func() error
}

// NewServer makes a server. It fails with ErrTLSFiles, or a field error, when the TLS settings cannot be used.
func NewServer(o ServerOptions) (*Server, error) {
	o = o.orDefault()
	meters, err := newInstruments(o.Providers.orDefault().MeterProvider, o.Log)
	if err != nil {
		return nil, err
	}
	creds, err := serverCredentials(o, meters)
	if err != nil {
		return nil, err
	}
	other := newDiverting(o, creds, meters)
	if o.OtherProtocol != nil {
		creds = other
	}
	if o.ProxyProtocol {
		creds = balanced{creds}
	}
	s := &Server{
		opts: o, meters: meters, health: health.NewServer(), calls: newCalls(), other: other,
		cut: make(chan struct{}), memory: newMemory(o.MemoryLimit, o.MaxMessage),
		decode: newDecoder(o.MemoryLimit), entered: make(chan func()),
	}
	s.draining, s.drain = context.WithCancelCause(context.Background())
	if o.WatchLateAnswers {
		creds = watching{creds, s.draining.Done(), new(Pacer)}
	}
	if o.MayTurnAway {
		creds = admitting{creds, &s.clients}
	}
	s.stop = sync.OnceValue(s.shutdown)
	s.reportStream = s.streamReporter()
	opts := s.grpcOptions(creds)
	if !o.Providers.off() && !o.OwnCallTelemetry {
		s.observer = newObserver(o.Providers)
		opts = append(opts, grpc.StatsHandler(s.observer))
	}
	s.grpc = grpc.NewServer(append(opts, o.Tuning...)...)
	healthpb.RegisterHealthServer(s.grpc, addressHealth{s.health, o.Advertise})
	reflection.Register(guarded{s})
	s.health.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	if o.Direct != "" {
		s.local = listenLocally(o.Network, o.Direct)
	}
	return s, nil
}

func (s *Server) grpcOptions(creds credentials.TransportCredentials) []grpc.ServerOption {
	o := &s.opts
	return []grpc.ServerOption{
		grpc.Creds(plainLocally{creds}),
		grpc.ForceServerCodecV2(newCodec()),
		grpc.ChainUnaryInterceptor(s.unaryInterceptors()...),
		grpc.ChainStreamInterceptor(s.trackStream, s.reportStream),
		grpc.NumStreamWorkers(warmStacks), // a new goroutine a call, which is what happens beyond these, copies its stack as it grows
		grpc.MaxRecvMsgSize(o.MaxMessage),
		grpc.MaxSendMsgSize(o.MaxMessage),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPing, PermitWithoutStream: true}),
		grpc.InitialWindowSize(o.windowSize()),
		grpc.InitialConnWindowSize(connWindow),
		grpc.ReadBufferSize(buffer),
		grpc.WriteBufferSize(buffer),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.MaxHeaderListSize(maxHeaders),
	}
}

// RegisterService implements grpc.ServiceRegistrar.
func (s *Server) RegisterService(d *grpc.ServiceDesc, impl any) {
	if s.memory != nil {
		d = s.memory.bound(d, &s.opts)
	}
	if s.opts.Guard != nil {
		var err error
		if d, err = s.opts.Guard.Protect(d); err != nil {
			s.refused = errors.Join(s.refused, err)
			return
		}
	}
	if o := &s.opts; o.OwnCallTelemetry && strings.HasPrefix(d.ServiceName, o.ObservedPackage+".") {
		d = newObserver(o.Providers).observe(d)
	}
	s.grpc.RegisterService(poolReplies(s.decode.bound(d), s.opts.LargeReplies), impl)
}

// aliveService is the name under which the health service says that the server answers calls, ready or not. CheckLocal
// asks for it, as liveness must not depend on readiness.
const aliveService = "grpc.health.v1.Health"

// reportHealth sets what the health service says of the server, and of each service, to what Ready says, unless that was last.
func (s *Server) reportHealth(ctx context.Context, last healthpb.HealthCheckResponse_ServingStatus) healthpb.HealthCheckResponse_ServingStatus {
	ctx, cancel := context.WithTimeout(ctx, healthEvery)
	defer cancel()
	now := healthpb.HealthCheckResponse_SERVING
	if s.opts.Ready != nil && s.opts.Ready(ctx) != nil {
		now = healthpb.HealthCheckResponse_NOT_SERVING
	}
	if now != last {
		s.health.SetServingStatus("", now)
		for name := range s.grpc.GetServiceInfo() {
			s.health.SetServingStatus(name, now)
		}
		s.health.SetServingStatus(aliveService, healthpb.HealthCheckResponse_SERVING)
	}
	return now
}

// followReady keeps the health service up to date until ctx ends.
func (s *Server) followReady(ctx context.Context, last healthpb.HealthCheckResponse_ServingStatus) {
	t := time.NewTicker(healthEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			last = s.reportHealth(ctx, last)
		case <-ctx.Done():
			return
		}
	}
}

// Serve answers calls that come to ln until ctx ends, then drains as the package's comment says. It returns nil when no
// handler runs any more, ErrHandlersRunning when some would not end, and the listener's error when that failed; ln is
// closed in any case. It answers no call if the guard has refused a service.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	if s.refused != nil {
		s.Withdraw()
		s.grpc.Stop()
		return errors.Join(s.refused, ln.Close())
	}
	reported := s.reportHealth(ctx, healthpb.HealthCheckResponse_UNKNOWN)
	if s.opts.Ready != nil {
		var health sync.WaitGroup
		defer health.Wait()
		hctx, cancel := context.WithCancel(ctx)
		defer cancel()
		health.Go(func() { s.followReady(hctx, reported) })
	}
	if s.local != nil {
		go func() { _ = s.grpc.Serve(s.local) }() // This listener fails only when it is closed.
	}
	served := make(chan error, 1)
	go func() { served <- s.grpc.Serve(ln) }()
	select {
	case err := <-served:
		if stopErr := s.stop(); stopErr != nil || err == nil {
			return stopErr
		}
		return fmt.Errorf("serve grpc: %w", err)
	case <-ctx.Done():
	}
	return s.stop()
}

// Withdraw frees the address in ServerOptions.Direct, which the server holds from NewServer on. Serve does that when it
// ends, so only a caller that may never reach Serve needs it.
func (s *Server) Withdraw() {
	if s.local != nil {
		_ = s.local.Close() // It cannot fail.
	}
}

// shutdown ends everything in steps; each step leaves fewer calls open.
func (s *Server) shutdown() error {
	start := time.Now()
	s.health.Shutdown()
	s.Withdraw()
	s.drain(ErrDraining)
	graceful := make(chan struct{})
	go func() { defer close(graceful); s.grpc.GracefulStop() }()

	idle := s.calls.drained()
	timeout := s.opts.DrainTimeout
	if s.opts.StopTimeLeft != nil {
		timeout = min(timeout, s.opts.StopTimeLeft()/2)
	}
	hard := time.After(timeout)
	select {
	case <-graceful:
	case <-time.After(timeout * 2 / 5):
		close(s.cut)
		select {
		case <-graceful:
		case <-hard:
		}
	}
	if n, methods := s.calls.open(); n > 0 {
		s.meters.cut.Add(context.Background(), int64(n))
		s.opts.Log.Warn("calls ended at shutdown", slog.Int("calls", n), slog.Any("methods", methods))
	}
	s.grpc.Stop()
	select {
	case <-idle:
	case <-time.After(s.opts.DrainTimeout / 2):
		n, methods := s.calls.open()
		return ErrHandlersRunning.With("calls", n).With("methods", methods)
	}
	s.opts.Log.Debug("grpc server stopped", slog.Duration("took", time.Since(start)))
	return nil
}

// logLevel is the level at which the end of a call with this code is logged.
func logLevel(c codes.Code) slog.Level {
	switch c {
	case codes.Internal, codes.DataLoss, codes.Unknown:
		return slog.LevelError
	case codes.OK, codes.Canceled, codes.NotFound: // proxies ask each second for entries that need not exist
		return slog.LevelDebug
	default:
		return slog.LevelInfo
	}
}
