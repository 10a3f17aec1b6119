package instrument

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
)

// Set is the instruments of one component. It collects the errors of making them. It is not for concurrent use.
type Set struct {
	meter     metric.Meter
	callbacks []metric.Registration
	err       error
}

// Observe reports the value of one series while metrics are collected.
type Observe func(value int64, attrs ...attribute.KeyValue)

// New makes a set of instruments of m. With nil they measure nothing.
func New(m metric.Meter) *Set {
	if m == nil {
		m = noop.Meter{}
	}
	return &Set{meter: m}
}

// Counter makes a counter that its owner adds to.
func (s *Set) Counter(name, unit, about string) metric.Int64Counter {
	c, err := s.meter.Int64Counter(name, metric.WithUnit(unit), metric.WithDescription(about))
	s.note(name, err)
	return c
}

// Seconds makes a histogram of durations with these bucket boundaries.
func (s *Set) Seconds(name, about string, bounds ...float64) metric.Float64Histogram {
	h, err := s.meter.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(about),
		metric.WithExplicitBucketBoundaries(bounds...))
	s.note(name, err)
	return h
}

// Gauge makes a gauge without attributes.
func (s *Set) Gauge(name, unit, about string, read func() int64) {
	s.Gauges(name, unit, about, func(observe Observe) { observe(read()) })
}

// Gauges makes a gauge whose series read reports.
func (s *Set) Gauges(name, unit, about string, read func(Observe)) {
	g, err := s.meter.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(about))
	s.note(name, errors.Join(err, s.register(g, read)))
}

// Total is Totals for a counter without attributes.
func (s *Set) Total(name, unit, about string, read func() int64) {
	s.Totals(name, unit, about, func(observe Observe) { observe(read()) })
}

// Totals makes a counter whose owner counts by itself; read reports the totals.
func (s *Set) Totals(name, unit, about string, read func(Observe)) {
	c, err := s.meter.Int64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(about))
	s.note(name, errors.Join(err, s.register(c, read)))
}

func (s *Set) register(i metric.Int64Observable, read func(Observe)) error {
	callback, err := s.meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		read(func(v int64, attrs ...attribute.KeyValue) { o.ObserveInt64(i, v, metric.WithAttributes(attrs...)) })
		return nil
	}, i)
	if err == nil {
		s.callbacks = append(s.callbacks, callback)
	}
	return err
}

func (s *Set) note(name string, err error) {
	if err != nil {
		s.err = errors.Join(s.err, fmt.Errorf("make instrument %s: %w", name, err))
	}
}

// Err reports the instruments that could not be made.
func (s *Set) Err() error { return s.err }

// LogErr logs Err, for an owner that works without its metrics.
func (s *Set) LogErr(log *slog.Logger) {
	if s.err != nil {
		log.Error("metric not registered", slog.Any("error", s.err))
	}
}

// Close ends the reading of gauges and totals.
func (s *Set) Close() (err error) {
	for _, c := range s.callbacks {
		err = errors.Join(err, c.Unregister())
	}
	return err
}

// OneIf is the value of a gauge that shows a condition.
func OneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
