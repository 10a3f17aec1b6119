package store_test

import (
	"testing"

	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/tandemlog/tandem/services/storage/internal/store"
)

func TestADeletedTopicHasNoSeries(t *testing.T) {
	reader, deleted := metric.NewManualReader(), false
	r := newRig(t, store.Options{
		Meter:   metric.NewMeterProvider(metric.WithReader(reader)).Meter("test"),
		Deleted: func(string) (bool, bool) { return deleted, true },
	}, newSlaves(0))
	for _, want := range []int{2, 0, 2} { // messages and bytes
		deleted = want == 0
		if _, err := r.Put(t.Context(), msg("one"), byStore); err != nil {
			t.Fatal(err)
		}
		var all metricdata.ResourceMetrics
		if err := reader.Collect(t.Context(), &all); err != nil {
			t.Fatal(err)
		}
		series := 0
		for _, m := range all.ScopeMetrics[0].Metrics {
			sum, _ := m.Data.(metricdata.Sum[int64])
			for _, p := range sum.DataPoints {
				if p.Attributes.HasValue("topic") {
					series++
				}
			}
		}
		if series != want {
			t.Errorf("deleted %t: %d series, want %d", deleted, series, want)
		}
	}
}
