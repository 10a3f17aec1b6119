package syncer

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// registerMetrics registers the metrics of the tables' progress.
func (s *Syncer) registerMetrics(meter metric.Meter) {
	if meter == nil {
		return
	}
	RegisterCounter(meter, s.o.Log, "tandem.configsync.sync.rounds", "Answers of the master by result.", "result",
		func(k entry.Kind) map[string]int64 { return s.State(k).Rounds })
	RegisterCounter(meter, s.o.Log, "tandem.configsync.sync.refused", "Answers that were not taken, by reason.", "reason",
		func(k entry.Kind) map[string]int64 { return s.State(k).Refused })
	_, err := meter.Float64ObservableGauge("tandem.configsync.sync.age", metric.WithUnit("s"),
		metric.WithDescription("Time since the last answer that was taken."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			for _, k := range entry.Kinds() {
				if st := s.State(k); !st.LastSuccess.IsZero() {
					o.Observe(time.Since(st.LastSuccess).Seconds(), metric.WithAttributes(attribute.String("kind", k.String())))
				}
			}
			return nil
		}))
	if err != nil {
		s.o.Log.Error("metric not registered", slog.Any("error", err))
	}
}
