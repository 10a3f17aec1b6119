package storageclient

import (
	"context"
	"math"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/datapath/inprocess"
)

// The calls in this file are Go calls if the storage runs in this process, and else gRPC calls.

// callTimeout bounds a Go call that has no deadline, as the dialer bounds a gRPC call.
const callTimeout = 10 * time.Second

func callInProcess[Q, R any](ctx context.Context, call func(context.Context, Q) (R, error), req Q) (R, error) {
	if _, ok := ctx.Deadline(); ok {
		return call(ctx, req)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return call(ctx, req)
}

func (q *Client) inProcessStorage() inprocess.QueueReader {
	if q.FindInProcess == nil {
		return nil
	}
	return q.FindInProcess()
}

func (q *Client) getMessages(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error) {
	if local := q.inProcessStorage(); local != nil {
		return callInProcess(ctx, local.Get, req)
	}
	return q.messageClient.Get(ctx, req, grpc.MaxCallRecvMsgSize(math.MaxInt32))
}

func (q *Client) listQueues(
	ctx context.Context, req *storagev1.ListQueuesRequest,
) (*storagev1.ListQueuesResponse, error) {
	if local := q.inProcessStorage(); local != nil {
		return callInProcess(ctx, local.ListQueues, req)
	}
	return q.messageClient.ListQueues(ctx, req)
}

// watchQueues passes on the answers of WatchQueues until that fails. No call of arrived outlives it.
func (q *Client) watchQueues(
	ctx context.Context, req *storagev1.WatchQueuesRequest, arrived func(*storagev1.WatchQueuesResponse),
) error {
	if local := q.inProcessStorage(); local != nil {
		turn := make(chan struct{}, 1) // Each answer holds it, and the end of the watch takes it for good.
		defer func() { turn <- struct{}{} }()
		return local.WatchQueues(ctx, req, func(resp *storagev1.WatchQueuesResponse) error {
			select {
			case turn <- struct{}{}:
				defer func() { <-turn }()
				arrived(resp)
				return nil
			default:
				return context.Canceled
			}
		})
	}
	stream, err := q.messageClient.WatchQueues(ctx, req)
	for err == nil {
		var resp *storagev1.WatchQueuesResponse
		if resp, err = stream.Recv(); err == nil {
			arrived(resp)
		}
	}
	return err
}
