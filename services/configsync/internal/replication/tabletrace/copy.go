package tabletrace

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Reason says why a slave needed a complete table.
type Reason string

// The reasons.
const (
	NoTable        Reason = "no_table"        // The slave has never had the table.
	BrokenTable    Reason = "broken_table"    // Its files cannot be read.
	OtherContent   Reason = "other_content"   // It has the master's version with another content.
	DeltaRefused   Reason = "delta_refused"   // The master's delta did not fit its table.
	NoDelta        Reason = "no_delta"        // The master has no delta from its version that is smaller than the table.
	RocketMQMaster Reason = "rocketmq_master" // RocketMQ sends only complete tables.
)

// Copy describes one transfer of a table to a slave.
type Copy struct {
	Kind     entry.Kind
	Master   string // the master's address
	From, To entry.Version
	Bytes    int
	Reason   Reason // It is empty for a delta.

	Began, Ended time.Time
	Fetched      time.Time // It is zero if the fetch has failed.
	Err          error
}

// RecordChange adds the spans of a copy to the trace of a change that it has brought.
func (t Tracer) RecordChange(ctx context.Context, c Copy, change Change) {
	var about []attribute.KeyValue
	if change.Entry != "" {
		about = append(about, EntryKey.String(change.Entry))
	}
	t.recordCopy(tracing.WithParent(tracing.Untraced(ctx), change.Parent), c, about...)
}

// RecordFullSync records copies of complete tables as one rare event. It records nothing if there are none.
func (t Tracer) RecordFullSync(ctx context.Context, copies []Copy) {
	if len(copies) == 0 {
		return
	}
	first := slices.MinFunc(copies, func(a, b Copy) int { return a.Began.Compare(b.Began) })
	last := slices.MaxFunc(copies, func(a, b Copy) int { return a.Ended.Compare(b.Ended) })
	ctx, span := t.EventSince(ctx, first.Began, "full config sync", tracing.Server(first.Master)...)
	var bytes int
	var err error
	for _, c := range copies {
		t.recordCopy(ctx, c)
		bytes, err = bytes+c.Bytes, cmp.Or(err, c.Err)
	}
	span.SetAttributes(BytesKey.Int(bytes))
	tracing.End(span, err, tracing.EndTime(span, last.Ended))
}

func (t Tracer) recordCopy(ctx context.Context, c Copy, about ...attribute.KeyValue) {
	about = append(about, Table(c.Kind), Version(c.To))
	ctx, span := t.StepSince(ctx, c.Began, "copy table", about...)
	if !c.From.IsZero() {
		span.SetAttributes(attribute.Stringer("tandem.config.previous_version", c.From))
	}
	if c.Reason != "" {
		span.SetAttributes(attribute.String("tandem.config.reason", string(c.Reason)))
	}
	_, step := t.StepSince(ctx, c.Began, FetchSpan, about...)
	step.SetAttributes(append(tracing.Server(c.Master), BytesKey.Int(c.Bytes))...)
	if !c.Fetched.IsZero() {
		step.End(tracing.EndTime(step, c.Fetched))
		_, step = t.StepSince(ctx, c.Fetched, SaveSpan, about...)
	}
	tracing.End(step, c.Err, tracing.EndTime(step, c.Ended))
	tracing.End(span, c.Err, tracing.EndTime(span, c.Ended))
}
