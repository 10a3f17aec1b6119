package servicetest

import (
	"context"

	"go.opentelemetry.io/otel/metric"
)

// seen makes counters and histograms show in /metrics from their making on, also those that a test never comes to.
type seen struct{ metric.MeterProvider }

type seenMeter struct{ metric.Meter }

func (p seen) Meter(name string, o ...metric.MeterOption) metric.Meter {
	return seenMeter{p.MeterProvider.Meter(name, o...)}
}

func (m seenMeter) Int64Counter(name string, o ...metric.Int64CounterOption) (metric.Int64Counter, error) {
	c, err := m.Meter.Int64Counter(name, o...)
	if err == nil {
		c.Add(context.Background(), 0)
	}
	return c, err
}

func (m seenMeter) Float64Histogram(name string, o ...metric.Float64HistogramOption) (metric.Float64Histogram, error) {
	h, err := m.Meter.Float64Histogram(name, o...)
	if err == nil {
		h.Record(context.Background(), 0)
	}
	return h, err
}
