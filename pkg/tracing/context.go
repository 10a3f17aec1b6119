package tracing

import (
	"context"
	"crypto/rand"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// StateHeader is the header, or the message property, that has a W3C tracestate.
const StateHeader = "tracestate"

const (
	parentHeader = "traceparent"
	// The entry of the header tracestate with which Request marks a parent span that does not exist.
	stateKey, stateRequested = "tandem", "requested"
)

// Recorded reports whether ctx belongs to a trace that is recorded.
func Recorded(ctx context.Context) bool { return trace.SpanContextFromContext(ctx).IsSampled() }

// untraced is a parent span that is not sampled.
var untraced = trace.SpanFromContext(trace.ContextWithSpanContext(context.Background(),
	trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{15: 1}, SpanID: trace.SpanID{7: 1}})))

// Untraced returns a context whose calls have no spans and begin no trace, here or in the services that answer them.
func Untraced(ctx context.Context) context.Context {
	if ctx == context.Background() {
		return untracedBackground
	}
	return trace.ContextWithSpan(ctx, untraced)
}

// untracedBackground spares each send that is not sampled an allocation.
var untracedBackground = trace.ContextWithSpan(context.Background(), untraced)

// InTrace reports whether ctx belongs to a real trace, which may be unsampled. After Untraced or Request it does not.
func InTrace(ctx context.Context) bool {
	span := trace.SpanContextFromContext(ctx)
	return span.IsValid() && span.TraceID() != untraced.SpanContext().TraceID() && !Requested(ctx)
}

// Request is for a caller that exports no spans itself. A node records each send, append or change that is made with
// the returned context, whatever its ratio of samples is, and the node's span is the root of a new trace.
func Request(ctx context.Context) context.Context {
	parent := trace.SpanContextConfig{TraceFlags: trace.FlagsSampled}
	parent.TraceState, _ = parent.TraceState.Insert(stateKey, stateRequested) // The entry is valid.
	// A node that does not know the mark records its spans below this parent.
	_, _ = rand.Read(parent.TraceID[:]) // It never fails; crypto/rand ends the process instead.
	parent.SpanID = RootID(parent.TraceID)
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(parent))
}

// Requested reports whether the span of ctx was made by Request, in this process or in its caller.
func Requested(ctx context.Context) bool {
	return trace.SpanContextFromContext(ctx).TraceState().Get(stateKey) == stateRequested
}

// Parent returns the span of ctx as a W3C traceparent, or "" if ctx has no recorded trace.
func Parent(ctx context.Context) string {
	if !Recorded(ctx) {
		return ""
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier[parentHeader]
}

// WithParent returns ctx with the span that a W3C traceparent names. If the text is empty or malformed, it returns ctx.
func WithParent(ctx context.Context, traceParent string) context.Context {
	return WithParentAndState(ctx, traceParent, "")
}

// WithParentAndState is WithParent for an application's span, whose W3C tracestate the child spans keep.
func WithParentAndState(ctx context.Context, traceParent, traceState string) context.Context {
	if traceParent == "" {
		return ctx
	}
	carrier := propagation.MapCarrier{parentHeader: traceParent, StateHeader: traceState}
	return propagation.TraceContext{}.Extract(ctx, carrier)
}

// RootID returns the id of the root span of a trace that one of Tandem's services has begun.
func RootID(id trace.TraceID) trace.SpanID { return trace.SpanID(id[:8]) }

// WithRoot returns a context whose calls join a requested trace, below its root. traceID is the id in hex, as a node
// has returned it. If the id is empty or malformed, WithRoot returns ctx.
func WithRoot(ctx context.Context, traceID string) context.Context {
	id, err := trace.TraceIDFromHex(traceID)
	if err != nil {
		return ctx
	}
	root := trace.SpanContextConfig{TraceID: id, SpanID: RootID(id), TraceFlags: trace.FlagsSampled}
	return trace.ContextWithSpanContext(ctx, trace.NewSpanContext(root))
}
