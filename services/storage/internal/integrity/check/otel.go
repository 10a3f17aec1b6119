package check

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// The instruments of this package:
//
//	storage.scrub.read     By  bytes of the log read by scrubs
//	storage.scrub.damages  1   what they have found, by kind: record, unit
type metrics struct {
	bytesRead metric.Int64Counter
	damages   metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	set := instrument.New(m)
	return &metrics{
		bytesRead: set.Counter("storage.scrub.read", "By", "Bytes of the log that scrubs have read."),
		damages:   set.Counter("storage.scrub.damages", "1", "Damages that scrubs have found, by kind: record, unit."),
	}, set.Err()
}

func (m *metrics) countRead(n int64) { m.bytesRead.Add(context.Background(), n) }

func (m *metrics) countDamage(k Kind) {
	m.damages.Add(context.Background(), 1, metric.WithAttributes(attribute.String("kind", k.String())))
}
