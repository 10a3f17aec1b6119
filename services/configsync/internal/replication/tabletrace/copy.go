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

// FullCopyReason says why a slave needed a complete table.
type FullCopyReason string

// The reasons.
const (
	NoTable        FullCopyReason = "no_table"        // The slave has never had the table.
	BrokenTable    FullCopyReason = "broken_table"    // Its files cannot be read.
	OtherContent   FullCopyReason = "other_content"   // It has the master's version with another content.
	DeltaRefused   FullCopyReason = "delta_refused"   // The master's delta did not fit its table.
	NoDelta        FullCopyReason = "no_delta"        // The master has no delta from its version that is smaller than the table.
	RocketMQMaster FullCopyReason = "rocketmq_master" // RocketMQ sends only complete tables.
)

// Transfer describes one transfer of a table to a slave.
type Transfer struct {
	Kind                   entry.Kind
	MasterAddr             string // the master's address
	FromVersion, ToVersion entry.Version
	Bytes                  int
	FullCopyReason         FullCopyReason // It is empty for a delta.

	Began, Ended time.Time
	SentAt       time.Time // when the master sent it, by this node's clock; it may have waited in a buffer until Began
	FetchedAt    time.Time // It is zero if the fetch has failed.
	Err          error
}

// RecordChange adds the spans of a copy to the trace of a change that it has brought. They begin at the change, so
// that their length is the slave's lag.
func (t Tracer) RecordChange(ctx context.Context, c Transfer, change SampledChange) {
	var about []attribute.KeyValue
	if change.EntryKey != "" {
		about = append(about, EntryKey.String(change.EntryKey))
	}
	began := c.SentAt.Add(-change.Age)
	if began.After(c.Began) { // The slave had asked before the change.
		began = c.Began
	}
	t.recordTransfer(tracing.WithParent(tracing.Untraced(ctx), change.TraceParent), began, c, about...)
}

// RecordFullSync records copies of complete tables as one rare event. It records nothing if there are none.
func (t Tracer) RecordFullSync(ctx context.Context, copies []Transfer) {
	if len(copies) == 0 {
		return
	}
	first := slices.MinFunc(copies, func(a, b Transfer) int { return a.Began.Compare(b.Began) })
	last := slices.MaxFunc(copies, func(a, b Transfer) int { return a.Ended.Compare(b.Ended) })
	ctx, span := t.StartRareEventAt(ctx, first.Began, "full config sync", tracing.Server(first.MasterAddr)...)
	var bytes int
	var err error
	for _, c := range copies {
		t.recordTransfer(ctx, c.Began, c)
		bytes, err = bytes+c.Bytes, cmp.Or(err, c.Err)
	}
	span.SetAttributes(BytesKey.Int(bytes))
	tracing.End(span, err, tracing.EndTime(span, last.Ended))
}

func (t Tracer) recordTransfer(ctx context.Context, began time.Time, c Transfer, about ...attribute.KeyValue) {
	about = append(about, TableAttr(c.Kind), VersionAttr(c.ToVersion))
	ctx, span := t.StartStepAt(ctx, began, "copy table", about...)
	if !c.FromVersion.IsZero() {
		span.SetAttributes(attribute.Stringer("tandem.config.previous_version", c.FromVersion))
	}
	if c.FullCopyReason != "" {
		span.SetAttributes(attribute.String("tandem.config.reason", string(c.FullCopyReason)))
	}
	_, step := t.StartStepAt(ctx, c.Began, FetchSpan, about...)
	step.SetAttributes(append(tracing.Server(c.MasterAddr), BytesKey.Int(c.Bytes))...)
	if !c.FetchedAt.IsZero() {
		step.End(tracing.EndTime(step, c.FetchedAt))
		_, step = t.StartStepAt(ctx, c.FetchedAt, SaveSpan, about...)
	}
	tracing.End(step, c.Err, tracing.EndTime(step, c.Ended))
	tracing.End(span, c.Err, tracing.EndTime(span, c.Ended))
}
