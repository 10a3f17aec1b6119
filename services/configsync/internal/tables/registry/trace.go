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

// tracedCaller is a caller whose trace gets a span for the save of its change.
type tracedCaller struct {
	parentSpan trace.SpanContext
	entryKey   string     // the first entry that it changes
	saveSpan   trace.Span // It is nil until the save begins.
}

// recordCaller records the caller of a change if its trace is recorded.
func (c *queuedChange) recordCaller(ctx context.Context) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		c.tracedCallers = []tracedCaller{{parentSpan: span.SpanContext(), entryKey: c.entryKey}}
	}
}

// recordCaller records the caller of pending commits if its trace is recorded. Callers beyond the bound get no span for
// the save. c.mu is held.
func (c *commitBuffer) recordCaller(ctx context.Context, first table.Commit) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() && len(c.tracedCallers) < tabletrace.MaxChanges {
		key := entry.OffsetKey(first.Topic, first.Group)
		c.tracedCallers = append(c.tracedCallers, tracedCaller{parentSpan: span.SpanContext(), entryKey: key})
	}
}

// labelOrDropTracedCallers gives the first caller a changed key. A change without an effect has no save to trace.
func (c *queuedChange) labelOrDropTracedCallers(before, after *table.Table) {
	if after == before {
		c.tracedCallers = nil
	} else if len(c.tracedCallers) > 0 && c.tracedCallers[0].entryKey == "" {
		c.tracedCallers[0].entryKey = firstChangedKey(before, after)
	}
}

// firstChangedKey returns the name of the first entry that a change has touched, or "" if none is known.
func firstChangedKey(before, after *table.Table) string {
	if before.Len() == 0 { // A table that has never changed has no delta.
		for e := range after.Ascend("") {
			return e.Key
		}
	}
	switch d, known := after.DeltaSince(before.Version()); {
	case known && len(d.Entries) > 0:
		return d.Entries[0].Key
	case known && len(d.Deleted) > 0:
		return d.Deleted[0].Key
	}
	return ""
}

// startSpans starts a span for each sampled caller of a batch that is about to be saved as a version. The spans are
// remembered at once, because slaves fetch the version as soon as it is published.
func (s *tableStore) startSpans(ctx context.Context, batch []*queuedChange, began time.Time, version entry.Version) {
	for _, c := range batch {
		if c.err != nil { // A refused change has no save to show.
			c.tracedCallers = nil
		}
		for i, caller := range c.tracedCallers {
			ctx, span := s.registry.opts.Tracer.StartStepAt(trace.ContextWithSpanContext(ctx, caller.parentSpan), began,
				tabletrace.SaveSpan, tabletrace.TableAttr(s.kind), tabletrace.VersionAttr(version))
			c.tracedCallers[i].saveSpan = span
			// A transfer with a name that is not UTF-8 could not be sent.
			name := strings.ToValidUTF8(caller.entryKey[:min(len(caller.entryKey), maxEntryName)], "")
			if name != "" {
				span.SetAttributes(tabletrace.EntryKey.String(name))
			}
			s.sampledChanges.Add(tabletrace.SampledChange{
				TraceParent: tracing.Parent(ctx), Version: version, EntryKey: name,
			})
		}
	}
}

// endSpans ends the spans of a batch with the result of its save.
func (s *tableStore) endSpans(batch []*queuedChange, err error) {
	if err != nil {
		s.sampledChanges.ForgetAfter(s.table.Load().Version())
	}
	for _, c := range batch {
		for _, caller := range c.tracedCallers {
			tracing.End(caller.saveSpan, err)
		}
	}
}

// SampledChanges returns the recent changes between two versions of a table whose traces are recorded.
func (r *Registry) SampledChanges(kind entry.Kind, from, to entry.Version) []tabletrace.SampledChange {
	return r.stores[kind].sampledChanges.BetweenVersions(from, to)
}
