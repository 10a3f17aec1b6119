package route

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
)

// This file is for clients that choose the broker group and the queue themselves.

// ConfigClient returns the client of the group's config sync nodes.
func (b *Broker) ConfigClient() *config.Client { return b.configSync }

// StorageClient returns the client of the group's storages.
func (b *Broker) StorageClient() *client.Client { return b.storage }

// LacksConfigLeader reports whether no config sync node led when the group was last polled.
func (b *Broker) LacksConfigLeader() bool { return b.health.leaderless.Load() }

// QueuesAt returns the topic's queues in a broker group, and whether that group has the topic.
func (t Topic) QueuesAt(b *Broker) (QueueData, bool) {
	if i := slices.IndexFunc(t.QueueDatas, func(s QueueData) bool { return s.Broker == b }); i >= 0 {
		return t.QueueDatas[i], true
	}
	return QueueData{Broker: b}, false
}

// IncompleteErr returns why it is not known whether a further broker group has the topic, or nil.
func (t Topic) IncompleteErr() error { return t.incompleteErr }

// CurrentTopic returns a topic as it is now, and never creates it.
func (c *Cluster) CurrentTopic(ctx context.Context, name string) (Topic, error) {
	return c.findTopic(ctx, name, freshIfQuick)
}

// TopicForClassicRoute is like CurrentTopic, but what it has from a far broker group may be a moment old.
//
// A proxy that has just started waits longer for the broker groups that have not answered yet. A consumer would keep a
// route without them for 30 s, and divide the queues unlike the other members of its group.
func (c *Cluster) TopicForClassicRoute(ctx context.Context, name string) (Topic, error) {
	const firstAnswerWait = 1500 * time.Millisecond // With ShortTimeout, that leaves a third of a client's time.
	mayAnswerSoon := func(b *Broker) bool {
		return !b.topicCache.peek(rocketmq.TopicWiped).everFetched && !b.responsiveness.isSilentFor(hopelessSilence)
	}
	t, err := c.findTopic(ctx, name, freshIfNear)
	if err != nil || t.incompleteErr == nil || !slices.ContainsFunc(t.unansweredBrokers, mayAnswerSoon) {
		return t, err
	}
	ctx, cancel := context.WithTimeout(ctx, firstAnswerWait)
	defer cancel()
	return c.findTopic(ctx, name, alwaysFresh)
}

// IsMissingAt reports whether a broker group has just answered that it lacks the topic.
func (t Topic) IsMissingAt(b *Broker) bool {
	_, there := t.QueuesAt(b)
	return !there && !slices.Contains(t.unansweredBrokers, b)
}

// EnsureTopic creates a topic for all types of messages in a broker group, unless it is there.
func (b *Broker) EnsureTopic(ctx context.Context, name string, queues int32) error {
	if t, _ := b.topicCache.get(ctx, name, recentlyCached); t != nil { // An outage shows at the creation.
		return nil
	}
	topic := &config.Topic{Name: name, ReadQueues: queues, WriteQueues: queues}
	if !isRetryOrDLQ(name) {
		topic.Attributes = map[string]string{typeAttribute: Mixed}
	}
	ctx = b.cluster.opts.Gate.OnBehalfOfClient(ctx)
	if _, err := b.configSync.Topics().CreateForClient(ctx, topic); !createdOrExists(err) {
		return err
	}
	_, err := b.topicCache.get(ctx, name, alwaysFresh)
	return err
}

// lastTryTimeout is the timeout of a put at a broker group that is known to have no master, in case one has just come.
const lastTryTimeout = 250 * time.Millisecond

// Put stores a batch in its queue at the broker group. It waits for a master, unless there has been none for longer
// than an election takes, or the sender can go to another broker group.
func (b *Broker) Put(ctx context.Context, batch *Batch, elsewhere bool) ([]*client.Result, error) {
	retries := produce.RetryEvenIfUnknown
	if b.Down() && (elsewhere || b.InLongOutage()) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lastTryTimeout)
		defer cancel()
		retries = produce.NoRetry
	}
	results, err := b.put(ctx, retries, batch)
	switch {
	case err == nil || !b.Down() || IsFinalOutcome(nil, err) || isTopicRefusal(err):
		return results, err
	case errors.Is(err, client.ErrOutcomeUnknown):
		return nil, client.ErrOutcomeUnknown.
			WithMsg("the broker group %s has no master; the message may be stored", b.Name).Wrap(errors.Unwrap(err))
	}
	return nil, client.ErrNoMaster.WithMsg("the broker group %s has no master", b.Name).
		WithRemedy("see `tandemctl status`").Wrap(err)
}

// IsFinalOutcome reports whether a put is stored, or was refused for a reason that holds in every broker group.
func IsFinalOutcome(results []*client.Result, err error) bool {
	if err != nil {
		return errdefs.ClassOf(err) == errdefs.InvalidArgument && !IsQueueRefusal(err) ||
			errdefs.ReasonOf(err) == grpcx.ReasonMessageTooLarge
	}
	return client.Stored(results[0].GetStatus()) || results[0].GetStatus() == client.StatusMessageIllegal
}

// IsQueueRefusal reports whether a storage has refused the queue of a put, which its topic has just lost.
func IsQueueRefusal(err error) bool {
	e := errdefs.As(err)
	return e != nil && e.Class == errdefs.InvalidArgument && strings.HasSuffix(e.Field, "queue_id")
}

// DivertBatch stores a batch in another broker group than the one that the client has chosen. It is for a client that
// would not learn of a failure. The batches for one queue stay together, as the client may have chosen it by a key.
func (c *Cluster) DivertBatch(ctx context.Context, t Topic, from *Broker, batch *Batch) ([]*client.Result, error) {
	t.QueueDatas = slices.DeleteFunc(slices.Clone(t.QueueDatas), func(s QueueData) bool { return s.Broker == from })
	_, results, err := c.sendToAnyGroup(ctx, t, uint32(max(batch.QueueID, 0)), batch)
	if err == nil && client.Stored(results[0].GetStatus()) {
		c.divertedOneWaySends.Add(ctx, 1, metric.WithAttributes(attribute.String("broker", from.Name)))
	}
	return results, err
}
