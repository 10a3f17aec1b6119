package route

import (
	"context"
	"sync"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// This file asks broker groups side by side, so that a request takes as long as one of them and not as all together.

// AskAll calls ask for all broker groups at once, and returns the results and the errors in their order.
func AskAll[B, T any](brokers []B, ask func(B) (T, error)) ([]T, []error) {
	results, errs := make([]T, len(brokers)), make([]error, len(brokers))
	var all sync.WaitGroup
	for i, b := range brokers {
		if i == len(brokers)-1 {
			results[i], errs[i] = ask(b)
		} else {
			all.Go(func() { results[i], errs[i] = ask(b) })
		}
	}
	all.Wait()
	return results, errs
}

// DoAll is AskAll for calls without a result.
func DoAll[B any](brokers []B, do func(B) error) []error {
	_, errs := AskAll(brokers, func(b B) (struct{}, error) { return struct{}{}, do(b) })
	return errs
}

// finding is what one broker group has of a topic.
type finding struct {
	cached[config.Topic]
	closed closure
}

// findCached returns a finding, and true if it needs no wait for a lookup.
func (b *Broker) findCached(name string, f freshness) (finding, bool) {
	e, ok := b.topics.lookCached(name, f)
	if !ok || e.value == nil {
		return finding{cached: e}, ok
	}
	mark, ok := b.topics.lookCached(rocketmq.TopicWiped, f)
	return finding{e, closureOf(mark.value)}, ok
}

// find looks a topic and the mark of a closed group up side by side.
func (b *Broker) find(ctx context.Context, name string, f freshness) (found finding) {
	var mark sync.WaitGroup
	mark.Go(func() { found.closed = b.closure(ctx, f) })
	found.cached = b.topics.look(ctx, name, f)
	mark.Wait()
	return found
}

// findAll returns the findings of all broker groups. The arguments are as for Cluster.findFor.
func (c *Cluster) findAll(ctx context.Context, name string, f freshness, only *Broker) []finding {
	all, _ := AskAll(c.brokers, func(b *Broker) (finding, error) { return b.find(ctx, name, c.atFor(b, f, only)), nil })
	return all
}

// atFor is at for a request that only one broker group will serve. It does not wait for another group that has
// answered before.
func (c *Cluster) atFor(b *Broker, f freshness, only *Broker) freshness {
	if f = c.at(b, f); f == recent && only != nil && only != b && only.Up() {
		return anyAge
	}
	return f
}
