package grpcx

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc/stats"
)

// otelgrpc builds and hashes the labels of a call anew at its end, which costs a send as much as its append. They are
// the same for all untraced calls of a method that succeed. So it is asked once what it records for such a call.

// sample is a value that otelgrpc records for a call that succeeds after one second.
type sample struct {
	histogram metric.Float64Histogram
	perSecond float64
	labels    []metric.RecordOption
}

// samplesOf returns what a server's handler records for a successful call. It records nothing.
func samplesOf(p Providers, to destination) (all []sample) {
	p.MeterProvider = samplingProvider{p.orDefault().MeterProvider, &all}
	o := newObserver(p)
	var began time.Time
	o.Handler.HandleRPC(o.tag(untraced, to),
		&stats.End{BeginTime: began, EndTime: began.Add(time.Second)})
	return all
}

// samplingProvider makes histograms that add to a list instead of recording.
type samplingProvider struct {
	metric.MeterProvider
	samples *[]sample
}

func (p samplingProvider) Meter(name string, opts ...metric.MeterOption) metric.Meter {
	return samplingMeter{p.MeterProvider.Meter(name, opts...), p.samples}
}

type samplingMeter struct {
	metric.Meter
	samples *[]sample
}

func (m samplingMeter) Float64Histogram(
	name string, opts ...metric.Float64HistogramOption,
) (metric.Float64Histogram, error) {
	h, err := m.Meter.Float64Histogram(name, opts...)
	return samplingHistogram{h, m.samples}, err
}

type samplingHistogram struct {
	metric.Float64Histogram
	samples *[]sample
}

func (h samplingHistogram) Record(_ context.Context, value float64, opts ...metric.RecordOption) {
	labels := []metric.RecordOption{metric.WithAttributeSet(metric.NewRecordConfig(opts).Attributes())}
	*h.samples = append(*h.samples, sample{h.Float64Histogram, value, labels})
}
