package rpc

import (
	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// WatchQueues implements MessageService.
func (s *Message) WatchQueues(
	req *storagev1.WatchQueuesRequest, stream grpc.ServerStreamingServer[storagev1.WatchQueuesResponse],
) error {
	who, first := authz.From(stream.Context()), true
	send := func(all []store.QueueInfo, expiries int64) error {
		changed := visibleQueues(who, all)
		if len(changed) == 0 && len(all) > 0 && !first {
			return nil
		}
		first = false
		for {
			resp := &storagev1.WatchQueuesResponse{More: len(changed) > maxPage, Epoch: s.Epoch()}
			resp.LiteExpiries = expiries
			for _, q := range changed[:min(len(changed), maxPage)] {
				resp.Queues = append(resp.Queues, queueOf(q))
			}
			if err := stream.Send(resp); err != nil || !resp.GetMore() {
				return err
			}
			changed = changed[maxPage:]
		}
	}
	if req.GetWithLite() {
		return s.store.WatchWithLite(stream.Context(), send)
	}
	return s.store.WatchQueues(stream.Context(), func(all []store.QueueInfo) error { return send(all, 0) })
}
