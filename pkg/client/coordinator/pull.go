package coordinator

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// This file is for proxies whose clients are pullers: they divide queues among themselves, and commit offsets.

// pullRetryTime is how long a pull is repeated after failures. Its context may allow much more time for a slow read.
const pullRetryTime = 2500 * time.Millisecond

// PullerStream is a stream of RelayPullers whose first response has been read.
type PullerStream = configsyncv1.CoordinatorService_RelayPullersClient

var errStreamEnded = errdefs.New(errdefs.Unavailable, "STREAM_ENDED", "the coordinator ended the stream")

// Serving names a coordinator, and the log in which its offsets count.
type Serving = configsyncv1.Serving

// ErrOtherLog says that a storage has another log than the coordinator that a read has named.
var ErrOtherLog = errdefs.New(errdefs.Unavailable, "OTHER_LOG", "the storage has begun another epoch").
	WithRemedy("ask the next coordinator about the position")

// ServePullers calls serve with a stream to each coordinator in turn. serve returns the error of the stream.
// ServePullers returns when ctx ends, or after an error that is no outage.
func (c *Client) ServePullers(ctx context.Context, serve func(PullerStream, *Serving) error) error {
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
			err = serve(stream, first.GetServing())
		}
		if errors.Is(err, io.EOF) {
			return errStreamEnded
		}
		return err
	})
}

// LockQueues locks or unlocks queues for a puller, and returns the requested queues that it holds now.
func (c *Client) LockQueues(
	ctx context.Context, req *configsyncv1.LockQueuesRequest,
) ([]*configsyncv1.TopicQueue, error) {
	resp, err := call(ctx, c, service.LockQueues, req)
	return resp.GetHeld(), err
}

// Position says where a puller of a group begins in a queue or, with a claim, whether it may go on where it is.
func (c *Client) Position(
	ctx context.Context, group, topic string, queueID int32, claim *configsyncv1.PositionClaim,
) (*configsyncv1.QueryPositionResponse, error) {
	req := &positionRequest{Group: group, Queue: &configsyncv1.TopicQueue{Topic: topic, QueueId: queueID}, Claim: claim}
	query := func(req *positionRequest) (*positionResponse, error) { return call(ctx, c, service.QueryPosition, req) }
	if claim == nil {
		return query(req)
	}
	return c.claims.check(ctx, req, query)
}

// Commit commits the offsets of pullers, also at a slave that stands in.
func (c *Client) Commit(
	ctx context.Context, req *configsyncv1.CommitBatchRequest,
) (resp *configsyncv1.CommitBatchResponse, err error) {
	ctx, cancel := c.bounded(ctx, 0)
	defer cancel()
	deadline, _ := ctx.Deadline()
	err = c.leaders.do(ctx, deadline, func(n *node) (err error) {
		resp, err = n.offsets.CommitBatch(ctx, req)
		return err
	})
	return resp, err
}

// AtStorage calls read with the master of a coordinator's epoch or of a later one, or with the storage beside a
// coordinator that stands in. It calls read again after an outage until ctx ends.
func (c *Client) AtStorage(ctx context.Context, by *Serving, read func(storagev1.MessageServiceClient) error) error {
	return c.persist(ctx, sourceOf(by, by.StandIn), func(m *master) error { return read(m.Msg) })
}

// Pull reads at a position that a coordinator has checked, from a slave where the master asks for that. It fails with
// ErrOtherLog where the offset may mean other messages. inProcess returns nil unless the caller's process holds the
// storage at the address. An outage that lasts for 2.5 s is returned, as the position may need a new check by then.
func (c *Client) Pull(
	ctx context.Context, by *Serving, req *storagev1.GetRequest, inProcess func(addr string) InProcessRead,
	opts ...grpc.CallOption,
) (resp *storagev1.GetResponse, err error) {
	err = c.persistFor(ctx, pullRetryTime, sourceOf(by, by.StandIn), func(m *master) (err error) {
		resp, err = c.get(ctx, m, req, inProcess(m.Addr), opts...)
		return err
	})
	if err == nil && isOfOtherLog(resp, by) {
		c.master.Store(nil) // it may be the storage that is behind
		return nil, ErrOtherLog
	}
	// The master may have what a stand-in lacks.
	if err == nil && resp.GetGap() && req.GetGroup() != "" && by.StandIn == nil {
		if err := c.reportGap(ctx, req, resp); err != nil {
			return nil, err
		}
	}
	return resp, err
}

func isOfOtherLog(resp *storagev1.GetResponse, by *Serving) bool {
	return resp.GetEpochId() != 0 && by.GetEpochId() != 0 && resp.GetEpochId() != by.GetEpochId()
}

// reportGap has the offsets that a read has passed counted as removed. The puller's next commit would hide them.
func (c *Client) reportGap(ctx context.Context, req *storagev1.GetRequest, resp *storagev1.GetResponse) error {
	_, err := call(ctx, c, service.QueryPosition, &configsyncv1.QueryPositionRequest{
		Group: req.GetGroup(), Queue: &configsyncv1.TopicQueue{Topic: req.GetTopic(), QueueId: req.GetQueueId()},
		Gap: &configsyncv1.PassedGap{
			Begin: req.GetQueueOffset(), End: resp.GetNextQueueOffset(), MinQueueOffset: resp.GetMinQueueOffset(),
		},
	})
	return err
}
