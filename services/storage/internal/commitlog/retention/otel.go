package retention

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
)

func causeAttribute(cause string) metric.AddOption {
	return metric.WithAttributes(attribute.String("cause", cause))
}

// instrument makes the instruments of this package.
func (c *Cleaner) instrument(m metric.Meter) error {
	set := instrument.New(m)
	c.removedBytesCounter = set.Counter("storage.retention.removed", "By",
		"Bytes of the log that retention has removed, by cause: age, size, disk.")
	for _, cause := range []string{ByAge, BySize, ByDisk} { // an alert on the increase sees the first removal too
		c.removedBytesCounter.Add(context.Background(), 0, causeAttribute(cause))
	}
	set.Gauge("storage.retention.held", "By", "Bytes of the log that are due for removal and stay; Status says why.",
		func() int64 { return c.State().HeldBytes })
	_, oldest := m.Float64ObservableGauge("storage.retention.oldest", metric.WithUnit("s"),
		metric.WithDescription("Age of the first message in the log."),
		metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
			if at := c.State().OldestStoreTime; !at.IsZero() {
				o.Observe(time.Since(at).Seconds())
			}
			return nil
		}))
	return errors.Join(set.Err(), oldest)
}
