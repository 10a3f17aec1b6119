package sendgroup

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/status"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// scope is the released name of the instrumentation scope, which does not follow the folder.
const scope = "github.com/tandemlog/tandem/services/internal/sendgroup"

// StartSpan starts one side's span of a send. It is named after the released method that does the same, which is what
// queries and dashboards look for.
func (s *Send) StartSpan(
	ctx context.Context, from trace.TracerProvider, side trace.SpanKind,
) (context.Context, trace.Span) {
	method := MethodOf(s.IsBatch)
	return tracing.StartStep(ctx, from.Tracer(scope), method,
		trace.WithSpanKind(side),
		trace.WithAttributes(attribute.String("rpc.system.name", "grpc"), attribute.String("rpc.method", method)))
}

// MethodOf returns the name of a send's spans.
func MethodOf(isBatch bool) string {
	if isBatch {
		return storagev1.MessageService_PutBatch_FullMethodName[1:]
	}
	return storagev1.MessageService_Put_FullMethodName[1:]
}

// EndSpan ends a span of StartSpan with the status code that the released method would have returned.
func EndSpan(span trace.Span, err error) {
	span.SetAttributes(attribute.Stringer("rpc.status_code", code.Code(status.Code(grpcx.ToStatus(err)))))
	tracing.End(span, err)
}

// TraceTiming adds the master's stages to the trace of a put that has lasted from one time to another. Only their
// durations are known, so the last one ends with the put. The timing may be nil.
func TraceTiming(ctx context.Context, tracer trace.Tracer, timing *storagev1.SendTiming, from, to time.Time) {
	type stage struct {
		name   string
		micros int64
		about  []attribute.KeyValue
	}
	awaited := []attribute.KeyValue{attribute.StringSlice("tandem.slaves.awaited", timing.GetAwaitedSlaves())}
	for _, s := range slices.Backward([]stage{
		{"wait in queue", timing.GetQueueMicros(), nil},
		{"write", timing.GetWriteMicros(), nil},
		{"wait for flush", timing.GetFlushMicros(), nil},
		{"wait for slaves", timing.GetSlavesMicros(), awaited},
	}) {
		if took := min(time.Duration(s.micros)*time.Microsecond, to.Sub(from)); took > 0 {
			tracing.AddStep(ctx, tracer, s.name, to.Add(-took), to, s.about...)
			to = to.Add(-took)
		}
	}
}
