package grpcx

import (
	"context"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"
)

// clientObserver is otelgrpc's handler for the calls of a client that have a span or a metric.
type clientObserver struct {
	stats.Handler
	measures bool
}

func (p Providers) clientHandler() stats.Handler {
	return clientObserver{otelgrpc.NewClientHandler(p.orDefault().options()...), p.MeterProvider != nil}
}

// TagRPC implements stats.Handler.
func (c clientObserver) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	if !c.measures && isUntraced(ctx) {
		return metadata.AppendToOutgoingContext(ctx, parentHeader, untracedParent)
	}
	return c.Handler.TagRPC(ctx, info)
}

// HandleRPC implements stats.Handler.
func (c clientObserver) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if c.measures || trace.SpanFromContext(ctx).IsRecording() {
		c.Handler.HandleRPC(ctx, event)
	}
}
