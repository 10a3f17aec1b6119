package tracing_test

import (
	"context"
	"testing"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/pkg/tracing"
)

func TestAnEventBeginsOrJoinsATrace(t *testing.T) {
	spans := &spantest.Recorder{}
	tracer := spans.Provider("node").Tracer("")
	ctx, election := tracing.StartEvent(tracing.Untraced(t.Context()), tracer, "election")
	_, takeover := tracing.StartEvent(tracing.WithParent(t.Context(), tracing.Parent(ctx)), tracer, "takeover")
	_, vote := tracing.StartStep(ctx, tracer, "vote")
	tracing.End(takeover, errdefs.New(errdefs.Unavailable, "NO_PEERS", "no peer responds"))
	tracing.End(vote, context.DeadlineExceeded)
	tracing.End(election, nil)
	spans.AwaitTree(t, `
		election | tandem.trace.event=true
		  takeover | ERROR error.type=NO_PEERS
		  vote | ERROR error.type=DEADLINE_EXCEEDED`)
}

func TestAStepOutsideATraceCostsNothing(t *testing.T) {
	spans := &spantest.Recorder{}
	tracer := spans.Provider("node").Tracer("")
	for _, ctx := range []context.Context{t.Context(), tracing.Untraced(t.Context()), tracing.WithParent(t.Context(), "-")} {
		allocations := testing.AllocsPerRun(10, func() {
			within, span := tracing.StartStep(ctx, tracer, "step")
			tracing.End(span, context.Canceled)
			if parent := tracing.Parent(within); parent != "" {
				t.Error(parent)
			}
		})
		if allocations != 0 || len(spans.Spans()) != 0 {
			t.Errorf("%v allocations, and the spans %v", allocations, spans.Spans())
		}
	}
}
