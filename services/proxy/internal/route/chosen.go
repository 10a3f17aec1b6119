package route

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// This file is for clients that choose the broker group and the queue themselves.

// Tables returns the client of the group's config sync nodes.
func (b *Broker) Tables() *config.Client { return b.tables }

// Storage returns the client of the group's storages.
func (b *Broker) Storage() *client.Client { return b.storage }

// Leaderless reports whether no config sync node led when the group was last polled.
func (b *Broker) Leaderless() bool { return b.found.leaderless.Load() }

// At returns the share of a broker group, and whether it has the topic.
func (t Topic) At(b *Broker) (Share, bool) {
	if i := slices.IndexFunc(t.Shares, func(s Share) bool { return s.Broker == b }); i >= 0 {
		return t.Shares[i], true
	}
	return Share{Broker: b}, false
}

// Incomplete returns why it is not known whether a further broker group has the topic, or nil.
func (t Topic) Incomplete() error { return t.incomplete }

// Current returns a topic as it is now, and never creates it.
func (c *Cluster) Current(ctx context.Context, name string) (Topic, error) {
	return c.find(ctx, name, current)
}

// EnsureTopic creates a topic for all types of messages in a broker group, unless it is there.
func (b *Broker) EnsureTopic(ctx context.Context, name string, queues int32) error {
	if t, _ := b.topics.get(ctx, name, recent); t != nil { // the creation reports an outage
		return nil
	}
	topic := &config.Topic{Name: name, ReadQueues: queues, WriteQueues: queues}
	if !ofGroup(name) {
		topic.Attributes = map[string]string{typeAttribute: Mixed}
	}
	if _, err := b.tables.Topics().Create(ctx, topic, nil); !created(err) {
		return err
	}
	_, err := b.topics.get(ctx, name, certain)
	return err
}

// Put stores a batch in a queue of the group. It waits for a master, unless the sender can go elsewhere and the group
// is known to have none.
func (b *Broker) Put(ctx context.Context, queue int32, batch Batch, elsewhere bool) ([]*client.Result, error) {
	p := b.waiting(batch)
	if elsewhere && b.Down() {
		p = b.failFast
	}
	_, results, err := b.put(ctx, p, queue, batch)
	return results, err
}
