package sends

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

const sendSpan = "SendMessage"

// startSpan begins a trace for a send, or goes on with the application's trace. For a send that is not recorded it
// returns ctx, which is untraced.
func (x *pendingSend) startSpan(ctx context.Context) context.Context {
	tracer := x.conn.Env.Tracer
	if tracer == nil {
		return ctx
	}
	if _, span := tracer.Start(x.applicationTrace(), sendSpan, requests.ServerSpan...); span.IsRecording() {
		x.span = span
		return trace.ContextWithSpan(ctx, span)
	}
	return ctx
}

// applicationTrace returns a context with the span that the send's first message names, if it names one.
func (r *sendRequest) applicationTrace() context.Context {
	properties := r.firstMessageProperties()
	if !strings.Contains(properties, record.PropertyTraceParent) {
		return context.Background()
	}
	carrier := propagation.MapCarrier(sendgroup.DecodeProperties([]byte(properties)))
	return propagation.TraceContext{}.Extract(context.Background(), carrier)
}

// startLateSpan makes the trace of a send that was not sampled, if it was slow or has failed. Otherwise it returns nil.
func (x *pendingSend) startLateSpan(failed bool) trace.Span {
	tracer := x.conn.Env.Tracer
	ctx, span := tracing.StartLate(tracer, sendSpan, x.StartedAt, failed)
	if span != nil {
		tracing.LinkToCaller(x.applicationTrace(), span)
		x.trail.Trace(ctx, tracer, x.StartedAt)
	}
	return span
}

// endSpan ends the span of a send with its outcome, if it has one or deserves one.
func (x *pendingSend) endSpan(a wire.Answer, err error) {
	r, span := x.sendRequest, x.span
	if span == nil {
		span = x.startLateSpan(err != nil || a.Code != wire.Success)
	}
	if span == nil {
		return
	}
	span.SetAttributes(attribute.String("messaging.system", "rocketmq"),
		attribute.String("messaging.operation.name", "send"),
		attribute.String("messaging.destination.name", fmt.Sprintf("%.127s", r.Field(r.sendFieldNames().topic))),
		attribute.String("messaging.message.id", fmt.Sprintf("%.128s", r.uniqueKey())))
	requests.EndSpan(span, a, err)
}

// firstMessageProperties returns the properties of a send's first message, or "" if they are malformed or too long.
func (r *sendRequest) firstMessageProperties() string {
	if !r.isBatch() {
		if text := r.Field(r.sendFieldNames().properties); len(text) <= record.MaxProperties {
			return text
		}
		return ""
	}
	if len(r.Body) < batchItemHead {
		return ""
	}
	size := min(int(binary.BigEndian.Uint32(r.Body)), len(r.Body))
	first, err := parseBatch(r.Body[:size], func(int) error { return nil })
	if err != nil || len(first) == 0 {
		return ""
	}
	return string(first[0].Properties)
}
