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

// wait is the time that a traced call has spent without a node that takes changes.
type wait struct {
	from, to time.Time
	cause    error // why the first try failed; it may be nil
	failure  error // why no node was found in the end
}

// Waited notes that the call has waited for a node from a time until now, because of cause. failure is nil if the call
// has got a node. Next calls it too.
func (r *Retry[N]) Waited(ctx context.Context, from time.Time, cause, failure error) {
	busy := cause != nil && errdefs.ClassOf(cause) == errdefs.ResourceExhausted
	if !trace.SpanFromContext(ctx).IsRecording() || busy || IsDenial(cause) {
		return
	}
	if r.wait == nil {
		r.wait = &wait{from: from, cause: cause}
	}
	r.wait.to, r.wait.failure = time.Now(), failure
}

// TraceWait adds one span for all waits of the call to the trace of ctx. It is called when the call is over.
func (r *Retry[N]) TraceWait(ctx context.Context, name string) {
	if r.wait == nil {
		return
	}
	tracer := trace.SpanFromContext(ctx).TracerProvider().Tracer("github.com/tandemlog/tandem/pkg/client")
	_, span := tracer.Start(ctx, name, trace.WithTimestamp(r.wait.from))
	if reason := errdefs.ReasonOf(r.wait.cause); reason != "" {
		span.SetAttributes(attribute.String("tandem.wait.reason", reason))
	}
	tracing.End(span, r.wait.failure, trace.WithTimestamp(r.wait.to))
}
