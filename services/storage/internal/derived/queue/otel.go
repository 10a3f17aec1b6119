package queue

import (
	"context"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// Instruments:
//
//	storage.queue.units      {unit}  counter: units made visible
//	storage.queue.blanks     {unit}  counter: blank units in the places of messages that the log lacks
//	storage.queue.files.open {file}  gauge: open queue files
//	storage.queue.foreign    {queue} gauge: queues on disk of which the log has no message; they are left alone
//	storage.queue.lite       {queue} gauge: lite topics
type metrics struct {
	unitCount  metric.Int64Counter
	blankCount metric.Int64Counter
	*instrument.Set
}

func newMetrics(m metric.Meter, openFiles func() int, foreign func() int64, lite func() int) (*metrics, error) {
	set := instrument.New(m)
	set.Gauge("storage.queue.files.open", "{file}", "open queue files", func() int64 { return int64(openFiles()) })
	set.Gauge("storage.queue.foreign", "{queue}",
		"queues on disk of which the log has no message; they are left alone", foreign)
	set.Gauge("storage.queue.lite", "{queue}", "lite topics", func() int64 { return int64(lite()) })
	return &metrics{
		Set:        set,
		unitCount:  set.Counter("storage.queue.units", "{unit}", "queue units made visible"),
		blankCount: set.Counter("storage.queue.blanks", "{unit}", "blank units in the places of messages that the log lacks"),
	}, set.Err()
}

func (m *metrics) units(n int64)  { m.unitCount.Add(context.Background(), n) }
func (m *metrics) blanks(n int64) { m.blankCount.Add(context.Background(), n) }
