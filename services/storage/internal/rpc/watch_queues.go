package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/sleep"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	// After a look at all queues the stream rests ten times as long, within these bounds. So a busy log costs a bounded
	// share of a core, and the first message after a quiet time is reported at once.
	leastRest, mostRest = time.Millisecond, 50 * time.Millisecond
	// quietLook is how soon retention is noticed while no message arrives.
	quietLook = time.Second
)

// WatchQueues implements MessageService.
func (s *Message) WatchQueues(
	_ *storagev1.WatchQueuesRequest, stream grpc.ServerStreamingServer[storagev1.WatchQueuesResponse],
) error {
	var cursor store.QueueCursor
	for ctx, first := stream.Context(), true; ; first = false {
		built, began := s.dispatched(), time.Now()
		seen := built.Load()
		changed, behind := s.store.ChangedQueues(&cursor)
		rest := min(max(10*time.Since(began), leastRest), mostRest)
		for ; first || len(changed) > 0; first = false {
			resp := &storagev1.WatchQueuesResponse{More: len(changed) > maxPage}
			for _, q := range changed[:min(len(changed), maxPage)] {
				resp.Queues = append(resp.Queues, &storagev1.Queue{
					Topic: validUTF8([]byte(q.Topic)), QueueId: q.ID, MinQueueOffset: q.Min, MaxQueueOffset: q.Max,
				})
			}
			if err := stream.Send(resp); err != nil {
				return err
			}
			changed = changed[len(resp.GetQueues()):]
		}
		if !sleep.For(ctx, rest) {
			return context.Cause(ctx)
		}
		next := began.Add(quietLook)
		if behind {
			next = began.Add(mostRest)
		}
		_ = built.WaitUntil(ctx, seen+1, next) // however it ends, the queues are looked at
	}
}
