package mastership

import (
	"context"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// The span "master change" lasts from the old master's last sign of life to the new master's first write. The actor
// holds it in Manager.masterChangeSpan, and gives it to the candidate's task as the parent of its steps. When the epoch
// has begun, the master's task takes the span over and ends it.

const epochKey = attribute.Key("tandem.epoch")

// nodeAttribute returns the node id for spans. It is a string, because ledger members use the same attribute.
func (o Options) nodeAttribute() attribute.KeyValue {
	return attribute.String("tandem.node.id", strconv.FormatInt(o.NodeID, 10))
}

const (
	// These timeouts bound how long the trace of a master change waits for slaves, and then for the first write.
	slavesTraceTimeout, writeTraceTimeout = 10 * time.Second, 3 * time.Second
	// changeTraceTTL is how long other services may add their spans to the trace of a change.
	changeTraceTTL = time.Minute
)

// promiseTrace is the span in which this node has promised an epoch. Its first link in that epoch refers to the span.
type promiseTrace struct {
	epoch int64
	span  trace.SpanContext
}

// beginChangeSpan starts the span of a change that began at the given time. parent may be the zero value.
func (m *Manager) beginChangeSpan(parent trace.SpanContext, cause string, began time.Time) context.Context {
	m.failChangeSpan(ErrOvertaken)
	ctx, span := tracing.StartEvent(trace.ContextWithSpanContext(context.Background(), parent), m.opts.Tracer,
		"master change", trace.WithTimestamp(began), trace.WithAttributes(
			m.opts.nodeAttribute(), attribute.String("tandem.change.cause", cause)))
	m.masterChangeSpan = span
	return ctx
}

// traceElection starts the span of an election. A master that hands over is its parent.
func (m *Manager) traceElection(parent trace.SpanContext, el *election) {
	if el.isHandover {
		m.beginChangeSpan(parent, "planned", el.startedAt)
	} else {
		lastServed := el.startedAt.Add(-el.masterSilence)
		_, span := m.opts.startStepSpan(m.beginChangeSpan(parent, "failover", lastServed), "detect silent master", trace.WithTimestamp(lastServed))
		span.End()
	}
	m.masterChangeSpan.SetAttributes(epochKey.Int64(el.epochKey.Number))
}

// traceNewEpoch records in the trace that the node is about to accept writes.
func (m *Manager) traceNewEpoch(key epochs.Key, end int64) {
	if m.masterChangeSpan == nil { // A master that starts may wait for hours, so its span begins in retrospect.
		m.beginChangeSpan(trace.SpanContext{}, "start", m.roleTask.startedAt)
	}
	m.masterChangeSpan.SetAttributes(epochKey.Int64(key.Number), attribute.Int64("tandem.log.end", end))
	parent := tracing.Parent(trace.ContextWithSpan(context.Background(), m.masterChangeSpan))
	m.updateState(func(s *State) { s.changeTraceParent = parent })
}

// MasterChangeTraceParent returns the W3C traceparent of the change that has just made this node master, or "".
func (s State) MasterChangeTraceParent() string {
	if time.Since(s.writableSince) > changeTraceTTL {
		return ""
	}
	return s.changeTraceParent
}

// failChangeSpan ends the span of a change that has failed, if there is one.
func (m *Manager) failChangeSpan(reason error) {
	if m.masterChangeSpan != nil {
		tracing.End(m.masterChangeSpan, reason)
		m.masterChangeSpan = nil
	}
}

// withChangeSpan returns the context of a task that is about to start, with the span of the change that is under way.
func (m *Manager) withChangeSpan(ctx context.Context) context.Context {
	if m.masterChangeSpan == nil {
		return ctx
	}
	ctx = trace.ContextWithSpan(ctx, m.masterChangeSpan)
	if m.writable {
		m.masterChangeSpan = nil // finishChange ends it.
	}
	return ctx
}

// startStepSpan starts a span within the change of ctx. A promotion may go on trying after its span has ended, and then
// neither its steps nor their calls have spans.
func (o Options) startStepSpan(
	ctx context.Context, name string, opts ...trace.SpanStartOption,
) (context.Context, trace.Span) {
	if !trace.SpanFromContext(ctx).IsRecording() {
		ctx = tracing.Untraced(ctx)
	}
	return tracing.StartStep(ctx, o.Tracer, name, opts...)
}

// finishChange records a change as soon as the new master can confirm puts, or has waited for its slaves in vain. It
// ends the span of ctx when the master has written beyond the offset start. If no write comes, the span ends at the
// time from which a write would have been accepted.
func (m *Manager) finishChange(ctx context.Context, start int64, c MasterChange) {
	change, err := trace.SpanFromContext(ctx), m.traceWaitForSlaves(ctx)
	ready := time.Now()
	if err == nil {
		c.ResumedAt = ready
	}
	if change.IsRecording() {
		c.TraceID = change.SpanContext().TraceID().String()
	}
	m.opts.History.RecordChange(c)
	if err != nil || !change.IsRecording() {
		tracing.End(change, err)
		return
	}
	if m.log.Written().WaitUntil(ctx, start+1, ready.Add(writeTraceTimeout)) != nil {
		change.End(tracing.EndTime(change, ready))
		return
	}
	_, span := m.opts.startStepSpan(ctx, "wait for first write", trace.WithTimestamp(ready))
	span.End()
	change.End()
}

// traceWaitForSlaves waits, in a span, for the slaves without which the master refuses puts.
func (m *Manager) traceWaitForSlaves(ctx context.Context) (err error) {
	if !m.opts.RefuseWithoutReplicas || m.opts.MasterRole != epoch.RoleSyncMaster {
		return nil
	}
	_, span := m.opts.startStepSpan(ctx, "wait for slaves to connect")
	defer func() { tracing.End(span, err) }()
	changes, deadline := m.acks.InSyncChanged(), time.Now().Add(slavesTraceTimeout)
	for seen := changes.Load(); m.acks.InSync() < m.opts.RequiredSlaves; seen = changes.Load() {
		if changes.WaitUntil(ctx, seen+1, deadline) != nil {
			return errTooFewSlaves
		}
	}
	return nil
}
