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

// brokerTopic is one broker group's entry of a topic, with the permissions that an operator has taken from that group.
type brokerTopic struct {
	cached[config.Topic]
	restriction permRestriction
}

// findCachedTopic returns the cached entry of a topic. It returns false if the caller has to wait for a lookup.
func (b *Broker) findCachedTopic(name string, f requiredFreshness) (brokerTopic, bool) {
	e, ok := b.topicCache.getWithoutWaiting(name, f)
	if !ok || e.value == nil {
		return brokerTopic{cached: e}, ok
	}
	marker, ok := b.topicCache.getWithoutWaiting(rocketmq.TopicWiped, f)
	return brokerTopic{e, restrictionOf(marker.value)}, ok
}

// findTopic looks up a topic and the broker group's restriction in parallel.
func (b *Broker) findTopic(ctx context.Context, name string, f requiredFreshness) (found brokerTopic) {
	var marker sync.WaitGroup
	marker.Go(func() { found.restriction = b.getRestriction(ctx, f) })
	found.cached = b.topicCache.getWithState(ctx, name, f)
	marker.Wait()
	return found
}

// findTopicEntries returns the entries of a topic in all broker groups. The arguments are as for Cluster.findTopicAt.
func (c *Cluster) findTopicEntries(ctx context.Context, name string, f requiredFreshness, only *Broker) []brokerTopic {
	all, _ := AskAll(c.brokers, func(b *Broker) (brokerTopic, error) {
		return b.findTopic(ctx, name, c.freshnessGivenTarget(b, f, only)), nil
	})
	return all
}

// freshnessGivenTarget is like requiredFreshnessAt, for a request that only one broker group will serve. Such a request
// does not wait for another broker group that has answered before.
func (c *Cluster) freshnessGivenTarget(b *Broker, f requiredFreshness, only *Broker) requiredFreshness {
	if f = c.requiredFreshnessAt(b, f); f == recentlyCached && only != nil && only != b && only.Up() {
		return cachedOrFirstLookup
	}
	return f
}
