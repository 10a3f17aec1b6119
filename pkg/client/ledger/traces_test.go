package ledger_test

import (
	"context"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

func TestAnAppendThatWaitsForALeaderHasOneSpanForIt(t *testing.T) {
	for name, send := range map[string]func(context.Context, *ledger.Appender) error{
		"call": func(ctx context.Context, a *ledger.Appender) error {
			_, err := a.Append(ctx, []byte("x"))
			return err
		},
		"stream": func(ctx context.Context, a *ledger.Appender) error {
			return a.Stream(ctx, func(s *ledger.Sender) error {
				_, err := s.Send(ctx, []byte("x"), nil)
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			g, spans := clienttest.StartLedger(t, 2), &spantest.Recorder{}
			g.Lead(-1)
			provider, pauses, paused := spans.Provider("client"), 0, time.Duration(0)
			electLater := func(_ error, pause time.Duration) {
				paused += pause
				if pauses++; pauses == 2 {
					g.Lead(1)
				}
			}
			c := dial(t, g, ledger.Options{TracerProvider: provider})
			ctx, root := provider.Tracer("test").Start(t.Context(), "caller")
			if err := send(ctx, c.Appender(ledger.AppenderOptions{OnRetry: electLater})); err != nil {
				t.Fatal(err)
			}
			root.End()
			all := spans.AwaitTree(t, "\ncaller\n append\n  wait for leader")
			waits := all.Named("wait for leader")
			if len(waits) != 1 || waits[0].Duration() < paused || len(spans.Spans().Named("Status")) > 0 {
				t.Errorf("after pauses of %v, the spans are:\n%s", paused, spans.Spans().Tree(spantest.Span.Details))
			}
		})
	}
}
