package telemetry

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/embedded"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/trace"
)

// maxSeries bounds the series of a histogram. As in the SDK, the last one takes the samples of all further labels.
const maxSeries = 2000

// histogram is a cumulative histogram with explicit buckets. It exports what the SDK's histogram exports, but a sample
// costs a fraction, which matters because each send takes several.
type histogram struct {
	embedded.Float64Histogram
	bounds []float64
	start  time.Time

	adding sync.Mutex
	series atomic.Pointer[map[attribute.Distinct]*series] // a new series replaces the map, so readers need no lock
}

// series holds the samples that have the same labels.
type series struct {
	labels attribute.Set

	mu               sync.Mutex
	counts           []uint64   // by bucket
	exemplars        []exemplar // by bucket; nil until a sample is traced
	sum, least, most float64
}

// exemplar is the latest traced sample of a bucket.
type exemplar struct {
	trace trace.TraceID
	span  trace.SpanID
	at    time.Time
	value float64
}

func newHistogram(bounds []float64) *histogram {
	h := &histogram{bounds: slices.Clone(bounds), start: time.Now()}
	h.series.Store(&map[attribute.Distinct]*series{})
	return h
}

// Enabled implements metric.Float64Histogram.
func (h *histogram) Enabled(context.Context) bool { return true }

// Record implements metric.Float64Histogram.
func (h *histogram) Record(ctx context.Context, value float64, options ...metric.RecordOption) {
	labels := metric.NewRecordConfig(options).Attributes()
	s := (*h.series.Load())[labels.Equivalent()]
	if s == nil {
		s = h.addSeries(labels)
	}
	bucket := 0
	for bucket < len(h.bounds) && value > h.bounds[bucket] {
		bucket++
	}
	span := trace.SpanFromContext(ctx).SpanContext()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[bucket]++
	s.sum, s.least, s.most = s.sum+value, min(s.least, value), max(s.most, value)
	if span.IsSampled() {
		if s.exemplars == nil {
			s.exemplars = make([]exemplar, len(s.counts))
		}
		s.exemplars[bucket] = exemplar{span.TraceID(), span.SpanID(), time.Now(), value}
	}
}

func (h *histogram) addSeries(labels attribute.Set) *series {
	h.adding.Lock()
	defer h.adding.Unlock()
	all := *h.series.Load()
	if all[labels.Equivalent()] == nil && len(all) >= maxSeries-1 {
		labels = attribute.NewSet(attribute.Bool("otel.metric.overflow", true))
	}
	s := all[labels.Equivalent()]
	if s == nil {
		s = &series{labels: labels, counts: make([]uint64, len(h.bounds)+1), least: math.Inf(1), most: math.Inf(-1)}
		more := maps.Clone(all)
		more[labels.Equivalent()] = s
		h.series.Store(&more)
	}
	return s
}

// collect returns the series that have samples.
func (h *histogram) collect() metricdata.Histogram[float64] {
	data := metricdata.Histogram[float64]{Temporality: metricdata.CumulativeTemporality}
	now, bounds := time.Now(), slices.Clone(h.bounds)
	for _, s := range *h.series.Load() {
		if point := s.collect(); point.Count > 0 {
			point.StartTime, point.Time, point.Bounds = h.start, now, bounds
			data.DataPoints = append(data.DataPoints, point)
		}
	}
	return data
}

func (s *series) collect() metricdata.HistogramDataPoint[float64] {
	s.mu.Lock()
	defer s.mu.Unlock()
	point := metricdata.HistogramDataPoint[float64]{
		Attributes: s.labels, BucketCounts: slices.Clone(s.counts),
		Sum: s.sum, Min: metricdata.NewExtrema(s.least), Max: metricdata.NewExtrema(s.most),
	}
	for _, n := range s.counts {
		point.Count += n
	}
	for _, e := range s.exemplars {
		if !e.at.IsZero() {
			point.Exemplars = append(point.Exemplars,
				metricdata.Exemplar[float64]{Time: e.at, Value: e.value, TraceID: e.trace[:], SpanID: e.span[:]})
		}
	}
	return point
}
