package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
)

// LateKey marks the root of a trace that was made after its send. Its value is "slow" or "failed".
const LateKey = attribute.Key("tandem.trace.late")

// LateTracer is a service's tracer, which decides whether a send that was not sampled gets a trace after all.
type LateTracer interface {
	// AllowLate takes the send's duration and outcome. If it returns true, the send counts among the process's traces.
	AllowLate(took time.Duration, failed bool) bool
}

// StartLate begins the trace of a send that has just ended without one, if that send was slow or has failed. Otherwise
// the span is nil, and nothing is allocated. The caller adds the steps from the times that it has kept.
func StartLate(tracer trace.Tracer, name string, began time.Time, failed bool) (context.Context, trace.Span) {
	if late, ok := tracer.(LateTracer); !ok || !late.AllowLate(time.Since(began), failed) {
		return nil, nil
	}
	why := "slow"
	if failed {
		why = "failed"
	}
	return tracer.Start(context.Background(), name, trace.WithSpanKind(trace.SpanKindServer),
		trace.WithTimestamp(began), trace.WithAttributes(LateKey.String(why)))
}

// LinkToCaller links a span of StartLate to the trace of ctx, which its application has not sampled.
func LinkToCaller(ctx context.Context, span trace.Span) {
	if InTrace(ctx) {
		span.AddLink(trace.LinkFromContext(ctx))
	}
}

// AddStep adds a span for a period of the past to the trace of ctx. It returns the context for the span's children.
func AddStep(
	ctx context.Context, tracer trace.Tracer, name string, from, to time.Time, about ...attribute.KeyValue,
) context.Context {
	ctx, span := tracer.Start(ctx, name, trace.WithTimestamp(from), trace.WithAttributes(about...))
	span.End(EndTime(span, to))
	return ctx
}
