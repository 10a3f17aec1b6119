package route

import (
	"context"
	"sync"
	"time"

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

// askAhead is AskAll for a caller that may not need all results. Each returned function waits for one of them.
func askAhead[T any](brokers []*Broker, ask func(*Broker) (T, error)) (results []func() (T, error)) {
	for _, b := range brokers {
		var result T
		var err error
		var call sync.WaitGroup
		call.Go(func() { result, err = ask(b) })
		results = append(results, func() (T, error) {
			call.Wait()
			return result, err
		})
	}
	return results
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

// findTopic looks up a topic and the broker group's restriction, in parallel if the table has changed lately. Otherwise
// the version in the topic's answer usually vouches for the cached restriction.
func (b *Broker) findTopic(ctx context.Context, name string, f requiredFreshness) (found brokerTopic) {
	knowsRestriction := func() bool { return b.isUnchanged(b.topicCache.peek(rocketmq.TopicWiped)) }
	if began := time.Now(); f == freshIfQuick && knowsRestriction() {
		found.cached = b.topicCache.getWithState(ctx, name, f)
		if hasFailed := found.err != nil || found.lookedUpAt.Before(began); hasFailed || knowsRestriction() {
			f = cachedOnly
		}
		found.restriction = b.getRestriction(ctx, f)
		return found
	}
	var marker sync.WaitGroup
	marker.Go(func() { found.restriction = b.getRestriction(ctx, f) })
	found.cached = b.topicCache.getWithState(ctx, name, f)
	marker.Wait()
	return found
}

// findTopicEntries returns the entries of a topic in all broker groups. The arguments are as for Cluster.findTopicAt.
func (c *Cluster) findTopicEntries(ctx context.Context, name string, f requiredFreshness, only *Broker) []brokerTopic {
	all, _ := AskAll(c.brokers, func(b *Broker) (brokerTopic, error) {
		return b.findTopic(ctx, name, c.topicFreshnessAt(b, name, f, only)), nil
	})
	return all
}

// topicFreshnessAt is like requiredFreshnessAt, and also resolves freshIfNear. A request that only one broker group
// will serve does not wait for another broker group that has answered before.
func (c *Cluster) topicFreshnessAt(b *Broker, topic string, f requiredFreshness, only *Broker) requiredFreshness {
	if only == b && !b.Down() {
		return f
	}
	switch f = c.requiredFreshnessAt(b, f); {
	case f == recentlyCached && only != nil && only != b && only.Up():
		return cachedOrFirstLookup
	case (f == recentlyCached || f == freshIfNear) && c.isFarAndUnchanged(b, topic):
		return cachedOnly
	case f == freshIfNear:
		return freshIfQuick
	}
	return f
}
