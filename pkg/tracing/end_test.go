package tracing_test

import (
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/pkg/tracing"
)

func TestASpanNeverEndsBeforeItsStart(t *testing.T) {
	for end, want := range map[int64]time.Duration{13: 3 * time.Second, 5: 0} {
		spans := &spantest.Recorder{}
		_, span := spans.Provider("node").Tracer("test").Start(t.Context(), "step", trace.WithTimestamp(time.Unix(10, 0)))
		span.End(tracing.EndTime(span, time.Unix(end, 0)))
		if got := spans.Spans()[0].Duration(); got != want {
			t.Errorf("a span from 10 to %d lasts %v, want %v", end, got, want)
		}
	}
}
