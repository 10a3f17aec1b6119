package coordinator

import (
	"context"
	"errors"
	"io"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// This file is for proxies whose clients are pullers: they divide queues among themselves, and commit offsets.

// PullerStream is a stream of RelayPullers whose first response has been read.
type PullerStream = configsyncv1.CoordinatorService_RelayPullersClient

var errStreamEnded = errdefs.New(errdefs.Unavailable, "STREAM_ENDED", "the coordinator ended the stream")

// RelayPullers calls serve with a stream to each coordinator in turn, and with its epoch. serve returns the error of
// the stream. RelayPullers returns when ctx ends, or after an error that is no outage.
func (c *Client) RelayPullers(ctx context.Context, serve func(stream PullerStream, epoch int64) error) error {
	const forever = 100 * 365 * 24 * time.Hour
	return c.leaders.do(ctx, time.Now().Add(forever), func(n *node) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := n.service.RelayPullers(ctx)
		if err != nil {
			return err
		}
		first, err := stream.Recv()
		if err == nil {
			err = serve(stream, first.GetEpoch())
		}
		if errors.Is(err, io.EOF) {
			return errStreamEnded
		}
		return err
	})
}

// LockQueues locks or unlocks queues for a puller, and returns those of them that it holds now.
func (c *Client) LockQueues(
	ctx context.Context, req *configsyncv1.LockQueuesRequest,
) ([]*configsyncv1.TopicQueue, error) {
	resp, err := call(ctx, c, service.LockQueues, req)
	return resp.GetHeld(), err
}

// Position says where a puller of a group begins in a queue. Only the node that leads answers, as the offsets of the
// others may be old.
func (c *Client) Position(
	ctx context.Context, group, topic string, queueID int32,
) (*configsyncv1.QueryPositionResponse, error) {
	return call(ctx, c, service.QueryPosition, &configsyncv1.QueryPositionRequest{
		Group: group, Queue: &configsyncv1.TopicQueue{Topic: topic, QueueId: queueID},
	})
}

// AtStorage calls read with the master of an epoch or of a later one, and again after an outage until ctx ends.
func (c *Client) AtStorage(ctx context.Context, epoch int64, read func(storagev1.MessageServiceClient) error) error {
	return c.persist(ctx, epoch, func(m *master) error { return read(m.Msg) })
}
