package repair

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// The instruments of this package:
//
//	storage.repair.bytes   By  bytes of the log that were replaced
//	storage.repair.ranges  1   ranges dealt with, by result: repaired, left
type metrics struct {
	replacedBytes  metric.Int64Counter
	rangesByResult metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	set := instrument.New(m)
	return &metrics{
		replacedBytes:  set.Counter("storage.repair.bytes", "By", "Bytes of the log that repairs have replaced."),
		rangesByResult: set.Counter("storage.repair.ranges", "1", "Ranges that repairs have dealt with, by result: repaired, left."),
	}, set.Err()
}

func (m *metrics) countRange(changed int64, failed bool) {
	result := "repaired"
	if failed {
		result = "left"
	}
	m.replacedBytes.Add(context.Background(), changed)
	m.rangesByResult.Add(context.Background(), 1, metric.WithAttributes(attribute.String("result", result)))
}
