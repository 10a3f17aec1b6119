package derived

import (
	"context"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
)

// Instruments:
//
//	storage.dispatch.messages {message} counter: messages dispatched, those that their queues had already included
//	storage.dispatch.bad      {record}  counter: bad records met, and messages that fit into no queue
//	storage.dispatch.skipped  By        counter: bytes of the log passed over for them
//	storage.dispatch.rewinds  {rewind}  counter: times the log was read again for a short queue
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

func add(c metric.Int64Counter, n int64) { c.Add(context.Background(), n) }
