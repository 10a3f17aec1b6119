package grpcv2

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

// Options are the limits and the telemetry of a Server.
type Options struct {
	CheckTypes   bool // clients check message.type of topics too
	MaxBody      int  // bytes
	MaxDelay     time.Duration
	MinInvisible time.Duration
	PushPolling  time.Duration // the long poll that push consumers ask for
	Host         string        // the name of this machine

	Log    *slog.Logger
	Tracer trace.Tracer // nil: no spans
}

// Server implements the MessagingService.
type Server struct {
	v2.UnimplementedMessagingServiceServer

	o         Options
	core      *core.Core
	rights    map[string]right
	consumers sync.Map // ownID -> *session, its latest
	lite      liteClients
	ordinary  core.Generations[string, bool] // by ownID: its heartbeat has named another type than a lite consumer
	pushed    pushConsumers
	strays    strayProducers
}

// New makes a server. It fails if a method declares no right.
func New(o Options, c *core.Core) (*Server, error) {
	s := &Server{o: o, core: c, rights: methodRights()}
	return s, checkDeclared(s.rights)
}

const (
	maxClientID = 255
	// answerTime is what a call leaves of its deadline, so that the client sees the reason of a failure.
	answerTime = 100 * time.Millisecond
)

func header(ctx context.Context, name string) string {
	if values := metadata.ValueFromIncomingContext(ctx, name); len(values) > 0 {
		return values[0]
	}
	return ""
}

// clientID returns the id of the caller. One that is too long for the broker groups ends in a hash instead.
func clientID(ctx context.Context) string {
	id := header(ctx, "x-mq-client-id")
	if len(id) <= maxClientID {
		return id
	}
	return fmt.Sprintf("%s#%x", strings.ToValidUTF8(id[:maxClientID-1-2*sha256.Size], ""), sha256.Sum256([]byte(id)))
}

func checkClientID(id string) error {
	if id == "" || !utf8.ValidString(id) {
		return refuse(v2.Code_CLIENT_ID_REQUIRED, "set the header x-mq-client-id to a name of this client")
	}
	return nil
}

func peerAddress(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr.String()
	}
	return ""
}

// call is the frame of every call but Telemetry: it checks the right, runs f, and measures, traces and logs the outcome.
func (s *Server) call(ctx context.Context, method string, req any, f func(context.Context) error) *v2.Status {
	ctx, span := s.startCall(ctx, method)
	return s.finishCall(ctx, span, method, req, func(ctx context.Context, _ *usage.Counter) error { return f(ctx) })
}

// finishCall is call after startCall, for a handler that adds to its client's usage. It ends the span.
func (s *Server) finishCall(
	ctx context.Context, span trace.Span, method string, req any, f func(context.Context, *usage.Counter) error,
) *v2.Status {
	start := time.Now()
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(answerTime, deadline.Sub(start)/10)))
		defer cancel()
	}
	ctx, who := s.identify(ctx, method)
	id := clientID(ctx)
	counter, err := counterFor(ctx, id, who), s.authorize(who, method, req)
	if err != nil {
		counter.Refused(usage.Denied)
	} else if err = checkClientID(id); err == nil {
		err = f(ctx, counter)
	}
	if errors.Is(err, core.ErrParked) { // the call counts when it is answered
		endSpan(span, statusOK)
		return nil
	}
	status := statusOf(err)
	endSpan(span, status)
	s.core.Measure(ctx, core.Outcome{Method: method, Code: status.GetCode().String()}, time.Since(start))
	if failed(status) && !errors.Is(err, context.Canceled) {
		s.log(ctx, method, err)
	}
	return status
}

// logFailure logs an error that no answer has, unless it is nil.
func (s *Server) logFailure(ctx context.Context, method string, err error) {
	if err != nil {
		s.log(ctx, method, err)
	}
}

// log reports a failure, unless one like it was just reported.
func (s *Server) log(ctx context.Context, method string, err error) {
	code := codeOf(err)
	if !s.core.MayLog(core.Outcome{Method: method, Code: code.String()}) {
		return
	}
	level := slog.LevelInfo
	if code >= v2.Code_INTERNAL_ERROR {
		level = slog.LevelWarn
	}
	s.o.Log.LogAttrs(ctx, level, "call failed",
		slog.String("method", method), slog.String("code", code.String()),
		slog.String("client", fmt.Sprintf("%.255s", clientID(ctx))),
		slog.String("request_id", fmt.Sprintf("%.64s", header(ctx, "x-mq-request-id"))),
		slog.String("error", fitted(err.Error())))
}
