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
	tracer   trace.Tracer
	nodeAttr attribute.KeyValue
}

// NewTracer returns the Tracer of a node.
func NewTracer(tracer trace.Tracer, nodeID int64) Tracer {
	return Tracer{tracer: tracer, nodeAttr: attribute.String("tandem.node.id", strconv.FormatInt(nodeID, 10))}
}

// StartStep is tracing.StartStep for work that begins now.
func (t Tracer) StartStep(ctx context.Context, name string, about ...attribute.KeyValue) (context.Context, trace.Span) {
	return t.StartStepAt(ctx, time.Now(), name, about...)
}

// StartStepAt is tracing.StartStep for work that began at a given time.
func (t Tracer) StartStepAt(
	ctx context.Context, began time.Time, name string, about ...attribute.KeyValue,
) (context.Context, trace.Span) {
	return tracing.StartStep(ctx, t.tracer, name, t.spanOptions(began, about)...)
}

// StartRareEventAt is tracing.StartEvent for an event that began at a given time.
func (t Tracer) StartRareEventAt(
	ctx context.Context, began time.Time, name string, about ...attribute.KeyValue,
) (context.Context, trace.Span) {
	return tracing.StartEvent(ctx, t.tracer, name, t.spanOptions(began, about)...)
}

func (t Tracer) spanOptions(began time.Time, about []attribute.KeyValue) []trace.SpanStartOption {
	return []trace.SpanStartOption{
		trace.WithTimestamp(began), trace.WithAttributes(t.nodeAttr), trace.WithAttributes(about...),
	}
}

// TableAttr returns the attribute that names a table.
func TableAttr(k entry.Kind) attribute.KeyValue { return attribute.Stringer("tandem.config.table", k) }

// VersionAttr returns the attribute for the version that a span saves or fetches.
func VersionAttr(v entry.Version) attribute.KeyValue {
	return attribute.Stringer("tandem.config.version", v)
}
