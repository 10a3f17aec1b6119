package grpcv2

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	otelcodes "go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

var serverSpan = []trace.SpanStartOption{trace.WithSpanKind(trace.SpanKindServer)}

var sendSpan = v2.MessagingService_SendMessage_FullMethodName[1:]

// startCall starts the span of a call, below the header traceparent or else the parent in ctx. Without either, only a
// send begins a trace: polls and heartbeats would outnumber the messages. The span is nil where there is none.
func (s *Server) startCall(ctx context.Context, method string) (context.Context, trace.Span) {
	if s.o.Tracer == nil {
		return ctx, nil
	}
	if parent := header(ctx, propTraceParent); parent != "" {
		ctx = tracing.WithParentAndState(ctx, parent, header(ctx, tracing.StateHeader))
	}
	name := sendSpan
	if method != "SendMessage" {
		if !tracing.Recorded(ctx) {
			return tracing.Untraced(ctx), nil
		}
		name = v2.MessagingService_ServiceDesc.ServiceName + "/" + method
	}
	ctx, span := s.o.Tracer.Start(ctx, name, serverSpan...)
	if !span.IsRecording() {
		return ctx, nil
	}
	describeCall(ctx, span, name)
	return ctx, span
}

func describeCall(ctx context.Context, span trace.Span, name string) {
	span.SetAttributes(attribute.String("rpc.system.name", "grpc"), attribute.String("rpc.method", name),
		attribute.String("messaging.client.id", clientID(ctx)))
}

// traceLate makes the trace of an answered send that was not sampled, if it was slow or has failed.
func (s *Server) traceLate(
	call context.Context, began time.Time, trail *produce.Trail, messages []*v2.Message, resp *v2.SendMessageResponse,
) {
	ctx, span := tracing.StartLate(s.o.Tracer, sendSpan, began, failed(resp.GetStatus()))
	if span == nil {
		return
	}
	tracing.LinkToCaller(call, span)
	describeCall(call, span, sendSpan)
	describeSend(span, messages)
	trail.Trace(ctx, s.o.Tracer, began)
	endSpan(span, resp.GetStatus())
}

// startStep starts a span in the trace of a message, linked to the call; nil unless that trace is recorded.
func (s *Server) startStep(ctx context.Context, traceParent, step string, sub core.Subscription, id string) trace.Span {
	if s.o.Tracer == nil {
		return nil
	}
	parent := tracing.WithParent(context.Background(), traceParent)
	if !trace.SpanContextFromContext(parent).IsSampled() {
		return nil
	}
	kind := "settle"
	if step == "deliver" {
		kind = "receive"
	}
	_, span := s.o.Tracer.Start(parent, step+" "+sub.Topic, trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(
			attribute.String("messaging.system", "rocketmq"), attribute.String("messaging.operation.name", step),
			attribute.String("messaging.operation.type", kind),
			attribute.String("messaging.destination.name", sub.Topic), attribute.String("messaging.message.id", id),
			attribute.String("messaging.consumer.group.name", sub.Group),
			attribute.String("messaging.client.id", clientID(ctx))))
	if link := trace.LinkFromContext(ctx); link.SpanContext.IsSampled() {
		span.AddLink(link)
	}
	return span
}

// describeSend adds OpenTelemetry's attributes of messaging to the span of a send. Only the span of the put has the
// operation type, so that a query counts each send once.
func describeSend(span trace.Span, messages []*v2.Message) {
	if len(messages) > 0 {
		first := messages[0]
		span.SetAttributes(attribute.String("messaging.system", "rocketmq"),
			attribute.String("messaging.operation.name", "send"),
			attribute.String("messaging.destination.name", fmt.Sprintf("%.127s", first.GetTopic().GetName())),
			attribute.String("messaging.message.id", fmt.Sprintf("%.128s", first.GetSystemProperties().GetMessageId())))
		annotate(span, first.GetTopic(), first.GetSystemProperties().GetMessageGroup())
	}
}

// annotate adds RocketMQ's attributes to a span, which may be nil. The message group is empty where it is not known.
func annotate(span trace.Span, topic *v2.Resource, messageGroup string) {
	if span == nil {
		return
	}
	span.SetAttributes(attribute.String("messaging.rocketmq.namespace", echo(topic).GetResourceNamespace()))
	if messageGroup != "" {
		span.SetAttributes(attribute.String("messaging.rocketmq.message.group", fmt.Sprintf("%.64s", messageGroup)))
	}
}

// traceParentOf names a span of startStep; empty for nil.
func traceParentOf(span trace.Span) string {
	if span == nil {
		return ""
	}
	return fmt.Sprintf("00-%s-%s-01", span.SpanContext().TraceID(), span.SpanContext().SpanID())
}

func endSpan(span trace.Span, status *v2.Status) {
	if span == nil {
		return
	}
	if failed(status) {
		span.SetAttributes(attribute.String("error.type", status.GetCode().String()))
		span.SetStatus(otelcodes.Error, status.GetMessage())
	}
	span.End()
}
