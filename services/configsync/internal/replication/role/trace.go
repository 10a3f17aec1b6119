package role

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
)

// maxTracedTakeover is the time after which a takeover that goes on failing ends its span, so that it is exported.
const maxTracedTakeover = 30 * time.Second

// takeoverTrace has the spans of one takeover. The first attempt shows its steps, and all others share one span.
type takeoverTrace struct {
	tracer    tabletrace.Tracer
	began     time.Time
	attempts  int
	span      trace.Span
	retrySpan trace.Span // It is nil until an attempt has failed.
}

// traceTakeover starts the span of a takeover, within the storage's trace of the change of the master if it has one.
func (m *Manager) traceTakeover(ctx context.Context, r storageclient.Role) *takeoverTrace {
	t := &takeoverTrace{tracer: m.opts.Tracer, began: time.Now()}
	ctx, t.span = t.tracer.StartRareEventAt(tracing.WithParent(ctx, r.HowEpochBegan.GetTraceParent()), t.began,
		"config sync takeover", attribute.Int64("tandem.epoch", r.Epoch))
	m.takeoverTraceParent.Store(new(tracing.Parent(ctx)))
	return t
}

// ClaimTakeoverTraceParent returns the span of the last takeover as a W3C traceparent. Further calls return "".
func (m *Manager) ClaimTakeoverTraceParent() string {
	if parent := m.takeoverTraceParent.Swap(nil); parent != nil {
		return *parent
	}
	return ""
}

// beginAttempt returns the context for the next attempt.
func (t *takeoverTrace) beginAttempt(ctx context.Context) context.Context {
	if t.attempts++; t.attempts > 1 {
		return ctx
	}
	return trace.ContextWithSpan(ctx, t.span)
}

// recordRetry records that an attempt has failed, and that another one follows.
func (t *takeoverTrace) recordRetry(ctx context.Context, err error) {
	if t.retrySpan == nil {
		_, t.retrySpan = t.tracer.StartStep(trace.ContextWithSpan(ctx, t.span), "retry takeover")
	}
	t.retrySpan.SetAttributes(attribute.String("tandem.config.reason", reasonOf(err)))
	if time.Since(t.began) > maxTracedTakeover {
		t.end(err)
	}
}

// end ends the spans. Only its first call has an effect.
func (t *takeoverTrace) end(err error) {
	if t.retrySpan != nil {
		tracing.End(t.retrySpan, err)
	}
	t.span.SetAttributes(tabletrace.AttemptsKey.Int(t.attempts))
	tracing.End(t.span, err)
}

// askForPromise tells a peer that this node is about to lead. Only a call that the peer answers gets a span.
func (m *Manager) askForPromise(ctx context.Context, peer string) (syncer.PeerStatus, error) {
	began := time.Now()
	a, err := m.peerClient.AskStatus(tracing.Untraced(ctx), peer, true)
	if err == nil {
		_, span := m.opts.Tracer.StartStepAt(ctx, began, "ask for promise")
		span.End()
	}
	return a, err
}

// traceStep runs a step of the takeover within a span.
func (m *Manager) traceStep(ctx context.Context, name string, run func(context.Context) error) error {
	ctx, span := m.opts.Tracer.StartStep(ctx, name)
	err := run(ctx)
	tracing.End(span, err)
	return err
}
