package rpc

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/tracing"
)

const messageID = attribute.Key("messaging.message.id")

// linkTrace lets a recorded put be found by the ids of its messages, and gives the results the id of its trace. A span
// has one id as an attribute, so each message of a batch or a stream is an event. Any status but PUT_OK fails the span.
func linkTrace(ctx context.Context, single bool, results ...*storagev1.PutResult) {
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	id := span.SpanContext().TraceID().String()
	for _, r := range results {
		r.TraceId = &id
		if status := r.GetStatus(); status != storagev1.PutStatus_PUT_STATUS_PUT_OK {
			tracing.Fail(span, strings.TrimPrefix(status.String(), "PUT_STATUS_"), r.GetReason())
		}
		if single {
			span.SetAttributes(messageID.String(r.GetMessageId()))
		} else {
			span.AddEvent("message", trace.WithAttributes(messageID.String(r.GetMessageId())))
		}
	}
}
