package telemetry

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

const (
	maxSpanQueue = 1 << 20 // The SDK allocates its queue at the start.
	eventReserve = 256     // further places for rare events, so that a flood of sends does not displace them
	batchDelay   = 2 * time.Second
	// promptDelay is the batch delay of the stdout exporter: short, as a person may be watching.
	promptDelay = 50 * time.Millisecond
)

var errShutdownOver = errors.New("the budget of the shutdown is over")

// spanGate bounds and counts the spans that wait for an exporter. It hands the batch processor behind it never more spans than
// that can hold, so every dropped span passes here and is counted.
type spanGate struct {
	sdktrace.SpanProcessor // the batch processor
	export                 sdktrace.SpanExporter
	to                     *collector
	room                   int64 // for spans, without eventReserve

	pending                  atomic.Int64
	full, failed, atShutdown atomic.Int64

	closed context.Context //nolint:containedctx // its end is a state of the gate: no export may begin or go on
	close  context.CancelCauseFunc

	mu    sync.Mutex // guards ended
	ended bool       // what is pending was counted as dropped
}

func newSpanGate(export sdktrace.SpanExporter, delay time.Duration, to *collector) *spanGate {
	g := &spanGate{export: export, to: to}
	g.closed, g.close = context.WithCancelCause(context.Background())
	// The SDK has read OTEL_BSP_* into o. It would panic or spin with some values.
	adjust := func(o *sdktrace.BatchSpanProcessorOptions) {
		if between("OTEL_BSP_SCHEDULE_DELAY", 1, math.MaxInt32) != "" {
			o.BatchTimeout = delay
		}
		if o.MaxQueueSize < 1 || o.MaxQueueSize > maxSpanQueue {
			o.MaxQueueSize = sdktrace.DefaultMaxQueueSize
		}
		if o.MaxExportBatchSize < 1 || o.MaxExportBatchSize > o.MaxQueueSize {
			o.MaxExportBatchSize = min(sdktrace.DefaultMaxExportBatchSize, o.MaxQueueSize)
		}
		g.room = int64(o.MaxQueueSize)
		o.MaxQueueSize += eventReserve
	}
	g.SpanProcessor = sdktrace.NewBatchSpanProcessor((*countedExporter)(g), adjust)
	return g
}

// OnEnd implements sdktrace.SpanProcessor.
func (g *spanGate) OnEnd(s sdktrace.ReadOnlySpan) {
	if !s.SpanContext().IsSampled() {
		return
	}
	if n := g.pending.Add(1); n > g.room+eventReserve || n > g.room && !ofEvent(s) {
		g.pending.Add(-1)
		g.full.Add(1)
		return
	}
	g.SpanProcessor.OnEnd(cleanSpan{s})
}

// Shutdown implements sdktrace.SpanProcessor: what is not out when ctx ends is dropped and counted.
func (g *spanGate) Shutdown(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() { g.close(errShutdownOver) })
	defer stop()
	err := g.SpanProcessor.Shutdown(ctx)
	g.end()
	return err
}

// end counts what is still pending as dropped; no export counts from here on.
func (g *spanGate) end() {
	g.close(errShutdownOver)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ended = true
	g.atShutdown.Add(g.pending.Swap(0))
}

func (g *spanGate) dropped() int64 { return g.full.Load() + g.failed.Load() + g.atShutdown.Load() }

// settle counts a batch that left the queue.
func (g *spanGate) settle(n int64, err error) {
	g.mu.Lock()
	ended := g.ended
	if !ended {
		g.pending.Add(-n)
		g.failed.Add(lostOf(n, err))
	}
	g.mu.Unlock()
	if !ended {
		g.to.settle(signalSpans, err)
	}
}

// countedExporter is the exporter side of a gate.
type countedExporter spanGate

// ExportSpans exports one batch. It returns no error: what happened is counted and reported here.
func (e *countedExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	g := (*spanGate)(e)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(g.closed, func() { cancel(errShutdownOver) })()
	g.settle(int64(len(spans)), g.export.ExportSpans(ctx, spans))
	return nil
}

// Shutdown implements sdktrace.SpanExporter.
func (e *countedExporter) Shutdown(ctx context.Context) error { return e.export.Shutdown(ctx) }
