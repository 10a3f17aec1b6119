package grpcx

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"

	"github.com/tandemlog/tandem/pkg/internal/sampling"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// maxLabelled bounds the methods whose labels are kept, because a caller can name methods that do not exist.
const maxLabelled = 1024

// observer makes the spans and metrics of a server's calls. Only a call that may have a span passes otelgrpc's handler.
// A nil observer makes none.
type observer struct {
	stats.Handler
	providers Providers
	service   *sampling.Provider // It is nil unless one of Tandem's services has made the provider.
	noSpans   bool
	// Without a span, the handler makes the same labels for every call of a method, so they are made once.
	labelled sync.Map // destination -> *labels
	methods  atomic.Int64
}

// labels is what all untraced calls of a method have in common.
type labels struct {
	tagged  context.Context //nolint:containedctx // where the handler keeps the labels
	success []sample
}

type destination struct {
	addr   advertisedAddr
	method string
}

func newObserver(p Providers) *observer {
	_, noSpans := p.orDefault().TracerProvider.(tracenoop.TracerProvider)
	service, _ := p.TracerProvider.(*sampling.Provider)
	return &observer{Handler: p.serverHandler(), providers: p, service: service, noSpans: noSpans}
}

type labelsKey struct{}

// TagRPC implements stats.Handler.
func (o *observer) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	ctx, call := o.begin(withCaller(ctx), destination{method: info.FullMethodName})
	if call.labels == nil {
		return ctx
	}
	return context.WithValue(ctx, labelsKey{}, call.labels)
}

// HandleRPC implements stats.Handler.
func (o *observer) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if l, ok := ctx.Value(labelsKey{}).(*labels); !ok {
		o.Handler.HandleRPC(ctx, event)
	} else if end, ok := event.(*stats.End); ok {
		observation{o, l.tagged, end.BeginTime, l}.end(end.Error)
	}
}

// withCaller returns ctx with the span that the headers of its call name.
func withCaller(ctx context.Context) context.Context {
	switch values := metadata.ValueFromIncomingContext(ctx, parentHeader); {
	case len(values) == 0:
		return ctx
	case values[0] == untracedParent:
		return tracing.Untraced(ctx)
	default:
		return tracing.WithParent(ctx, values[0])
	}
}

// observation is a call that has begun.
type observation struct {
	by     *observer
	tagged context.Context //nolint:containedctx // where the handler keeps span and labels
	began  time.Time
	labels *labels // nil: the call is traced
}

// begin returns the context in which the call goes on.
func (o *observer) begin(ctx context.Context, to destination) (context.Context, observation) {
	if o == nil {
		return ctx, observation{}
	}
	began := time.Now()
	ctx, traced := o.mayTrace(ctx, strings.TrimPrefix(to.method, "/"))
	if !traced {
		if l := o.labelsOf(to); l != nil {
			return ctx, observation{o, l.tagged, began, l}
		}
	}
	ctx = o.tag(ctx, to)
	return ctx, observation{o, ctx, began, nil}
}

// mayTrace reports false for a call that certainly has no span. It returns the context in which the call goes on.
func (o *observer) mayTrace(ctx context.Context, name string) (context.Context, bool) {
	switch parent := trace.SpanContextFromContext(ctx); {
	case parent.IsSampled():
		return ctx, true
	case o.noSpans || parent.TraceID() == untracedSpan.TraceID():
		return ctx, false
	case o.service == nil || !strings.HasPrefix(name, ownPackages) || isChange(name):
		return ctx, true
	case parent.IsValid() || !beginsTrace(name):
		return ctx, false
	}
	return o.service.Draw(ctx)
}

// labelsOf returns nil if there is no room for a further method.
func (o *observer) labelsOf(to destination) *labels {
	known, ok := o.labelled.Load(to)
	if !ok && o.methods.Load() < maxLabelled {
		if known, ok = o.labelled.LoadOrStore(to, &labels{o.tag(untraced, to), samplesOf(o.providers, to)}); !ok {
			o.methods.Add(1)
		}
	}
	l, _ := known.(*labels)
	return l
}

func (o *observer) tag(ctx context.Context, to destination) context.Context {
	ctx = o.Handler.TagRPC(ctx, &stats.RPCTagInfo{FullMethodName: to.method})
	if to.addr != "" {
		o.Handler.HandleRPC(ctx, &stats.InHeader{FullMethod: to.method, LocalAddr: to.addr})
	}
	return ctx
}

func (o observation) end(err error) {
	if o.labels != nil && err == nil {
		took := time.Since(o.began).Seconds()
		for _, s := range o.labels.success {
			s.histogram.Record(context.Background(), took*s.perSecond, s.labels...)
		}
	} else if o.by != nil {
		o.by.Handler.HandleRPC(o.tagged, &stats.End{BeginTime: o.began, EndTime: time.Now(), Error: err})
	}
}
