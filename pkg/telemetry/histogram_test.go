package telemetry

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/metric/metricdata/metricdatatest"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/instrument"
)

func testHistogram(p metric.MeterProvider) metric.Float64Histogram {
	return instrument.New(p.Meter("scope", metric.WithInstrumentationVersion("1"))).Seconds("h", "about", 1, 2, 4)
}

func TestHistogramExportsWhatTheSDKExports(t *testing.T) {
	traced := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled,
	}))
	export := func(p metric.MeterProvider, r sdkmetric.Reader) (all metricdata.ResourceMetrics) {
		instrument.New(p.Meter("unused")).Seconds("unused", "", 1)
		var recorders sync.WaitGroup
		for range 4 {
			recorders.Go(func() {
				h := testHistogram(p)
				for i := range 100 {
					h.Record(t.Context(), float64(i%11)/2, metric.WithAttributes(attribute.Int("kind", i%3)))
				}
				r.Collect(t.Context(), new(metricdata.ResourceMetrics))
			})
		}
		recorders.Wait()
		testHistogram(p).Record(traced, 1.5)
		if err := r.Collect(t.Context(), &all); err != nil || len(all.ScopeMetrics) != 1 {
			t.Fatalf("%+v, %v", all, err)
		}
		return all
	}
	own := newHistogramProvider()
	ownReader, sdkReader := sdkmetric.NewManualReader(sdkmetric.WithProducer(own)), sdkmetric.NewManualReader()
	own.MeterProvider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(ownReader))
	want := export(sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkReader)), sdkReader)
	metricdatatest.AssertEqual(t, want, export(own, ownReader), metricdatatest.IgnoreTimestamp())
}

func TestAFailedMeasurementHidesNoHistogram(t *testing.T) {
	var log strings.Builder
	tel, err := Open(t.Context(), "storage", "v1", Config{LogWriter: &log})
	if err != nil {
		t.Fatal(err)
	}
	testHistogram(tel.MeterProvider).Record(t.Context(), 1)
	meter := tel.MeterProvider.Meter("other")
	lag, errGauge := meter.Int64ObservableGauge("lag")
	fail := func(context.Context, metric.Observer) error { return errors.New("the storage is down") }
	_, errRegister := meter.RegisterCallback(fail, lag)
	families, errGather := tel.registry.Gather()
	if err := errors.Join(errGauge, errRegister, errGather, tel.Shutdown(t.Context())); err != nil {
		t.Fatal(err)
	}
	found := false
	for _, family := range families {
		found = found || family.GetName() == "h_seconds"
	}
	if !found || !strings.Contains(log.String(), "the storage is down") {
		t.Errorf("the histogram is exported: %v; the log has %q", found, log.String())
	}
}

func TestHistogramBoundsItsSeries(t *testing.T) {
	h := newHistogram([]float64{1})
	for i := range maxSeries + 9 {
		h.Record(t.Context(), 1, metric.WithAttributes(attribute.Int("i", i)))
	}
	points, overflow := h.collect().DataPoints, uint64(0)
	for _, p := range points {
		if p.Attributes.HasValue("otel.metric.overflow") {
			overflow += p.Count
		}
	}
	if len(points) != maxSeries || overflow != 10 {
		t.Errorf("%d series, and %d samples beyond them", len(points), overflow)
	}
}

var callLabels = []metric.RecordOption{
	metric.WithAttributes(attribute.String("method", "SEND_MESSAGE"), attribute.String("code", "SUCCESS")),
}

func TestSampleAllocatesNothing(t *testing.T) {
	h, ctx := newHistogram([]float64{1}), t.Context()
	if n := testing.AllocsPerRun(100, func() { h.Record(ctx, 1, callLabels...) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkSample(b *testing.B) {
	own := newHistogramProvider()
	own.MeterProvider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader()))
	for name, p := range map[string]metric.MeterProvider{"own": own, "SDK": own.MeterProvider} {
		b.Run(name, func(b *testing.B) {
			h, ctx := testHistogram(p), b.Context()
			for b.Loop() {
				h.Record(ctx, 1.5, callLabels...)
			}
		})
	}
}
