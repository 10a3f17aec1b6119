package storageclient

import (
	"context"
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// LiteTopic is the light queue of a lite topic.
type LiteTopic struct {
	Bounds

	// CreatedAt and LastStoredAt are when its first and its last message were stored, ms since 1970; 0: unknown.
	CreatedAt, LastStoredAt int64
}

// LiteTopics asks for the lite topics of a parent topic, by name. A name that is not empty restricts them to that one.
func (q *Client) LiteTopics(ctx context.Context, parent, name string) (map[string]LiteTopic, error) {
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
					Bounds:    Bounds{Min: x.GetMinQueueOffset(), Max: x.GetMaxQueueOffset()},
					CreatedAt: x.GetCreatedTimestamp(), LastStoredAt: x.GetLastStoreTimestamp(),
				}
			}
		}
		req.PageToken = resp.GetNextPageToken()
		if req.GetPageToken() == "" {
			return all, nil
		}
	}
}

// IdleLiteQueues returns a page of the queues of a topic's lite topics whose last message was stored before a time, in
// ms since 1970, or of all for 0. It also returns the token of the next page, which is empty after the last one.
func (q *Client) IdleLiteQueues(
	ctx context.Context, parent string, before int64, size int32, token string,
) (idle []*storagev1.Queue, next string, _ error) {
	resp, err := q.listQueues(ctx,
		&storagev1.ListQueuesRequest{LiteParent: parent, StoredBefore: before, PageSize: size, PageToken: token})
	if err != nil {
		return nil, "", grpcx.FromStatus(err)
	}
	return resp.GetQueues(), resp.GetNextPageToken(), nil
}

// ExpireLite has the storage remove these queues of lite topics, unless they have changed. expiries is how many
// expiries the caller has applied, and the result is how many there are now.
func (q *Client) ExpireLite(ctx context.Context, queues []*storagev1.Queue, expiries int64) (int64, error) {
	req := &storagev1.ExpireLiteQueuesRequest{Queues: queues, LiteExpiries: expiries}
	resp, err := q.messageClient.ExpireLiteQueues(ctx, req)
	return resp.GetLiteExpiries(), grpcx.FromStatus(err)
}

// AllLiteQueues returns the queues of all lite topics by their names.
func (q *Client) AllLiteQueues(ctx context.Context) (map[string]*storagev1.Queue, error) {
	all := map[string]*storagev1.Queue{}
	for req := (&storagev1.ListQueuesRequest{WithLite: true, PageSize: 10000}); ; {
		resp, err := q.listQueues(ctx, req)
		if err != nil {
			return nil, grpcx.FromStatus(err)
		}
		for _, x := range resp.GetQueues() {
			if strings.HasPrefix(x.GetTopic(), rocketmq.LiteQueuePrefix) {
				all[x.GetTopic()] = x
			}
		}
		if req.PageToken = resp.GetNextPageToken(); req.GetPageToken() == "" {
			return all, nil
		}
	}
}
