package storageclient

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// LiteTopic is the light queue of a lite topic.
type LiteTopic struct {
	Bounds

	// Created and Last are when its first and its last message were stored, ms since 1970; 0: unknown.
	Created, Last int64
}

// LiteTopics asks for the lite topics of a parent topic, by name. A name that is not empty restricts them to that one.
func (q *Queues) LiteTopics(ctx context.Context, parent, name string) (map[string]LiteTopic, error) {
	req := &storagev1.ListQueuesRequest{LiteParent: parent, PageSize: 10000}
	if name != "" {
		req = &storagev1.ListQueuesRequest{Topic: rocketmq.LiteQueue(parent, name)}
	}
	var all map[string]LiteTopic
	for {
		resp, err := q.listQueues(ctx, req)
		if err != nil {
			return nil, err
		}
		if all == nil {
			all = make(map[string]LiteTopic, resp.GetLiteCount())
		}
		for _, x := range resp.GetQueues() {
			if of, name, isLite := rocketmq.SplitLiteQueue(x.GetTopic()); isLite && of == parent {
				all[name] = LiteTopic{
					Bounds:  Bounds{Min: x.GetMinQueueOffset(), Max: x.GetMaxQueueOffset()},
					Created: x.GetCreatedTimestamp(), Last: x.GetLastStoreTimestamp(),
				}
			}
		}
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return all, nil
		}
	}
}
