package grpcx

import (
	"context"
	"sync"
	"time"

	tracenoop "go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc/stats"
)

// observer makes the server's spans and metrics for calls that gRPC does not observe. A nil observer makes none.
type observer struct {
	handler   stats.Handler
	providers Providers
	// Without spans, the handler makes the same labels for every call of a method, so they are made once.
	untraced bool
	labelled sync.Map // destination -> *labels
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
	_, untraced := p.orDefault().TracerProvider.(tracenoop.TracerProvider)
	return &observer{handler: p.serverHandler(), providers: p, untraced: untraced}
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
	switch {
	case o == nil:
		return ctx, observation{}
	case !o.untraced:
		began := time.Now()
		ctx = o.tag(ctx, to)
		return ctx, observation{o, ctx, began, nil}
	}
	known, ok := o.labelled.Load(to)
	if !ok {
		known, _ = o.labelled.LoadOrStore(to, &labels{o.tag(context.Background(), to), samplesOf(o.providers, to)})
	}
	l := known.(*labels) //nolint:errcheck // the map holds nothing else
	return ctx, observation{o, l.tagged, time.Now(), l}
}

func (o *observer) tag(ctx context.Context, to destination) context.Context {
	ctx = o.handler.TagRPC(ctx, &stats.RPCTagInfo{FullMethodName: to.method})
	if to.addr != "" {
		o.handler.HandleRPC(ctx, &stats.InHeader{FullMethod: to.method, LocalAddr: to.addr})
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
		o.by.handler.HandleRPC(o.tagged, &stats.End{BeginTime: o.began, EndTime: time.Now(), Error: err})
	}
}
