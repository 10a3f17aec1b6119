package rpc

import (
	"cmp"
	"context"
	"math"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/store"
	"github.com/tandemlog/tandem/services/storage/internal/store/traffic"
)

const (
	maxHeads = 1024
	// headsTimeout bounds the wait of one call for the archive. Metrics ask for heads, and must not time out.
	headsTimeout = 500 * time.Millisecond
)

// FindTopics implements MessageService.
func (s *MessageServer) FindTopics(
	ctx context.Context, req *storagev1.FindTopicsRequest,
) (*storagev1.FindTopicsResponse, error) {
	if n := len(req.GetMessageId()); n == 0 || n > math.MaxInt16 {
		return nil, errdefs.Invalid("message_id", "has %d bytes, not 1 to %d", n, math.MaxInt16)
	}
	topics, err := s.store.FindTopics(ctx, req.GetMessageId())
	return &storagev1.FindTopicsResponse{Topics: topics}, err
}

// GetHeads implements MessageService.
func (s *MessageServer) GetHeads(
	ctx context.Context, req *storagev1.GetHeadsRequest,
) (*storagev1.GetHeadsResponse, error) {
	if n := len(req.GetPositions()); n == 0 || n > maxHeads {
		return nil, errdefs.Invalid("positions", "has %d, not 1 to %d", n, maxHeads)
	}
	resp, who := &storagev1.GetHeadsResponse{}, authz.From(ctx)
	watches := who.MayWatch()
	wait, cancel := context.WithTimeout(ctx, headsTimeout)
	defer cancel()
	for _, at := range req.GetPositions() {
		if err := ctx.Err(); err != nil { // old messages come from the disk
			return nil, err
		}
		h, err := s.store.AwaitHead(wait, at.GetTopic(), at.GetQueueId(), at.GetQueueOffset(), func(v *record.View) bool {
			return watches || who.May(authz.See, rights.Topic(at.GetTopic())) &&
				who.MayRead(rights.Sub|rights.Get, rightsMessage(at.GetTopic(), v))
		})
		if err != nil {
			return nil, err
		}
		resp.Heads = append(resp.Heads, headOf(h))
	}
	return resp, nil
}

// addActivity adds to a list of a topic's queues what ListQueuesRequest.with_activity asks for.
func (s *MessageServer) addActivity(ctx context.Context, topic string, list *storagev1.ListQueuesResponse) error {
	if windows, err := s.Traffic.Stored.RecentWindows(time.Now(), traffic.TopicGroup{Topic: topic}); err == nil {
		list.StoredInLastMinute = windowOf(windows.Minute)
	}
	wait, cancel := context.WithTimeout(ctx, headsTimeout)
	defer cancel()
	for _, q := range list.GetQueues() {
		if q.GetMaxQueueOffset() == 0 {
			continue
		}
		last, err := s.store.AwaitHead(wait, q.GetTopic(), q.GetQueueId(), q.GetMaxQueueOffset()-1,
			func(*record.View) bool { return true })
		if err = cmp.Or(err, ctx.Err()); err != nil { // Old messages come from the disk.
			return err
		}
		q.LastStoreTimestamp = last.StoreTimestamp
	}
	return nil
}

func headOf(h store.Head) *storagev1.MessageHead {
	return &storagev1.MessageHead{
		StoreTimestamp: h.StoreTimestamp, MessageId: h.MessageID, Tag: h.Tag, ReconsumeTimes: h.ReconsumeTimes,
	}
}
