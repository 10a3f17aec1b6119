package slavetrace

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// maxAge is how long after its put a message's arrival belongs to the put's trace. A slave may catch up with millions
// of older messages, and the trace of its connection accounts for them.
const maxAge = time.Minute

// Tracer makes the spans of the messages that a slave receives. All methods may be called concurrently.
type Tracer struct {
	tracer         trace.Tracer
	nodeID         int64
	syncFlush      bool
	connectedSince func() time.Time

	mu                                   sync.Mutex
	receiveTimes, writeTimes, flushTimes timeline
	lastTraced                           tracedRecord
}

// tracedRecord is a record that has got spans.
type tracedRecord struct {
	endOffset       int64 // where the record ends
	appendEndOffset int64 // where the append ends that completed the record
	parentSpan      trace.SpanID
}

// New returns the tracer of a node. With syncFlush, the node confirms bytes only after it has flushed them.
// connected returns when the node's last link began.
func New(tracer trace.Tracer, node int64, syncFlush bool, connected func() time.Time) *Tracer {
	return &Tracer{tracer: tracer, nodeID: node, syncFlush: syncFlush, connectedSince: connected}
}

// Received records that the bytes between two offsets have come from the upstream, and are about to be written.
func (t *Tracer) Received(from, to int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if from != t.receiveTimes.endOffset() { // The log was truncated, or this node has been master in between.
		t.receiveTimes.restart(from)
		t.writeTimes.restart(from)
		t.flushTimes.restart(from)
		t.lastTraced = tracedRecord{}
	}
	t.receiveTimes.add(to, time.Now())
}

// Written records that the log has been written up to an offset.
func (t *Tracer) Written(to int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writeTimes.add(to, time.Now())
}

// Flushed records that the log is durable up to an offset.
func (t *Tracer) Flushed(to int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.syncFlush {
		t.flushTimes.add(min(to, t.receiveTimes.endOffset()), time.Now())
	}
}

// TraceRecord makes the spans of a received record if its trace is sampled. The record must be readable.
func (t *Tracer) TraceRecord(offset int64, v *record.View) {
	stored := time.UnixMilli(v.StoreTimestamp + 1) // It is rounded up, so that no span begins before its put.
	parent, ok := v.Property(record.PropertyTraceParent)
	if !ok || len(parent) == 0 || parent[len(parent)-1] == '0' || time.Since(stored) > maxAge {
		return // The flags 00 need no parser.
	}
	ctx := tracing.WithParent(context.Background(), string(parent))
	if !tracing.Recorded(ctx) {
		return
	}
	at, ok := t.takeUntracedStageTimes(offset+int64(v.Size), trace.SpanContextFromContext(ctx).SpanID())
	if !ok {
		return
	}
	began, topic := earlier(stored, at.received), string(v.Topic)
	ctx, span := t.tracer.Start(ctx, "slave append", trace.WithTimestamp(began), trace.WithAttributes(
		attribute.Int64("tandem.offset", offset), attribute.String("messaging.destination.name", topic),
		attribute.String("tandem.node.id", strconv.FormatInt(t.nodeID, 10)), attribute.Int("tandem.bytes", int(v.Size)),
		// Queries may still use these released names.
		attribute.Int64("offset", offset), attribute.String("topic", topic), attribute.Int64("node_id", t.nodeID)))
	receiving := tracing.AddStep(ctx, t.tracer, "receive", began, at.received)
	if connected := t.connectedSince(); connected.After(began) && !connected.After(at.received) {
		tracing.AddStep(receiving, t.tracer, "wait for connection", began, connected)
	}
	if from, to := later(began, at.prevAppendBegan), earlier(at.prevAppendEnded, at.received); from.Before(to) {
		tracing.AddStep(receiving, t.tracer, "wait for disk", from, to)
	}
	tracing.AddStep(ctx, t.tracer, "write", at.received, at.written)
	if t.syncFlush {
		tracing.AddStep(ctx, t.tracer, "flush", at.written, at.confirmed)
	}
	span.End(tracing.EndTime(span, at.confirmed))
}

// stageTimes say when a record passed each stage.
type stageTimes struct {
	received, written, confirmed time.Time
	// The slave stored the preceding append in this period. A master may hold a small frame back until then.
	prevAppendBegan, prevAppendEnded time.Time
}

// takeUntracedStageTimes returns the times of the record that ends at an offset, unless they are unknown or its spans
// exist. The messages of a batch that arrive together share their spans.
func (t *Tracer) takeUntracedStageTimes(end int64, parent trace.SpanID) (stageTimes, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	received, preceding := t.receiveTimes.samplesAround(end)
	if received.at.IsZero() || end <= t.lastTraced.endOffset ||
		received.offset == t.lastTraced.appendEndOffset && parent == t.lastTraced.parentSpan {
		return stageTimes{}, false
	}
	t.lastTraced = tracedRecord{endOffset: end, appendEndOffset: received.offset, parentSpan: parent}
	confirming := &t.writeTimes
	if t.syncFlush {
		confirming = &t.flushTimes
	}
	written, _ := t.writeTimes.samplesAround(end)
	confirmed, _ := confirming.samplesAround(end)
	busy, _ := confirming.samplesAround(preceding.offset)
	// The flusher and the dispatcher may overtake the goroutine that has written the record.
	at := stageTimes{
		received: received.at, confirmed: cmp.Or(confirmed.at, time.Now()),
		prevAppendBegan: preceding.at, prevAppendEnded: busy.at,
	}
	at.written = earlier(cmp.Or(written.at, at.confirmed), at.confirmed)
	return at, true
}

func earlier(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

func later(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
