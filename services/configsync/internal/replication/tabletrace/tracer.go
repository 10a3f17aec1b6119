package tabletrace

import (
	"context"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// The names of the spans that several packages make.
const (
	SaveSpan  = "save table"
	FetchSpan = "fetch table"
)

// The attributes that several packages set.
const (
	EntryKey    = attribute.Key("tandem.config.entry")
	AttemptsKey = attribute.Key("tandem.config.attempts")
	BytesKey    = attribute.Key("tandem.bytes")
)

// Tracer starts spans that name their node. Its zero value records nothing.
type Tracer struct {
	tracer trace.Tracer
	node   attribute.KeyValue
}

// NewTracer returns the Tracer of a node.
func NewTracer(tracer trace.Tracer, nodeID int64) Tracer {
	return Tracer{tracer: tracer, node: attribute.String("tandem.node.id", strconv.FormatInt(nodeID, 10))}
}

// Step is tracing.StartStep for work that begins now.
func (t Tracer) Step(ctx context.Context, name string, about ...attribute.KeyValue) (context.Context, trace.Span) {
	return t.StepSince(ctx, time.Now(), name, about...)
}

// StepSince is tracing.StartStep for work that began at a given time.
func (t Tracer) StepSince(
	ctx context.Context, began time.Time, name string, about ...attribute.KeyValue,
) (context.Context, trace.Span) {
	return tracing.StartStep(ctx, t.tracer, name, t.options(began, about)...)
}

// EventSince is tracing.StartEvent for an event that began at a given time.
func (t Tracer) EventSince(
	ctx context.Context, began time.Time, name string, about ...attribute.KeyValue,
) (context.Context, trace.Span) {
	return tracing.StartEvent(ctx, t.tracer, name, t.options(began, about)...)
}

func (t Tracer) options(began time.Time, about []attribute.KeyValue) []trace.SpanStartOption {
	return []trace.SpanStartOption{
		trace.WithTimestamp(began), trace.WithAttributes(t.node), trace.WithAttributes(about...),
	}
}

// Table returns the attribute that names a table.
func Table(k entry.Kind) attribute.KeyValue { return attribute.Stringer("tandem.config.table", k) }

// Version returns the attribute for the version that a span saves or fetches.
func Version(v entry.Version) attribute.KeyValue {
	return attribute.Stringer("tandem.config.version", v)
}
