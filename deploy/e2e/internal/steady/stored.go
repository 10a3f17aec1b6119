package steady

import (
	"context"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client"
)

// EachStored calls each with the body and the place of every message of the topics, on the disk or in the archive.
func EachStored(ctx context.Context, reader *client.Reader, topics []string, each func([]byte, judge.QueueCopy)) {
	for _, topic := range topics {
		for _, q := range must.Get(reader.Queues(ctx, topic)) {
			queue := judge.BrokerQueue{Topic: topic, ID: q.GetQueueId()}
			for next := q.GetMinQueueOffset() - q.GetArchived(); next < q.GetMaxQueueOffset(); {
				got := must.Get(reader.Get(ctx, &client.GetRequest{Topic: topic, QueueId: queue.ID, QueueOffset: next}))
				must.Hold(got.GetNextQueueOffset() > next, "%s answers %v at %d", topic, got.GetStatus(), next)
				for _, m := range got.GetMessages() {
					each(m.GetMessage().GetBody(), judge.QueueCopy{Queue: queue, Offset: m.GetQueueOffset()})
				}
				next = got.GetNextQueueOffset()
			}
		}
	}
}
