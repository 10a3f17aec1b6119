package client

import (
	"cmp"
	"context"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// putSpans starts the tracing spans of puts. Their names and attributes follow OpenTelemetry's conventions for
// messaging. All methods may be called concurrently.
type putSpans struct {
	tracer trace.Tracer
	// last caches the name and the options of the latest span, because the next put usually needs the same ones.
	last atomic.Pointer[spanKind]
}

// spanKind holds the span name and options for all puts with the same topic and the same number of messages.
type spanKind struct {
	topic    string
	messages int
	name     string
	options  []trace.SpanStartOption
}

func newPutSpans(t trace.Tracer) *putSpans { return &putSpans{tracer: t} }

// Start starts the span of a put that sends the given number of messages to topic.
func (m *putSpans) Start(ctx context.Context, topic string, messages int) (context.Context, trace.Span) {
	k := m.last.Load()
	if k == nil || k.topic != topic || k.messages != messages {
		attrs := []attribute.KeyValue{
			attribute.String("messaging.system", "tandem"),
			attribute.String("messaging.operation.name", "put"),
			attribute.String("messaging.operation.type", "send"),
			attribute.String("messaging.destination.name", topic),
		}
		if messages > 1 {
			attrs = append(attrs, attribute.Int("messaging.batch.message_count", messages))
		}
		k = &spanKind{topic: topic, messages: messages, name: "put " + topic, options: []trace.SpanStartOption{
			trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(attrs...),
		}}
		m.last.Store(k)
	}
	return m.tracer.Start(ctx, k.name, k.options...)
}

// endPutSpan records the result or the error of a put in its span, and ends the span. For a batch, m and r belong to
// the first message.
func endPutSpan(span trace.Span, m *Message, r *Result, err error) {
	if span.IsRecording() {
		if id := cmp.Or(r.GetMessageId(), m.GetProperties()[record.PropertyUniqueKey]); id != "" {
			span.SetAttributes(attribute.String("messaging.message.id", id))
		}
		if err != nil {
			span.RecordError(err)
			span.SetStatus(codes.Error, errdefs.ReasonOf(err))
			span.SetAttributes(attribute.String("error.type", cmp.Or(errdefs.ReasonOf(err), "_OTHER")))
		} else {
			status := StatusName(r.GetStatus())
			span.SetAttributes(attribute.String("tandem.put.status", status), attribute.Int64("tandem.offset", r.GetOffset()))
			if r.GetStatus() != StatusOK {
				tracing.Fail(span, status, r.GetReason())
			}
		}
	}
	span.End()
}
