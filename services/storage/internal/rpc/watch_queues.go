package rpc

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// WatchQueues implements MessageService.
func (s *MessageServer) WatchQueues(
	req *storagev1.WatchQueuesRequest, stream grpc.ServerStreamingServer[storagev1.WatchQueuesResponse],
) error {
	return s.watch(stream.Context(), authz.From(stream.Context()), req, stream.Send)
}

func (s *MessageServer) watch(
	ctx context.Context, who *authz.Caller, req *storagev1.WatchQueuesRequest,
	answer func(*storagev1.WatchQueuesResponse) error,
) error {
	pages := queuePages{who: who}
	send := func(all []store.QueueInfo, expiries int64) error {
		err := pages.send(all, func(changes []store.QueueInfo, more bool) error {
			return answer(&storagev1.WatchQueuesResponse{
				Queues: queuesOf(changes), More: more, Epoch: s.Epoch(), LiteExpiries: expiries,
			})
		})
		if pause := req.GetPause().AsDuration(); err == nil && pause > 0 {
			backoff.Sleep(ctx, pause)
		}
		return err
	}
	if req.GetWithLite() {
		return s.store.WatchWithLite(ctx, send)
	}
	return s.store.WatchQueues(ctx, nil, func(all []store.QueueInfo) error { return send(all, 0) })
}

// FollowQueues implements MessageService.
func (s *MessageServer) FollowQueues(stream storagev1.MessageService_FollowQueuesServer) error {
	ctx := stream.Context()
	pusher, first := &recordPusher{server: s, who: authz.From(ctx)}, true
	receive := func() (*storagev1.FollowQueuesRequest, error) {
		for {
			req, err := stream.Recv()
			if err == nil {
				err = pusher.take(ctx, req)
			}
			if err != nil || req.GetTopic() != "" {
				return req, err
			}
		}
	}
	return s.follow(ctx, pusher.who, receive, func(changes []store.QueueInfo, more bool) error {
		// Version 0.9.0 reads TakesWishes.
		answer := &storagev1.FollowQueuesResponse{Queues: queuesOf(changes), More: more, TakesWishes: first}
		first = false
		pusher.addRecords(ctx, changes, answer)
		return stream.Send(answer)
	})
}

// follow carries out a call of FollowQueues. receive must fail soon after follow has returned.
func (s *MessageServer) follow(
	ctx context.Context, who *authz.Caller, receive func() (*storagev1.FollowQueuesRequest, error), send sendPage,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	mutings, pages := make(chan store.Muting), queuePages{who: who}
	go func() {
		req, err := receive()
		for ; err == nil; req, err = receive() {
			select {
			case mutings <- store.Muting{Topic: req.GetTopic(), QueueID: req.GetQueueId(), Muted: req.GetMuted()}:
			case <-ctx.Done():
				return
			}
		}
		if !errors.Is(err, io.EOF) {
			cancel(err)
		}
	}()
	return s.store.WatchQueues(ctx, mutings, func(all []store.QueueInfo) error { return pages.send(all, send) })
}

// sendPage sends a part of a list of queues. more says that the next part continues the list.
type sendPage func(changes []store.QueueInfo, more bool) error

func queuesOf(changes []store.QueueInfo) []*storagev1.Queue {
	queues := make([]*storagev1.Queue, len(changes))
	for i := range changes {
		queues[i] = queueOf(changes[i])
	}
	return queues
}

// queuePages divides the changed queues that a caller may see into answers.
type queuePages struct {
	who   *authz.Caller
	begun bool // the first list is sent, which may be empty
}

func (p *queuePages) send(all []store.QueueInfo, send sendPage) error {
	changed := visibleQueues(p.who, all)
	if len(changed) == 0 && len(all) > 0 && p.begun {
		return nil
	}
	p.begun = true
	for {
		page := changed[:min(len(changed), maxPage)]
		changed = changed[len(page):]
		if err := send(page, len(changed) > 0); err != nil || len(changed) == 0 {
			return err
		}
	}
}
