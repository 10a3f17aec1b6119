package commitlog

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// The instruments of this package:
//
//	storage.log.first, written, flushed, readable  By  the watermarks
//	storage.log.flush.duration                     s   of one flush
type metrics struct {
	flush metric.Float64Histogram
	*instrument.Set
}

func newMetrics(m metric.Meter, l *Log) (*metrics, error) {
	set := instrument.New(m)
	set.Gauge("storage.log.first", "By", "Offset of the log's first byte.", l.FirstOffset)
	set.Gauge("storage.log.written", "By", "Offset behind the log's last byte.", l.End)
	set.Gauge("storage.log.flushed", "By", "Offset below which the log is durable.",
		func() int64 { return l.Flushed().Load() })
	set.Gauge("storage.log.readable", "By", "Offset below which readers may look.",
		func() int64 { return l.Readable().Load() })
	flush := set.Seconds("storage.log.flush.duration", "Time of one flush of the log.",
		0.0001, 0.0002, 0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1, 5)
	return &metrics{Set: set, flush: flush}, set.Err()
}

func (m *metrics) flushed(d time.Duration) { m.flush.Record(context.Background(), d.Seconds()) }
