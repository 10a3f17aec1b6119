package coordinator

import (
	"context"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/tracing"
)

// traceStart starts the span for the time after a takeover in which consumers still wait for the coordinator.
func (c *Coordinator) traceStart(ctx context.Context) trace.Span {
	if c.o.TakeoverSpan != nil {
		ctx = tracing.WithParent(ctx, c.o.TakeoverSpan())
	}
	_, span := c.o.Tracer.Step(ctx, "start coordinator")
	return span
}
