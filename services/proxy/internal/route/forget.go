package route

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// unusedAge is how long a cached name is not used before the proxy checks whether it still exists. A name that exists
// is kept, because its last known entry serves while config sync is away.
const unusedAge = 5 * time.Minute

// keepForgettingDeletedNames removes deleted topics and consumer groups from the caches until ctx ends.
func (c *Cluster) keepForgettingDeletedNames(ctx context.Context) {
	var topics caches[config.Topic]
	var groups caches[config.Group]
	for _, b := range c.brokers {
		topics, groups = append(topics, &b.topicCache), append(groups, &b.groupCache)
	}
	for backoff.Sleep(ctx, unusedAge) {
		topics.forgetDeletedNames(ctx)
		groups.forgetDeletedNames(ctx)
		for _, b := range c.brokers {
			b.forgetStartTimes(func(k groupTopic) bool { return !topics.haveValue(k.topic) || !groups.haveValue(k.group) })
		}
	}
}

// caches are the caches of one table in all broker groups.
type caches[E any] []*cache[E]

func (all caches[E]) haveValue(name string) bool {
	return slices.ContainsFunc(all, func(c *cache[E]) bool { return c.hasValue(name) })
}

// forgetDeletedNames removes the unused names that no broker group has. While one has a name, it also matters that the
// others lack it. A name that still exists costs one lookup, however many broker groups there are.
func (all caches[E]) forgetDeletedNames(ctx context.Context) {
	var unused []string
	for _, c := range all {
		unused = append(unused, c.unusedNames()...)
	}
	slices.Sort(unused)
	failed := map[*cache[E]]bool{}
	for _, name := range slices.Compact(unused) {
		exists := slices.ContainsFunc(all, func(c *cache[E]) bool {
			if c.hasValue(name) && !failed[c] && ctx.Err() == nil {
				failed[c] = !c.getWithState(ctx, name, alwaysFresh).fresh()
			}
			return c.hasValue(name)
		})
		if !exists {
			for _, c := range all {
				c.forgetIfMissing(name)
			}
		}
	}
}

func (c *cache[E]) unusedNames() (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, e := range c.entries {
		if e.runningLookup == nil && time.Since(e.lookedUpAt) >= unusedAge {
			names = append(names, name)
		}
	}
	return names
}

func (c *cache[E]) forgetIfMissing(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[name]; e.value == nil && e.runningLookup == nil && time.Since(e.lookedUpAt) >= unusedAge {
		delete(c.entries, name)
	}
}

func (b *Broker) forgetStartTimes(isDeleted func(groupTopic) bool) {
	for stored := range b.consumeStartTimes.Range {
		key, _ := stored.(groupTopic)
		if kept, _ := b.cachedStartTime(key); time.Since(kept.askedAt) >= unusedAge && isDeleted(key) {
			b.consumeStartTimes.Delete(key)
		}
	}
}
