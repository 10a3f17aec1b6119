package rpc

import (
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// Starts returns where the queues start if the log begins at first.
type Starts func(first int64) ([]queue.Start, error)

// QueueStarts implements ReplicationService.
func (s *Replication) QueueStarts(
	req *storagev1.QueueStartsRequest, stream grpc.ServerStreamingServer[storagev1.QueueStartsResponse],
) error {
	if s.Starts == nil {
		return s.UnimplementedReplicationServiceServer.QueueStarts(req, stream)
	}
	if req.GetFirstOffset() < 0 {
		return errdefs.Invalid("first_offset", "%d is negative", req.GetFirstOffset())
	}
	all, err := s.Starts(req.GetFirstOffset())
	if err != nil {
		return err
	}
	for page := range slices.Chunk(all, defaultPage) {
		resp := &storagev1.QueueStartsResponse{}
		for _, q := range page {
			resp.Queues = append(resp.Queues,
				&storagev1.QueueStart{Topic: []byte(q.Topic), QueueId: q.ID, QueueOffset: q.Offset})
		}
		if err := stream.Send(resp); err != nil {
			return err
		}
	}
	return nil
}

// QueueStarts returns where the queues of addr start, whose log begins at first.
func (p *Peers) QueueStarts(ctx context.Context, addr string, first int64) (all []queue.Start, err error) {
	c, err := p.client(addr)
	if err != nil {
		return nil, err
	}
	stream, err := c.QueueStarts(ctx, &storagev1.QueueStartsRequest{FirstOffset: first})
	if err != nil {
		return nil, err
	}
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		for _, q := range resp.GetQueues() {
			all = append(all, queue.Start{Topic: string(q.GetTopic()), ID: q.GetQueueId(), Offset: q.GetQueueOffset()})
		}
	}
}
