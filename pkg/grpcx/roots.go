package grpcx

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/status"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
)

const (
	ownPackages  = "tandem." // begins the names of Tandem's own services
	parentHeader = "traceparent"
)

// These are tracing.Untraced as a context, as a span, and as the value of parentHeader.
var (
	untraced       = tracing.Untraced(context.Background())
	untracedSpan   = trace.SpanContextFromContext(untraced)
	untracedParent = "00-" + untracedSpan.TraceID().String() + "-" + untracedSpan.SpanID().String() + "-00"
)

func isUntraced(ctx context.Context) bool {
	return trace.SpanContextFromContext(ctx).TraceID() == untracedSpan.TraceID()
}

// rootVerbs begin the names of the methods that store a message or change something on an operator's request.
var rootVerbs = []string{
	"Put", "Append", "Recall", "EndTransaction", "Create", "Update", "Delete", "Reset", "Import", "Promote", "Demote",
	"Repair", "Bootstrap", "Purge", "Change", "TransferLeadership", "Remove", "Retire", "Resend", "Grant", "Revoke",
	"Rotate", "Reinstate", "CommitOffset",
}

// beginsTrace reports whether a call, named SERVICE/METHOD, may begin a trace. Tandem's other calls are mostly polls
// and heartbeats, which would outnumber the messages. They have spans only within their caller's trace.
func beginsTrace(name string) bool {
	service, method, _ := strings.Cut(name, "/")
	if !strings.HasPrefix(service, ownPackages) {
		return true
	}
	return service != "tandem.ledger.v1.PushService" && // its Append goes from the leader to a follower
		slices.ContainsFunc(rootVerbs, func(verb string) bool { return strings.HasPrefix(method, verb) })
}

// callTracers makes tracers that obey beginsTrace.
type callTracers struct{ trace.TracerProvider }

func (p callTracers) Tracer(name string, o ...trace.TracerOption) trace.Tracer {
	return callTracer{p.TracerProvider.Tracer(name, o...)}
}

type callTracer struct{ trace.Tracer }

func (t callTracer) Start(ctx context.Context, name string, o ...trace.SpanStartOption) (context.Context, trace.Span) {
	switch parent, requested := trace.SpanFromContext(ctx), tracing.Requested(ctx); {
	case requested && beginsTrace(name):
		o = append(slices.Clip(o), trace.WithNewRoot(), trace.WithAttributes(tracing.RequestedKey.Bool(true)))
	case requested:
		ctx = tracing.Untraced(ctx)
		return ctx, trace.SpanFromContext(ctx)
	case !tracing.InTrace(ctx) && (parent.SpanContext().IsValid() || !beginsTrace(name)):
		return ctx, parent // An application's sampler may ignore the parent, so it is not asked about an untraced call.
	}
	return t.Tracer.Start(ctx, name, o...)
}

// markFailure gives the server's span of a failed send or change the status ERROR. OpenTelemetry's handler leaves a
// refusal to the caller's span, but many callers export no spans.
func markFailure(ctx context.Context, fullMethod string, err error) {
	if err == nil {
		return
	}
	if span := trace.SpanFromContext(ctx); span.IsRecording() && beginsTrace(strings.TrimPrefix(fullMethod, "/")) {
		if errdefs.As(err) == nil && len(status.Convert(err).Details()) > 0 {
			err = FromStatus(err) // The handler has made the status itself.
		}
		tracing.Fail(span, cmp.Or(errdefs.ReasonOf(err), callCode(err).String()), err.Error())
	}
}
