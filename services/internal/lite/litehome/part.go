package litehome

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// propertyRealTopic is in each message that has waited for its time or for its transaction.
const propertyRealTopic = "REAL_TOPIC"

// LiteQueue is the messages that one broker group has of a lite topic.
type LiteQueue struct {
	// MinOffset and MaxOffset are the queue offsets of the first message and of the next one.
	MinOffset, MaxOffset int64
	// LastStoredAt is when the last message entered the queue, and LastSentAt is when it was sent, in milliseconds
	// since 1970. They differ only after FetchLastSendTimes.
	LastStoredAt, LastSentAt int64

	storage storagev1.MessageServiceClient
	name    string
}

func storageClientAt(storages *client.Client, address string) (storagev1.MessageServiceClient, error) {
	conn, err := storages.Carrier().Connection(address)
	if err != nil {
		return nil, err
	}
	return storagev1.NewMessageServiceClient(conn), nil
}

// FetchLiteQueue asks a storage for the queue of a lite topic, and returns nil if it has none. Only the master's nil is
// reliable, as a slave may be behind.
func FetchLiteQueue(ctx context.Context, storages *client.Client, address, queue string) (*LiteQueue, error) {
	node, err := storageClientAt(storages, address)
	if err != nil {
		return nil, err
	}
	resp, err := node.ListQueues(ctx, &storagev1.ListQueuesRequest{Topic: queue, PageSize: 1})
	if len(resp.GetQueues()) == 0 {
		return nil, err
	}
	q := resp.GetQueues()[0]
	return &LiteQueue{
		MinOffset: q.GetMinQueueOffset(), MaxOffset: q.GetMaxQueueOffset(),
		LastStoredAt: q.GetLastStoreTimestamp(), LastSentAt: q.GetLastStoreTimestamp(), storage: node, name: queue,
	}, nil
}

// FetchLastSendTimes sets LastSentAt, which ChooseHome needs for a lite topic with several parts. A delayed or
// transactional message can enter a part long after the lite topic has gone on elsewhere, and must not draw it back. A
// message that cannot be read counts by its store time.
func FetchLastSendTimes(ctx context.Context, candidates []Candidate) {
	var parts []*LiteQueue
	for _, c := range candidates {
		if c.Queue != nil {
			parts = append(parts, c.Queue)
		}
	}
	if len(parts) < 2 {
		return
	}
	for _, p := range parts {
		last, _ := p.messageAt(ctx, p.MaxOffset-1)
		if m := last.GetMessage(); m.GetProperties()[propertyRealTopic] != "" {
			p.LastSentAt = min(p.LastStoredAt, m.GetBornTimestamp())
		}
	}
}

// messageAt returns nil if the part has no message at that offset.
func (p *LiteQueue) messageAt(ctx context.Context, offset int64) (*storagev1.StoredMessage, error) {
	if offset < p.MinOffset || offset >= p.MaxOffset {
		return nil, nil
	}
	resp, err := p.storage.Get(ctx, &storagev1.GetRequest{Topic: p.name, QueueOffset: offset, MaxMessages: 1})
	if len(resp.GetMessages()) == 0 {
		return nil, err
	}
	return resp.GetMessages()[0], nil
}
