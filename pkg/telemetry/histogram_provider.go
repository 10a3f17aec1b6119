package telemetry

import (
	"context"
	"os"
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/sdk/instrumentation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// histogramProvider makes this package's histograms, and leaves all other instruments to the SDK's provider. The SDK's
// readers get the histograms from Produce.
type histogramProvider struct {
	*sdkmetric.MeterProvider

	leavesAllToSDK bool // see needsSDKHistograms

	mu     sync.Mutex
	scopes map[instrumentation.Scope]map[histogramID]*histogram
}

type histogramID struct{ name, unit, description string }

func newHistogramProvider() *histogramProvider {
	return &histogramProvider{
		leavesAllToSDK: needsSDKHistograms(), scopes: map[instrumentation.Scope]map[histogramID]*histogram{},
	}
}

// needsSDKHistograms reports whether the environment has a setting that only the SDK's histograms follow.
func needsSDKHistograms() bool {
	return os.Getenv("OTEL_EXPORTER_OTLP_METRICS_TEMPORALITY_PREFERENCE") != "" ||
		os.Getenv("OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION") != "" ||
		os.Getenv("OTEL_METRICS_EXEMPLAR_FILTER") != "" ||
		os.Getenv("OTEL_GO_X_CARDINALITY_LIMIT") != ""
}

// Meter implements metric.MeterProvider.
func (p *histogramProvider) Meter(name string, options ...metric.MeterOption) metric.Meter {
	c := metric.NewMeterConfig(options...)
	return histogramMeter{p.MeterProvider.Meter(name, options...), p, instrumentation.Scope{
		Name: name, Version: c.InstrumentationVersion(), SchemaURL: c.SchemaURL(),
		Attributes: c.InstrumentationAttributes(),
	}}
}

// histogram returns the same histogram to all who ask for it, as the services within a broker do.
func (p *histogramProvider) histogram(scope instrumentation.Scope, id histogramID, bounds []float64) *histogram {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.scopes[scope] == nil {
		p.scopes[scope] = map[histogramID]*histogram{}
	}
	if p.scopes[scope][id] == nil {
		p.scopes[scope][id] = newHistogram(bounds)
	}
	return p.scopes[scope][id]
}

// Produce implements the SDK's Producer.
func (p *histogramProvider) Produce(context.Context) (all []metricdata.ScopeMetrics, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for scope, histograms := range p.scopes {
		var metrics []metricdata.Metrics
		for id, h := range histograms {
			if data := h.collect(); len(data.DataPoints) > 0 {
				metrics = append(metrics,
					metricdata.Metrics{Name: id.name, Unit: id.unit, Description: id.description, Data: data})
			}
		}
		if len(metrics) > 0 {
			all = append(all, metricdata.ScopeMetrics{Scope: scope, Metrics: metrics})
		}
	}
	return all, nil
}

type histogramMeter struct {
	metric.Meter
	provider *histogramProvider
	scope    instrumentation.Scope
}

// Float64Histogram implements metric.Meter. The SDK checks the name and the buckets, and its own histogram serves
// those who name no buckets.
func (m histogramMeter) Float64Histogram(
	name string, options ...metric.Float64HistogramOption,
) (metric.Float64Histogram, error) {
	c := metric.NewFloat64HistogramConfig(options...)
	bounds := c.ExplicitBucketBoundaries()
	h, err := m.Meter.Float64Histogram(name, options...)
	if err != nil || len(bounds) == 0 || m.provider.leavesAllToSDK {
		return h, err
	}
	return m.provider.histogram(m.scope, histogramID{name, c.Unit(), c.Description()}, bounds), nil
}

// RegisterCallback implements metric.Meter. It reports the errors of the callback by itself, because a reader that sees
// one does not call Produce, and pushes no metric at all.
func (m histogramMeter) RegisterCallback(f metric.Callback, of ...metric.Observable) (metric.Registration, error) {
	return m.Meter.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		if err := f(ctx, o); err != nil {
			otel.Handle(err)
		}
		return nil
	}, of...)
}
