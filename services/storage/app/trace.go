package app

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// traceAge is how long after its put a message's append on a slave belongs to the put's trace: what a slave catches up
// with later does not matter in a trace, and there may be millions of it.
const traceAge = time.Minute

// observer looks at each record as it is dispatched; nil when no traces are collected.
func (a *app) observer() func(int64, *record.View) {
	if !a.cfg.Telemetry.Traced() {
		return nil
	}
	return a.joinTrace
}

// joinTrace adds a slave's append to the trace of the put, which came along in the message's properties. What was in
// the log before this process is no append of its own.
func (a *app) joinTrace(offset int64, v *record.View) {
	if offset < a.recovery.End || time.Since(time.UnixMilli(v.StoreTimestamp)) > traceAge {
		return
	}
	parent, ok := v.Property(record.PropertyTraceParent)
	if !ok || a.role.CheckWritable() == nil {
		return
	}
	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{record.PropertyTraceParent: string(parent)})
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return
	}
	_, span := a.tracer().Start(ctx, "slave append", trace.WithSpanKind(trace.SpanKindInternal), trace.WithAttributes(
		attribute.Int64("offset", offset), attribute.String("topic", string(v.Topic)), attribute.Int64("node_id", a.cfg.BrokerID),
	))
	span.End()
}
