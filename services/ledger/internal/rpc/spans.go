package rpc

import (
	"context"
	"fmt"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// recordedRequests is how many first requests of a sampled stream are recorded whatever the ratio of samples is.
const recordedRequests = 16

// traceID returns the id of the trace in which this node records a span, or "" if it does not record the span.
func traceID(span trace.Span) string {
	if !span.IsRecording() {
		return ""
	}
	return span.SpanContext().TraceID().String()
}

// describeChange names a change of the members in the span of its call. The request has not been checked yet.
func describeChange(span trace.Span, req *ledgerv1.ChangeMembersRequest) {
	kind := strings.ToLower(strings.TrimPrefix(req.GetKind().String(), "CHANGE_KIND_"))
	span.SetAttributes(attribute.String("tandem.ledger.change", kind),
		attribute.String("tandem.peer.id", fmt.Sprintf("%.128s", req.GetId())))
	if address := req.GetAddress(); address != "" {
		span.SetAttributes(attribute.String("tandem.peer.address", fmt.Sprintf("%.300s", address)))
	}
}

// startRequest starts the span of a stream's request, below the span that the request names. A stream may last for
// days, so a request that names none is no child of a sampled stream: it begins a trace with a link to the stream.
func (r *streamReader) startRequest(req *ledgerv1.AppendStreamRequest) trace.Span {
	ctx := tracing.WithParent(context.Background(), req.GetTraceParent())
	caller, stream := trace.SpanContextFromContext(ctx), trace.SpanContextFromContext(r.stream.Context())
	if r.s.tracer == nil || !caller.IsSampled() && !stream.IsSampled() {
		return trace.SpanFromContext(context.Background())
	}
	options := []trace.SpanStartOption{
		trace.WithSpanKind(trace.SpanKindServer),
		trace.WithAttributes(attribute.Int("messaging.batch.message_count", len(req.GetBodies()))),
	}
	if stream.IsSampled() {
		options = append(options, trace.WithLinks(trace.Link{SpanContext: stream}))
	}
	if !caller.IsValid() && r.recorded < recordedRequests {
		r.recorded++
		options = append(options, trace.WithAttributes(tracing.RequestedKey.Bool(true)))
	}
	_, span := r.s.tracer.Start(ctx, "append from stream", options...)
	return span
}

// endSpans ends the queueing, and the spans of the requests that the stream will not answer.
func (r *streamReader) endSpans() {
	for _, p := range r.halt() {
		tracing.End(p.span, context.Canceled)
	}
}
