package storageclient

import (
	"context"
	"math"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// HasWaitingRetries reports whether retries of a group's classic consumers wait for their delay.
func (q *Queues) HasWaitingRetries(ctx context.Context, group string) (bool, error) {
	byGroup, err := q.Retries(ctx, group)
	return byGroup[group].GetMessages() > 0, err
}

// Retries returns, by consumer group, the retries of classic consumers that wait for their delay. It asks for one
// group, or for all with "". A storage of release 3 does not count them, and has none.
func (q *Queues) Retries(ctx context.Context, group string) (map[string]*storagev1.GroupRetries, error) {
	resp, err := q.delivery.ListRetries(ctx, &storagev1.ListRetriesRequest{Group: group},
		grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err = grpcx.FromStatus(err); err != nil && errdefs.ClassOf(err) != errdefs.Unimplemented {
		return nil, err
	}
	byGroup := map[string]*storagev1.GroupRetries{}
	for _, r := range resp.GetGroups() {
		byGroup[r.GetGroup()] = r
	}
	return byGroup, nil
}
