package nodes

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// The names of the spans of Retry.TraceWait.
const (
	WaitForMaster = "wait for master"
	WaitForLeader = "wait for leader"
)

// wait is the time that a call has spent without a node that takes changes.
type wait struct {
	from, to time.Time
	cause    error // why the first try failed; it may be nil
	failure  error // why no node was found in the end
}

// Waited notes that the call has waited for a node from a time until now, because of cause. failure is nil if the call
// has got a node. Next calls it too.
func (r *Retry[N]) Waited(from time.Time, cause, failure error) {
	busy := cause != nil && errdefs.ClassOf(cause) == errdefs.ResourceExhausted
	if busy || IsDenial(cause) {
		return
	}
	if r.wait == nil {
		r.wait = &wait{from: from, cause: cause}
	}
	r.wait.to, r.wait.failure = time.Now(), failure
}

// TraceWait adds one span for all waits of the call to the trace of ctx. It is called when the call is over.
func (r *Retry[N]) TraceWait(ctx context.Context, name string) {
	r.TraceWaitSince(trace.SpanFromContext(ctx), time.Time{}, name)
}

// TraceWaitSince is TraceWait for one item of a stream, which has waited only since it began. r may be nil.
func (r *Retry[N]) TraceWaitSince(parent trace.Span, began time.Time, name string) {
	if r == nil || r.wait == nil || !parent.IsRecording() || !r.wait.to.After(began) {
		return
	}
	if began.Before(r.wait.from) {
		began = r.wait.from
	}
	tracer := parent.TracerProvider().Tracer("github.com/tandemlog/tandem/pkg/client")
	_, span := tracer.Start(trace.ContextWithSpan(context.Background(), parent), name, trace.WithTimestamp(began))
	if reason := errdefs.ReasonOf(r.wait.cause); reason != "" {
		span.SetAttributes(attribute.String("tandem.wait.reason", reason))
	}
	tracing.End(span, r.wait.failure, tracing.EndTime(span, r.wait.to))
}
