package registry

import (
	"context"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// maxEntryName bounds the name of an entry in spans and transfers, in bytes.
const maxEntryName = 512

// sampledCaller is a caller whose trace gets a span for the save of its change.
type sampledCaller struct {
	parent trace.SpanContext
	entry  string     // the first entry that it changes
	save   trace.Span // It is nil until the save begins.
}

// recordCaller records the caller of a change if its trace is recorded.
func (c *change) recordCaller(ctx context.Context) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		c.sampled = []sampledCaller{{parent: span.SpanContext(), entry: c.key}}
	}
}

// recordCaller records the caller of pending commits if its trace is recorded. Callers beyond the bound get no span for
// the save. c.mu is held.
func (c *commitBuffer) recordCaller(ctx context.Context, first table.Commit) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() && len(c.sampled) < tabletrace.MaxChanges {
		key := entry.OffsetKey(first.Topic, first.Group)
		c.sampled = append(c.sampled, sampledCaller{parent: span.SpanContext(), entry: key})
	}
}

// recordEffect records what a change has made of a table. A change without an effect has no save to show.
func (c *change) recordEffect(before, after *table.Table) {
	if after == before {
		c.sampled = nil
	} else if len(c.sampled) > 0 && c.sampled[0].entry == "" {
		c.sampled[0].entry = firstChanged(before, after)
	}
}

// firstChanged returns the name of the first entry that a change has touched, or "" if none is known.
func firstChanged(before, after *table.Table) string {
	if before.Len() == 0 { // A table that has never changed has no delta.
		for e := range after.Ascend("") {
			return e.Key
		}
	}
	switch d, known := after.Since(before.Version()); {
	case known && len(d.Entries) > 0:
		return d.Entries[0].Key
	case known && len(d.Deleted) > 0:
		return d.Deleted[0].Key
	}
	return ""
}

// startSpans starts a span for each sampled caller of a batch that is about to be saved as a version. The spans are
// remembered at once, because slaves fetch the version as soon as it is published.
func (s *tableStore) startSpans(ctx context.Context, batch []*change, began time.Time, version entry.Version) {
	for _, c := range batch {
		if c.err != nil { // A refused change has no save to show.
			c.sampled = nil
		}
		for i, caller := range c.sampled {
			ctx, span := s.r.o.Tracer.StepSince(trace.ContextWithSpanContext(ctx, caller.parent), began,
				tabletrace.SaveSpan, tabletrace.Table(s.kind), tabletrace.Version(version))
			c.sampled[i].save = span
			// A transfer with a name that is not UTF-8 could not be sent.
			name := strings.ToValidUTF8(caller.entry[:min(len(caller.entry), maxEntryName)], "")
			if name != "" {
				span.SetAttributes(tabletrace.EntryKey.String(name))
			}
			s.sampledChanges.Add(tabletrace.Change{Parent: tracing.Parent(ctx), Version: version, Entry: name})
		}
	}
}

// endSpans ends the spans of a batch with the result of its save.
func (s *tableStore) endSpans(batch []*change, err error) {
	if err != nil {
		s.sampledChanges.ForgetAfter(s.table.Load().Version())
	}
	for _, c := range batch {
		for _, caller := range c.sampled {
			tracing.End(caller.save, err)
		}
	}
}

// SampledChanges returns the recent changes between two versions of a table whose traces are recorded.
func (r *Registry) SampledChanges(kind entry.Kind, from, to entry.Version) []tabletrace.Change {
	return r.stores[kind].sampledChanges.Between(from, to)
}
