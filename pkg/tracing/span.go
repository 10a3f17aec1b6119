package tracing

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// The attributes with which the first span of a trace asks the sampler to record it whatever the ratio is.
const (
	EventKey     = attribute.Key("tandem.trace.event")     // See StartEvent.
	RequestedKey = attribute.Key("tandem.trace.requested") // See Request.
)

// noSpan records nothing.
var noSpan = trace.SpanFromContext(context.Background())

// StartEvent starts the span of a rare event, such as an election. The span joins the trace of ctx if that trace is
// recorded, and else begins a trace. The rate of such traces is bounded for each name, so name must be a constant.
// A nil tracer records nothing.
func StartEvent(
	ctx context.Context, tracer trace.Tracer, name string, options ...trace.SpanStartOption,
) (context.Context, trace.Span) {
	if tracer == nil {
		return ctx, noSpan
	}
	marked := []trace.SpanStartOption{trace.WithAttributes(EventKey.Bool(true))}
	if !Recorded(ctx) {
		marked = append(marked, trace.WithNewRoot())
	}
	return tracer.Start(ctx, name, append(marked, options...)...)
}

// StartStep starts a span within the trace of ctx. It never begins a trace: if ctx has no recorded trace, or tracer is
// nil, it returns ctx and a span that records nothing. Options allocate, so a hot path asks Recorded before it makes any.
func StartStep(
	ctx context.Context, tracer trace.Tracer, name string, options ...trace.SpanStartOption,
) (context.Context, trace.Span) {
	if tracer == nil || !Recorded(ctx) {
		return ctx, noSpan
	}
	return tracer.Start(ctx, name, options...)
}

// End ends a span, with the status ERROR unless err is nil.
func End(span trace.Span, err error, options ...trace.SpanEndOption) {
	if err != nil && span.IsRecording() {
		Fail(span, errorType(err), err.Error())
	}
	span.End(options...)
}

// EndTime is the option that ends a span at an earlier time than now. Unlike trace.WithTimestamp, it keeps the span's
// duration right if the machine's clock was set in between, and never makes it negative.
func EndTime(span trace.Span, at time.Time) trace.SpanEndOption {
	if recorded, ok := span.(interface{ StartTime() time.Time }); ok {
		start := recorded.StartTime()
		at = start.Add(max(at.Sub(start), 0)) // Sub uses the monotonic clock.
	}
	return trace.WithTimestamp(at)
}

// Fail gives a span the status ERROR. The reason, such as FLUSH_SLAVE_TIMEOUT, becomes the attribute error.type.
func Fail(span trace.Span, reason, description string) {
	if span.IsRecording() {
		span.SetAttributes(attribute.String("error.type", reason))
		span.SetStatus(codes.Error, description)
	}
}

func errorType(err error) string {
	other := "_OTHER" // OpenTelemetry's word for an error without a type
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		other = "DEADLINE_EXCEEDED"
	case errors.Is(err, context.Canceled):
		other = "CANCELLED"
	}
	return cmp.Or(errdefs.ReasonOf(err), other)
}

// Server returns OpenTelemetry's attributes for the address of a peer, which is host:port.
func Server(address string) []attribute.KeyValue {
	host, port, _ := net.SplitHostPort(address) // The port is empty after an error.
	number, err := strconv.Atoi(port)
	if err != nil {
		return []attribute.KeyValue{attribute.String("server.address", address)}
	}
	return []attribute.KeyValue{attribute.String("server.address", host), attribute.Int("server.port", number)}
}
