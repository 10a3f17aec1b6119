package derived

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// Instruments:
//
//	storage.dispatch.messages {message} counter: messages dispatched, those that their queues had already included
//	storage.dispatch.bad      {record}  counter: bad records met, and messages that fit into no queue
//	storage.dispatch.skipped  By        counter: bytes of the log passed over for them
//	storage.dispatch.rewinds  {rewind}  counter: times the log was read again for a short queue
//	storage.index.lag         By        gauge, by index: bytes of the log that a started index lacks
type metrics struct {
	messages, bad, skipped, rewinds metric.Int64Counter
}

func newMetrics(m metric.Meter) (*metrics, error) {
	set := instrument.New(m)
	return &metrics{
		messages: set.Counter("storage.dispatch.messages", "{message}", "messages dispatched"),
		bad:      set.Counter("storage.dispatch.bad", "{record}", "bad records met"),
		skipped:  set.Counter("storage.dispatch.skipped", "By", "bytes of bad records passed over"),
		rewinds:  set.Counter("storage.dispatch.rewinds", "{rewind}", "times the log was read again for a short queue"),
	}, set.Err()
}

// observeIndexes reports the lag of the indexes until the result is closed.
func observeIndexes(m metric.Meter, states func() []IndexState) *instrument.Set {
	set := instrument.New(m)
	set.Gauges("storage.index.lag", "By", "bytes of the log that an index lacks", func(observe instrument.Observe) {
		for _, s := range states() {
			if s.Started {
				observe(s.Lag, attribute.String("index", s.Name))
			}
		}
	})
	return set
}

func add(c metric.Int64Counter, n int64) { c.Add(context.Background(), n) }
