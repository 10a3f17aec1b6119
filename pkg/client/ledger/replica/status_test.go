//go:build unix

package replica

import (
	"slices"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/ledger/ledgertest"
)

func TestTheStatusShowsALag(t *testing.T) {
	t.Parallel()
	client, release := ledgertest.Start(t), make(chan struct{})
	slow := start(t, client, Options{}, func(r *testReplica) { r.counter.beforeApply = func([]byte) { <-release } })
	testkit.Eventually(t, "readiness", func() bool { return slow.Status().Ready })
	start(t, client, Options{}).add(3)
	testkit.Eventually(t, "a lag", func() bool {
		s := slow.Status()
		return s.Committed-s.Applied == 3 && s.Staleness > probeInterval
	})
	slow.progress.mu.Lock()
	slow.progress.currentAt = slow.progress.currentAt.Add(-readyWithin)
	slow.progress.mu.Unlock()
	if slow.Status().Ready {
		t.Error("a stale replica is ready")
	}
	close(release)
	testkit.Eventually(t, "readiness", func() bool { return slow.Status().Ready })
}

func TestSpansJoinTheAppendAndMetricsShowTheSnapshots(t *testing.T) {
	t.Parallel()
	spans, metrics := tracetest.NewSpanRecorder(), sdkmetric.NewManualReader()
	client, err := ledger.Dial(ledger.Options{
		Addresses:      ledgertest.Start(t).Addresses(),
		TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)),
		MeterProvider:  sdkmetric.NewMeterProvider(sdkmetric.WithReader(metrics)),
	})
	testkit.Must(t, err)
	t.Cleanup(func() { client.Close() })
	r, other := start(t, client, Options{}), start(t, client, Options{})
	r.add(1)
	other.state(1)
	testkit.Eventually(t, "one trace with the spans of both replicas and of the append", func() bool {
		all, names := spans.Ended(), map[string]int{}
		submit := all[slices.IndexFunc(all, func(s sdktrace.ReadOnlySpan) bool { return s.Name() == "submit" })]
		for _, s := range all {
			if s.SpanContext().TraceID() == submit.SpanContext().TraceID() {
				names[s.Name()]++
			}
		}
		return names["apply"] == 2 && names["append"] == 1
	})

	testkit.Must(t, r.Snapshot(t.Context()))
	r.state(1)
	var collected metricdata.ResourceMetrics
	testkit.Must(t, metrics.Collect(t.Context(), &collected))
	var sizes []int64
	for _, s := range collected.ScopeMetrics {
		for _, m := range s.Metrics {
			if gauge, ok := m.Data.(metricdata.Gauge[int64]); ok && m.Name == "replica.snapshot.size" {
				for _, point := range gauge.DataPoints {
					sizes = append(sizes, point.Value)
				}
			}
		}
	}
	s := r.Status()
	if len(sizes) < 2 || slices.Min(sizes) != s.Saved.Bytes || s.Published.Index != s.Saved.Index ||
		time.Since(s.Published.Time) > time.Hour {
		t.Errorf("the snapshots have the sizes %v, and the status is %+v", sizes, s)
	}
}
