package mastership

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// linkTrace collects the steps of a link, from its first call until the node has caught up. It makes their spans only
// at the end: a slave tries again and again while its upstream is down, and only a new outcome is worth a trace.
// One goroutine uses it at a time.
type linkTrace struct {
	manager  *Manager
	parent   trace.SpanContext // the span of the master change for which the log is copied
	upstream string
	epoch    int64 // the upstream's last epoch
	steps    []linkStep
	ended    bool
}

// linkStep lasts until the next step begins.
type linkStep struct {
	name       string
	began      time.Time
	attributes []attribute.KeyValue
}

// newLinkTrace returns the context for the calls of a link. They have no spans, because the control stream stays open.
func (m *Manager) newLinkTrace(ctx context.Context, upstream string) (context.Context, *linkTrace) {
	t := &linkTrace{manager: m, parent: trace.SpanContextFromContext(ctx), upstream: upstream}
	return tracing.Untraced(ctx), t
}

func (t *linkTrace) beginStep(step string, attributes ...attribute.KeyValue) {
	t.steps = append(t.steps, linkStep{step, time.Now(), attributes})
}

// addStepAttributes adds attributes to the current step.
func (t *linkTrace) addStepAttributes(attributes ...attribute.KeyValue) {
	step := &t.steps[len(t.steps)-1]
	step.attributes = append(step.attributes, attributes...)
}

// recordAnswer describes the upstream's answer to the handshake.
func (t *linkTrace) recordAnswer(own epoch.SlaveState, a epoch.FollowAnswer) {
	t.epoch = a.Epochs.Last().Epoch
	t.addStepAttributes(attribute.String("tandem.link.action", a.Action.String()),
		attribute.Int64("tandem.log.end", own.End), attribute.Int64("tandem.peer.log.end", a.End))
}

// beginPlanStep begins the step in which the node carries out what the upstream's answer asks for.
func (t *linkTrace) beginPlanStep(own epoch.SlaveState, p epoch.FollowPlan) {
	switch {
	case p.Truncate:
		t.beginStep("truncate", logRangeAttributes(p.NewEnd, own.End)...)
	case p.Reset && own.End > own.FirstOffset:
		t.beginStep("truncate", logRangeAttributes(own.FirstOffset, own.End)...)
	default:
		t.beginStep("save epochs")
	}
}

func logRangeAttributes(from, to int64) []attribute.KeyValue {
	return []attribute.KeyValue{
		attribute.Int64("tandem.offset.from", from), attribute.Int64("tandem.offset.to", to),
		attribute.Int64("tandem.bytes", to-from),
	}
}

// catchUpWatcher returns a function that runs beside the stream of args, and ends the trace at the offset target.
func (t *linkTrace) catchUpWatcher(args *replication.StreamArgs, target int64) func(context.Context) {
	t.beginStep("connect", tracing.Server(args.Addr)...)
	from, connected := t.manager.log.End(), make(chan time.Time, 1)
	args.Connected = connected
	var held atomic.Int64
	args.HeldBack = func(wait time.Duration) { held.Add(int64(wait)) }
	return func(ctx context.Context) {
		var began time.Time
		select {
		case began = <-connected:
		case <-ctx.Done():
			if len(connected) == 0 {
				return
			}
			began = <-connected
		}
		if target > from {
			_ = t.manager.log.Written().Wait(ctx, target) // If the link ends first, its reason ends the trace.
			t.steps = append(t.steps,
				linkStep{"catch up", began, logRangeAttributes(from, min(t.manager.log.End(), target))})
			if ms := time.Duration(held.Load()).Milliseconds(); ms > 0 {
				t.addStepAttributes(attribute.Int64("tandem.quota.held_ms", ms))
			}
		}
		if t.manager.log.End() >= target {
			t.end(ctx, nil)
		}
	}
}

// discard ends the trace without spans.
func (t *linkTrace) discard() { t.ended = true }

// end makes the spans, once. err says why the link has ended before the node caught up.
func (t *linkTrace) end(ctx context.Context, err error) {
	m := t.manager
	if errors.Is(err, errCopied) {
		err = nil
	}
	abandoned := len(t.steps) == 1 && errdefs.ClassOf(err) == errdefs.Canceled // The node has learned of another master.
	if t.ended || len(t.steps) == 0 || abandoned || !m.isNewLinkOutcome(err) {
		return
	}
	t.ended = true
	ctx, root := tracing.StartEvent(trace.ContextWithSpanContext(ctx, t.parent), m.opts.Tracer, "slave connection",
		trace.WithTimestamp(t.steps[0].began), trace.WithAttributes(tracing.Server(t.upstream)...),
		trace.WithAttributes(m.opts.nodeAttribute(), epochKey.Int64(t.epoch)))
	if promise := m.lastPromiseTrace.Load(); promise != nil && err == nil && promise.epoch == t.epoch {
		m.lastPromiseTrace.CompareAndSwap(promise, nil)
		root.AddLink(trace.Link{SpanContext: promise.span})
	}
	for i, step := range t.steps {
		_, span := tracing.StartStep(ctx, m.opts.Tracer, step.name,
			trace.WithTimestamp(step.began), trace.WithAttributes(step.attributes...))
		if i+1 < len(t.steps) {
			span.End(tracing.EndTime(span, t.steps[i+1].began))
		} else {
			tracing.End(span, err)
		}
	}
	tracing.End(root, err)
}

// maxLinkFailures bounds the reasons that are remembered, as an upstream may name any reason.
const maxLinkFailures = 16

// isNewLinkOutcome reports whether a link has caught up, or has failed for a reason that is new since a link last did.
func (m *Manager) isNewLinkOutcome(err error) bool {
	if err == nil {
		clear(m.tracedLinkFailures)
		return true
	}
	reason := errdefs.ReasonOf(err)
	if m.tracedLinkFailures[reason] || len(m.tracedLinkFailures) == maxLinkFailures {
		return false
	}
	m.tracedLinkFailures[reason] = true
	return true
}
