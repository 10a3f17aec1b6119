package sends

import (
	"bytes"
	"context"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file handles the properties of a send that name lite topics, priorities and forwarded messages.

// propShardingKey is the message group of a FIFO message.
const propShardingKey = "__SHARDINGKEY"

// dropClientSetLiteQueues takes the queues of lite topics out of the light queues that the producer has named itself.
func dropClientSetLiteQueues(messages []produce.Message) {
	for i := range messages {
		m := &messages[i]
		if bytes.Contains(m.Properties, []byte(rocketmq.LiteQueuePrefix)) {
			list := m.Property(record.PropertyInnerMultiDispatch)
			m.SetProperty(record.PropertyInnerMultiDispatch, core.WithoutLiteQueues(list))
		}
	}
}

func liteTopicOf(m *produce.Message) string {
	if !bytes.Contains(m.Properties, []byte(rocketmq.PropertyLiteTopic)) {
		return ""
	}
	return m.Property(rocketmq.PropertyLiteTopic)
}

// needsTopicTypeLookup reports whether setLiteQueueProperty would look the topic up again.
func needsTopicTypeLookup(t route.Topic, messages []produce.Message) bool {
	for i := 0; i < len(messages) && t.Type != rocketmq.TypeLite; i++ {
		if liteTopicOf(&messages[i]) != "" {
			return true
		}
	}
	return false
}

// setLiteQueueProperty names the light queue in each message that has a lite topic. In a topic of another type than
// LITE, the lite topic is a property like any other.
func (s *Service) setLiteQueueProperty(ctx context.Context, t route.Topic, messages []produce.Message) error {
	for i := range messages {
		m := &messages[i]
		name := liteTopicOf(m)
		if name == "" {
			continue
		}
		if t.Type != rocketmq.TypeLite { // the type may just have been changed
			var err error
			if t, err = s.env.Core.CurrentTopic(ctx, m.Topic); err != nil || t.Type != rocketmq.TypeLite {
				return err
			}
		}
		if err := rocketmq.CheckLiteTopic(name); err != nil {
			return wire.Refuse(wire.MessageIllegal, "%v", err)
		}
		m.SetProperty(record.PropertyInnerMultiDispatch, rocketmq.LiteQueue(m.Topic, name))
	}
	return nil
}

// setBatchPriority records the priority of a single message in its batch. As in RocketMQ, a message that waits or has a
// message group loses its priority, and a list of messages stays in the producer's queue. So does a message for an
// ordered topic.
func setBatchPriority(t route.Topic, batch *route.Batch) {
	m := &batch.Messages[0]
	priority, ok := rocketmq.ParsePriority(m.Property(rocketmq.PropertyPriority))
	switch {
	case !ok || batch.SentAsBatch:
	case batch.Timed || batch.Half || m.Property(record.PropertyDelay) != "" || m.Property(propShardingKey) != "":
		m.SetProperty(rocketmq.PropertyPriority, "")
	case !t.Ordered() && !strings.HasPrefix(m.Topic, rocketmq.DeadLetterPrefix):
		batch.HasPriority, batch.Priority = true, priority
	}
}

// storagePropertiesRoom is left in a record for the properties that the storage adds, in bytes.
const storagePropertiesRoom = 256

// markForwardedForDedup names the producer group in each consumed message that is forwarded to a topic with
// deduplication. Two applications can forward equal messages, and only the group tells their sends from a duplicate.
func (r *sendRequest) markForwardedForDedup(t route.Topic, b *brokers.Broker, messages []produce.Message) {
	if data, _ := t.QueuesAt(b.Broker); data.Config.GetAttributes()[rocketmq.AttributeDedupWindow] == "" {
		return
	}
	group := r.Field(r.sendFieldNames().producerGroup)
	for i := range messages {
		m := &messages[i]
		received := m.Property(record.PropertyConsumed) != "" || m.Property(wire.PropRegion) != ""
		if received && wire.IsProducerGroup(group) &&
			len(m.Properties)+len(group)+storagePropertiesRoom <= record.MaxProperties {
			m.SetProperty(rocketmq.PropertySentOnBy, group)
		}
	}
}
