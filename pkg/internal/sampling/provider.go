package sampling

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/tracing"
)

// Provider makes the tracers of one of Tandem's services. The provider within it sees only the spans to record.
type Provider struct {
	trace.TracerProvider
	Sampler *Sampler
}

type drawnKey struct{}

// Draw decides on a new trace ahead of its first span, for a caller to whom even that span's options are expensive.
// The work goes on in the returned context.
func (p *Provider) Draw(ctx context.Context) (_ context.Context, recorded bool) {
	if p.Sampler.draw() {
		return context.WithValue(ctx, drawnKey{}, true), true
	}
	return tracing.Untraced(ctx), false
}

// Tracer implements trace.TracerProvider.
func (p *Provider) Tracer(name string, options ...trace.TracerOption) trace.Tracer {
	return tracer{p.TracerProvider.Tracer(name, options...), p.Sampler}
}

type tracer struct {
	trace.Tracer
	sampler *Sampler
}

func (t tracer) Start(ctx context.Context, name string, o ...trace.SpanStartOption) (context.Context, trace.Span) {
	parent, config := trace.SpanContextFromContext(ctx), trace.NewSpanStartConfig(o...)
	root := !parent.IsValid() || config.NewRoot()
	if root && t.begins(ctx, name, config.Attributes()) || !root && parent.IsSampled() {
		return t.Tracer.Start(ctx, name, o...)
	}
	if root {
		ctx = tracing.Untraced(ctx)
	}
	return ctx, trace.SpanFromContext(ctx)
}

// AllowLate implements tracing.LateTracer.
func (t tracer) AllowLate(took time.Duration, failed bool) bool {
	return t.sampler.allowLate(took, failed)
}

// begins reports whether a span without a parent is recorded.
func (t tracer) begins(ctx context.Context, name string, attributes []attribute.KeyValue) bool {
	for _, a := range attributes {
		switch a.Key {
		case tracing.RequestedKey, tracing.LateKey:
			return true
		case tracing.EventKey:
			return t.sampler.allowEvent(name)
		}
	}
	return ctx.Value(drawnKey{}) != nil || t.sampler.draw()
}
