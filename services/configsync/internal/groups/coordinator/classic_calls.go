package coordinator

import (
	"cmp"
	"context"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/classic"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// RelayPullers implements CoordinatorService.
func (c *Coordinator) RelayPullers(stream configsyncv1.CoordinatorService_RelayPullersServer) error {
	s, err := c.servingSession(stream.Context())
	if err != nil {
		if isBackgroundCall(stream.Context()) { // No consumer is affected, and the proxy looks for the coordinator again.
			return nil
		}
		return err
	}
	return s.classic.ServeProxyStream(stream, &classic.CoordinatorSession{
		Identity: s.identity, Now: s.now, OnReadProgress: s.applyReadProgress, Done: s.done,
		ErrWhenDone: errStartingOrStopping,
	})
}

// LockQueues implements CoordinatorService.
func (c *Coordinator) LockQueues(
	ctx context.Context, req *configsyncv1.LockQueuesRequest,
) (*configsyncv1.LockQueuesResponse, error) {
	s, err := c.servingSession(ctx)
	err = cmp.Or(err, entry.ValidateGroupName(req.GetGroup()), classic.CheckClientID(req.GetClientId(), true),
		limits.CheckRange("queues", len(req.GetQueues()), 0, 1<<16))
	for _, q := range req.GetQueues() {
		err = cmp.Or(err, classic.CheckQueue(q))
	}
	if err != nil {
		return nil, err
	}
	req.Address = limits.ShortenText(req.GetAddress())
	if !s.owner.isSoleCoordinator() && !req.GetUnlock() {
		return nil, classic.ErrLocksUnknown.WithMsg("the broker group has no master, and ordered queues wait for one")
	}
	held, err := s.classic.LockQueues(req, s.now())
	s.classic.UpdateStallTimers(req.GetGroup(), held, s.opts.Tables.Snapshot(entry.ConsumerOffsets), s.now())
	return &configsyncv1.LockQueuesResponse{Held: held}, cmp.Or(err, s.saver.checkNotFinal())
}
