package grpcv2

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Options are the limits and the telemetry of a Server.
type Options struct {
	CheckTypes   bool // enforce message.type of topics
	MaxBody      int  // bytes
	MaxDelay     time.Duration
	MinInvisible time.Duration
	PushPolling  time.Duration // the long poll that push consumers ask for
	MaxReceives  int
	MaxHeld      int64 // bytes of messages that wait for slow consumers, above which receives are refused

	Log    *slog.Logger
	Meter  metric.Meter
	Tracer trace.Tracer // nil: no spans
}

// Server implements the MessagingService.
type Server struct {
	v2.UnimplementedMessagingServiceServer

	o         Options
	cluster   *route.Cluster
	producers *producers
	consumers sync.Map // client id -> *session, its latest
	unordered sync.Map // the subscriptions of which warnOfLostOrder has warned

	durations          metric.Float64Histogram
	series             sync.Map // outcome -> *series
	sessions, receives atomic.Int64
	held               atomic.Int64 // see MaxHeld
	slowLogged         atomic.Int64 // the period of logEvery that had the last line about a slow link

	sent, delivered, acknowledged atomic.Int64 // messages
}

// New makes a server.
func New(o Options, c *route.Cluster) *Server {
	s := &Server{o: o, cluster: c, producers: newProducers(c.Brokers())}
	set := instrument.New(o.Meter)
	s.durations = set.Seconds("proxy.call.duration", "Calls by method and by the code of their answer",
		.0005, .001, .0025, .005, .01, .025, .1, .25, 1, 2.5, 10)
	set.Gauge("proxy.clients", "{client}", "Open Telemetry streams", s.sessions.Load)
	set.Gauge("proxy.receives", "{call}", "Receives under way", s.receives.Load)
	set.Totals("proxy.messages", "{message}", "Messages sent, delivered and acknowledged", func(see instrument.Observe) {
		see(s.sent.Load(), attribute.String("step", "sent"))
		see(s.delivered.Load(), attribute.String("step", "delivered"))
		see(s.acknowledged.Load(), attribute.String("step", "acknowledged"))
	})
	set.LogErr(o.Log)
	return s
}

const (
	maxClientID = 255
	// answerTime is what a call leaves of its deadline, so that the client sees the reason of a failure.
	answerTime = 100 * time.Millisecond
	// logEvery is the pause between two log lines about calls of one method with one code.
	logEvery = 10 * time.Second
)

func header(ctx context.Context, name string) string {
	if values := metadata.ValueFromIncomingContext(ctx, name); len(values) > 0 {
		return values[0]
	}
	return ""
}

func clientID(ctx context.Context) string { return header(ctx, "x-mq-client-id") }

func checkClientID(ctx context.Context) error {
	if id := clientID(ctx); id == "" || len(id) > maxClientID || !utf8.ValidString(id) {
		return refuse(v2.Code_CLIENT_ID_REQUIRED,
			"set the header x-mq-client-id to a name of this client, 1 to %d bytes of text", maxClientID)
	}
	return nil
}

func peerAddress(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr.String()
	}
	return ""
}

// call is the frame of every call but Telemetry: it runs f, and measures, traces and logs the outcome.
func (s *Server) call(ctx context.Context, method string, f func(context.Context) error) *v2.Status {
	start := time.Now()
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(answerTime, deadline.Sub(start)/10)))
		defer cancel()
	}
	ctx, span := s.startCall(ctx, method)
	err := checkClientID(ctx)
	if err == nil {
		err = f(ctx)
	}
	status := statusOf(err)
	endSpan(span, status)
	s.durations.Record(ctx, time.Since(start).Seconds(), s.seriesOf(method, status.GetCode()).labels...)
	if failed(status) && !errors.Is(err, context.Canceled) {
		s.log(ctx, method, status)
	}
	return status
}

type outcome struct {
	method string
	code   v2.Code
}

type series struct {
	labels []metric.RecordOption
	logged atomic.Int64 // the period of logEvery that had the last line
}

func (s *Server) seriesOf(method string, code v2.Code) *series {
	v, ok := s.series.Load(outcome{method, code})
	if !ok {
		labels := metric.WithAttributes(attribute.String("method", method), attribute.String("code", code.String()))
		v, _ = s.series.LoadOrStore(outcome{method, code}, &series{labels: []metric.RecordOption{labels}})
	}
	return v.(*series) //nolint:errcheck // the map holds nothing else
}

// log reports a failure, unless one like it was just reported.
func (s *Server) log(ctx context.Context, method string, status *v2.Status) {
	period := time.Now().UnixNano() / int64(logEvery)
	if s.seriesOf(method, status.GetCode()).logged.Swap(period) == period {
		return
	}
	level := slog.LevelInfo
	if status.GetCode() >= v2.Code_INTERNAL_ERROR {
		level = slog.LevelWarn
	}
	s.o.Log.LogAttrs(ctx, level, "call failed",
		slog.String("method", method), slog.String("code", status.GetCode().String()),
		slog.String("client", fmt.Sprintf("%.255s", clientID(ctx))),
		slog.String("request_id", fmt.Sprintf("%.64s", header(ctx, "x-mq-request-id"))),
		slog.String("error", status.GetMessage()))
}

// qualify puts the name of its broker group before a handle or an id of that group.
func qualify(b *route.Broker, id string) string {
	if id == "" {
		return ""
	}
	return b.Name + "/" + id
}

// resolve undoes qualify. What it does not know is refused with code.
func (s *Server) resolve(text, what string, code v2.Code) (*route.Broker, string, error) {
	name, id, _ := strings.Cut(text, "/")
	if b := s.cluster.Broker(name); b != nil && id != "" {
		return b, id, nil
	}
	return nil, "", refuse(code, "the %s %.64q is of no broker group of this proxy; "+
		"pass it on unchanged, and give the broker groups the same names on all proxies", what, text)
}
