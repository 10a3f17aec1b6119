package route

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// This file says to which broker groups routes lead producers.

// Ordered reports whether the topic has `order` or the type FIFO in any broker group.
func (t Topic) Ordered() bool {
	return slices.ContainsFunc(t.QueueDatas, func(s QueueData) bool { return config.Ordered(s.Config) })
}

// ShowsWritable reports whether a route shows a broker group's queues as writable. A group in a long outage loses that
// permission, unless keys would move to other queues, or producers would see only "no route" in place of the reason.
func (t Topic) ShowsWritable(s QueueData) bool {
	spare := func(other QueueData) bool { return other.WriteQueues > 0 && !other.InLongOutage() }
	return s.WriteQueues > 0 && !t.showsReadOnly &&
		(!s.InLongOutage() || t.Ordered() || !slices.ContainsFunc(t.QueueDatas, spare))
}

// CanSendElsewhere reports whether a send for b may go to another broker group, and one that takes it may be up. Just
// after the proxy's start a broker group has not been polled yet, and a one-way send must not be lost for that.
func (t Topic) CanSendElsewhere(b *Broker) bool {
	spare := func(other QueueData) bool { return other.Broker != b && other.WriteQueues > 0 && !other.Down() }
	return slices.ContainsFunc(t.QueueDatas, spare) && !t.Ordered()
}

// AutoCreateTemplate returns the topic whose route classic producers take for one that does not exist yet.
func (c *Cluster) AutoCreateTemplate(ctx context.Context, e *config.Topic) Topic {
	datas, _ := AskAll(c.brokers, func(b *Broker) (QueueData, error) {
		closed := b.getRestriction(ctx, c.requiredFreshnessAt(b, freshIfQuick))
		closed.writeWiped = closed.writeWiped || c.isBrokerRetiring(ctx, b, c.requiredFreshnessAt(b, freshIfQuick))
		return queueDataOf(b, e, closed), nil
	})
	return Topic{Name: rocketmq.TopicAutoCreate, QueueDatas: datas}
}

// IsBrokerRetiring reports whether a broker group is being retired, and so gets no new topic.
func (c *Cluster) IsBrokerRetiring(ctx context.Context, b *Broker) bool {
	return c.isBrokerRetiring(ctx, b, alwaysFresh)
}

func (c *Cluster) isBrokerRetiring(ctx context.Context, b *Broker, f requiredFreshness) bool {
	if len(c.brokers) == 1 {
		return false
	}
	marker, _ := b.topicCache.get(ctx, rocketmq.TopicRetiring, f) // An outage shows at the creation.
	return marker != nil
}

// CountWritableTopics counts the applications' writable topics, whose routes wipeWritePerm changes.
func (b *Broker) CountWritableTopics(ctx context.Context) (n int, err error) {
	err = b.configSync.Topics().List(ctx, "", "", func(e *config.Topic) error {
		if e.GetPerm()&permWrite != 0 && !isRetryOrDLQ(e.GetName()) && !rocketmq.IsInternalTopic(e.GetName()) {
			n++
		}
		return nil
	})
	return n, err
}
