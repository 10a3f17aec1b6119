package grpcx

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/internal/sampling"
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

// These verbs begin the names of the methods that store a message, and that change something for an operator.
var (
	messageVerbs = []string{"Put", "Append", "Recall", "EndTransaction"}
	changeVerbs  = []string{
		"Create", "Update", "Delete", "Reset", "Import", "Promote", "Demote", "Repair", "Bootstrap", "Purge", "Change",
		"TransferLeadership", "Remove", "Retire", "Resend", "Grant", "Revoke", "Rotate", "Reinstate", "CommitOffset",
		"GiveUp",
	}
)

func hasVerb(name string, verbs []string) bool {
	_, method, _ := strings.Cut(name, "/")
	return slices.ContainsFunc(verbs, func(verb string) bool { return strings.HasPrefix(method, verb) })
}

// isChange reports whether a call, named SERVICE/METHOD, is an operator's change.
func isChange(name string) bool {
	return strings.HasPrefix(name, ownPackages) && hasVerb(name, changeVerbs)
}

// beginsTrace reports whether a call, named SERVICE/METHOD, may begin a trace. Tandem's other calls are mostly polls
// and heartbeats, which would outnumber the messages. They have spans only within their caller's trace.
func beginsTrace(name string) bool {
	return !strings.HasPrefix(name, ownPackages) || hasVerb(name, messageVerbs) || isChange(name)
}

// callTracers makes tracers that obey beginsTrace.
type callTracers struct{ trace.TracerProvider }

func (p callTracers) Tracer(name string, o ...trace.TracerOption) trace.Tracer {
	_, ofService := p.TracerProvider.(*sampling.Provider)
	return callTracer{p.TracerProvider.Tracer(name, o...), ofService}
}

type callTracer struct {
	trace.Tracer
	ofService bool // An application's sampler knows no rare events.
}

func (t callTracer) Start(ctx context.Context, name string, o ...trace.SpanStartOption) (context.Context, trace.Span) {
	switch parent, requested := trace.SpanFromContext(ctx), tracing.Requested(ctx); {
	case requested && beginsTrace(name):
		o = append(slices.Clip(o), trace.WithNewRoot(), trace.WithAttributes(tracing.RequestedKey.Bool(true)))
	case requested:
		ctx = tracing.Untraced(ctx)
		return ctx, trace.SpanFromContext(ctx)
	case !tracing.InTrace(ctx) && (parent.SpanContext().IsValid() || !beginsTrace(name)):
		return ctx, parent // An application's sampler may ignore the parent, so it is not asked about an untraced call.
	case t.ofService && isChange(name) && !tracing.Recorded(ctx) && isServerSpan(o):
		// Beyond the rate of rare events, the ratio still applies.
		if ctx, span := tracing.StartEvent(ctx, t.Tracer, name, o...); span.IsRecording() {
			return ctx, span
		}
	}
	return t.Tracer.Start(ctx, name, o...)
}

func isServerSpan(o []trace.SpanStartOption) bool {
	config := trace.NewSpanStartConfig(o...)
	return config.SpanKind() == trace.SpanKindServer
}

// stepHeader marks a call that a service makes as a step of a recorded operation. A refusal of a step, such as "no such
// topic" or "not the master", is often the expected answer, so only the operation's span says whether it has failed.
const stepHeader = "x-tandem-step"

// isRefusal reports whether a call has ended without a fault of the server, the network or the caller's rights.
func isRefusal(err error) bool {
	return slices.Contains([]codes.Code{
		codes.NotFound, codes.AlreadyExists, codes.FailedPrecondition, codes.Aborted, codes.OutOfRange,
		codes.InvalidArgument, codes.Canceled,
	}, callCode(err))
}

// markFailure gives the server's span of a failed send or change the status ERROR. OpenTelemetry's handler leaves a
// refusal to the caller's span, but many callers export no spans.
func markFailure(ctx context.Context, fullMethod string, err error) {
	if err == nil {
		return
	}
	if span := trace.SpanFromContext(ctx); span.IsRecording() && beginsTrace(strings.TrimPrefix(fullMethod, "/")) {
		if isRefusal(err) && metadata.ValueFromIncomingContext(ctx, stepHeader) != nil {
			return
		}
		if errdefs.As(err) == nil && len(status.Convert(err).Details()) > 0 {
			err = FromStatus(err) // The handler has made the status itself.
		}
		tracing.Fail(span, cmp.Or(errdefs.ReasonOf(err), callCode(err).String()), err.Error())
	}
}
