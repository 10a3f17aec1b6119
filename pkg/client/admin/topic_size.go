package admin

import (
	"context"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// TopicSize is what the storages hold of a topic.
type TopicSize struct{ Messages, LiteTopics int64 }

// TopicSize counts the messages and the lite topics of a topic, in the broker groups that answer.
func (c *Cluster) TopicSize(ctx context.Context, name string) (sum TopicSize, _ error) {
	if name == "" { // It would stand for all topics.
		return sum, errdefs.Invalid("name", "is empty")
	}
	parts, err := Each(ctx, c, func(ctx context.Context, b *Broker) (size TopicSize, _ error) {
		storage, err := b.Storage()
		if err != nil {
			return size, err
		}
		queues, err := storage.Reader().Queues(ctx, name)
		size.Messages = storedMessages(queues)
		if err == nil && rocketmq.CanBeLiteParent(name) {
			size.LiteTopics, err = storage.Reader().CountLiteTopics(ctx, name)
		}
		return size, err
	})
	for _, part := range parts {
		sum.Messages += part.Value.Messages
		sum.LiteTopics += part.Value.LiteTopics
	}
	return sum, err
}
