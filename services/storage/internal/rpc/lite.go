package rpc

import (
	"context"
	"slices"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// Lite is what a store does for lite topics.
type Lite interface {
	ListLite(l store.LiteList) ([]store.QueueInfo, error)
	CountLite(parent string) (count, limit int)
	WatchWithLite(ctx context.Context, changed func(queues []store.QueueInfo, expiries int64) error) error
	ExpireLite(ctx context.Context, queues []store.LiteEnd, expiries int64) (count, end int64, err error)
}

// listPage returns up to limit queues that a request asks for and its caller may see.
func (s *MessageServer) listPage(
	who *authz.Caller, req *storagev1.ListQueuesRequest, after store.QueueInfo, limit int,
) (queues []store.QueueInfo, err error) {
	topic, parent := req.GetTopic(), req.GetLiteParent()
	switch {
	case len(req.GetTopics()) > 0:
		return s.listTopics(who, req, after, limit)
	case parent != "" && topic != "":
		return nil, errdefs.Invalid("lite_parent", "is set together with topic").WithRemedy("set only one of them")
	case req.GetStoredBefore() < 0 || req.GetStoredBefore() > 0 && parent == "":
		return nil, errdefs.Invalid("stored_before", "needs lite_parent, and a time after 1970")
	case req.QueueId != nil && (topic == "" || req.GetQueueId() < 0):
		return nil, errdefs.Invalid("queue_id", "needs a topic, and must not be negative")
	case req.QueueId != nil:
		return s.listOneQueue(who, topic, req.GetQueueId(), req.GetBelowOffset())
	case parent != "":
		err = who.Check(authz.See, rights.Topic(parent))
	case topic != "" || !req.GetWithLite():
		return s.listVisible(who, topic, after, req.GetBelowOffset(), limit)
	case !lite.IsQueueName(after.Topic):
		queues, err = s.listVisible(who, "", after, req.GetBelowOffset(), limit)
		after = store.QueueInfo{}
	}
	l := store.LiteList{
		Parent: parent, After: after.Topic, Below: req.GetBelowOffset(), StoredBefore: req.GetStoredBefore(),
		Limit: limit,
	}
	for err == nil && len(queues) < limit {
		var some []store.QueueInfo
		some, err = s.store.ListLite(l)
		if queues = append(queues, visibleQueues(who, some)...); len(some) < l.Limit {
			break
		}
		l.After, l.Limit = some[len(some)-1].Topic, max(limit, defaultPage)
	}
	return queues[:min(len(queues), limit)], err
}

// listTopics is listPage for a request that names several topics.
func (s *MessageServer) listTopics(
	who *authz.Caller, req *storagev1.ListQueuesRequest, after store.QueueInfo, limit int,
) (queues []store.QueueInfo, _ error) {
	topics := slices.Compact(slices.Sorted(slices.Values(req.GetTopics())))
	switch {
	case req.GetTopic() != "" || req.GetLiteParent() != "" || req.QueueId != nil || req.GetStoredBefore() != 0:
		return nil, errdefs.Invalid("topics", "is set together with topic, lite_parent, queue_id or stored_before").
			WithRemedy("set only one of them")
	case len(topics) > defaultPage || topics[0] == "":
		return nil, errdefs.Invalid("topics", "must have at most %d names, and no empty one", defaultPage)
	}
	first, _ := slices.BinarySearch(topics, after.Topic)
	for _, topic := range topics[first:] {
		some, err := s.listVisible(who, topic, after, req.GetBelowOffset(), limit-len(queues))
		if queues = append(queues, some...); err != nil || len(queues) == limit {
			return queues, err
		}
	}
	return queues, nil
}

// listOneQueue returns a queue if it exists.
func (s *MessageServer) listOneQueue(
	who *authz.Caller, topic string, id int32, below int64,
) ([]store.QueueInfo, error) {
	var previous store.QueueInfo
	if id > 0 {
		previous = store.QueueInfo{Topic: topic, ID: id - 1}
	}
	next, err := s.listVisible(who, topic, previous, below, 1)
	if len(next) == 0 || next[0].ID != id {
		return nil, err
	}
	return next[:1], err
}

func queueOf(q store.QueueInfo) *storagev1.Queue {
	return &storagev1.Queue{
		Topic: validUTF8([]byte(q.Topic)), QueueId: q.ID, MinQueueOffset: q.Min, MaxQueueOffset: q.Max,
		LastStoreTimestamp: q.Last, CreatedTimestamp: q.Created, Archived: q.Archived, ArchiveUnknown: q.ArchiveUnknown,
		ArchivedBeyond: q.ArchivedBeyond, DeletedBelow: q.DeletedBelow,
	}
}

// ExpireLiteQueues implements MessageService. It answers when this node has removed the queues.
func (s *MessageServer) ExpireLiteQueues(
	ctx context.Context, req *storagev1.ExpireLiteQueuesRequest,
) (*storagev1.ExpireLiteQueuesResponse, error) {
	if n := len(req.GetQueues()); n > liteexpiry.MaxQueues {
		return nil, errdefs.Invalid("queues", "has %d elements, more than %d", n, liteexpiry.MaxQueues)
	}
	queues := make([]store.LiteEnd, len(req.GetQueues()))
	for i, q := range req.GetQueues() {
		if !lite.IsQueueName(q.GetTopic()) || !record.ValidLight(q.GetTopic()) {
			return nil, errdefs.Invalid("queues", "%.80q is not the queue of a lite topic", q.GetTopic())
		}
		queues[i] = store.LiteEnd{Topic: q.GetTopic(), Max: q.GetMaxQueueOffset(), Last: q.GetLastStoreTimestamp()}
	}
	count, end, err := s.store.ExpireLite(ctx, queues, req.GetLiteExpiries())
	if err == nil {
		err = s.dispatched().Wait(ctx, end)
	}
	if err != nil {
		return nil, err
	}
	return &storagev1.ExpireLiteQueuesResponse{LiteExpiries: count}, nil
}
