package grpcx

import (
	"context"
	"strings"

	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/stats"

	"github.com/tandemlog/tandem/pkg/internal/sampling"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// clientObserver is otelgrpc's handler for the calls of a client that have a span or a metric.
type clientObserver struct {
	stats.Handler
	measures, ofService bool
}

func (p Providers) clientHandler() stats.Handler {
	_, ofService := p.TracerProvider.(*sampling.Provider)
	return clientObserver{otelgrpc.NewClientHandler(p.orDefault().options()...), p.MeterProvider != nil, ofService}
}

// stepKey marks the context of a call that has stepHeader.
type stepKey struct{}

// TagRPC implements stats.Handler.
func (c clientObserver) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	if !c.measures && isUntraced(ctx) {
		return metadata.AppendToOutgoingContext(ctx, parentHeader, untracedParent)
	}
	if c.ofService && tracing.Recorded(ctx) && strings.HasPrefix(info.FullMethodName, "/"+ownPackages) {
		ctx = context.WithValue(metadata.AppendToOutgoingContext(ctx, stepHeader, "1"), stepKey{}, true)
	}
	return c.Handler.TagRPC(ctx, info)
}

// HandleRPC implements stats.Handler.
func (c clientObserver) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if end, ok := event.(*stats.End); ok && end.Error != nil && ctx.Value(stepKey{}) != nil && isRefusal(end.Error) {
		trace.SpanFromContext(ctx).SetStatus(codes.Ok, "") // This status is final. An attribute has the call's code.
	}
	if c.measures || trace.SpanFromContext(ctx).IsRecording() {
		c.Handler.HandleRPC(ctx, event)
	}
}
