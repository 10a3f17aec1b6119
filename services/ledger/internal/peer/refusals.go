package peer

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

// Refusals counts by reason the requests of members and clients that the node has refused. All methods may be called
// concurrently; on a nil pointer they do nothing.
type Refusals struct {
	counter metric.Int64Counter

	mu     sync.Mutex
	counts map[string]int64
}

// NewRefusals makes the counts, which are also the metric ledger.refused.
func NewRefusals(meter metric.Meter) (*Refusals, error) {
	set := instrument.New(meter)
	c := set.Counter("ledger.refused", "{request}", "Requests that were refused, by reason")
	return &Refusals{counter: c, counts: map[string]int64{}}, set.Err()
}

// Count counts err and returns it; nil is not counted.
func (r *Refusals) Count(err error) error {
	if err == nil || r == nil {
		return err
	}
	reason := cmp.Or(errdefs.ReasonOf(err), "OTHER")
	r.mu.Lock()
	r.counts[reason]++
	r.mu.Unlock()
	r.counter.Add(context.Background(), 1, metric.WithAttributes(attribute.String("reason", reason)))
	return err
}

// Counts returns a copy.
func (r *Refusals) Counts() map[string]int64 {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.counts)
}
