package refusal

import (
	"cmp"
	"context"
	"maps"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
)

// Tally counts errors by reason. All methods may be called concurrently; on a nil Tally they do nothing.
type Tally struct {
	counter metric.Int64Counter

	mu     sync.Mutex
	counts map[string]int64
}

// New makes a tally, which is also the metric ledger.refused.
func New(meter metric.Meter) (*Tally, error) {
	set := instrument.New(meter)
	c := set.Counter("ledger.refused", "{request}", "Requests that were refused, by reason")
	return &Tally{counter: c, counts: map[string]int64{}}, set.Err()
}

// Count counts err and returns it; nil is not counted.
func (t *Tally) Count(err error) error {
	if err == nil || t == nil {
		return err
	}
	reason := cmp.Or(errdefs.ReasonOf(err), "OTHER")
	t.mu.Lock()
	t.counts[reason]++
	t.mu.Unlock()
	t.counter.Add(context.Background(), 1, metric.WithAttributes(attribute.String("reason", reason)))
	return err
}

// Counts returns a copy.
func (t *Tally) Counts() map[string]int64 {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.counts)
}
