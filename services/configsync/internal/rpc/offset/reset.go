package offset

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Errors of resets.
var (
	errNoStorage = errdefs.New(errdefs.FailedPrecondition, "NO_STORAGE", "only a storage can find this position").WithField("to").
			WithRemedy("set storage.address, or reset to an offset")
	errNothingToReset = errdefs.New(errdefs.NotFound, "NO_OFFSETS", "the group has no offset in the topic, and the storage no queue of it").
				WithField("topic").WithRemedy("check the topic's name")
	errNoSuchQueue = errdefs.New(errdefs.NotFound, "NO_SUCH_QUEUE", "the topic has no such queue").
			WithField("queue_id").WithRemedy("check the topic's name and the queue's number, which counts from 0")
)

// Reset implements OffsetService.
func (s *Service) Reset(ctx context.Context, req *configsyncv1.ResetRequest) (*configsyncv1.ResetResponse, error) {
	if err := checkNames(req.GetGroup(), req.GetTopic(), req.QueueId); err != nil {
		return nil, err
	}
	if _, _, err := s.role.LeadingEpoch(); err != nil {
		return nil, err
	}
	parent := s.liteSettingsOf(req.GetGroup()).Parent
	if parent != "" && !req.GetDryRun() {
		defer s.liteLagCache.resetCount.Add(1)
	}
	write := (*Service).resetTopic
	if parent == req.GetTopic() {
		write = (*Service).resetLite
	}
	isLite := parent == req.GetTopic() || table.IsLiteTopicQueue(req.GetTopic())
	saved, err := withExpiryPaused(ctx, s, isLite && !req.GetDryRun(), write, req)
	if err != nil {
		return nil, err
	}
	resp := &configsyncv1.ResetResponse{Offsets: saved.moves}
	if len(saved.savedResets) > 0 && s.queues != nil { // all were saved in one change
		resp.UnconfirmedPeers, err = s.Coordinator.ApplyAndReplicateReset(ctx, saved.savedResets[0], saved.resetEpoch)
		if err != nil {
			return nil, err
		}
	}
	return resp, nil
}

// resetResult is what a reset has done.
type resetResult struct {
	moves       []*configsyncv1.ResetOffset
	savedResets []table.Reset // none after a dry run
	resetEpoch  uint32
}

// resetTopic resets a group in the queues of a topic, or in one lite topic.
func (s *Service) resetTopic(ctx context.Context, req *configsyncv1.ResetRequest) (*resetResult, error) {
	if err := s.checkLiteReset(req); err != nil {
		return nil, err
	}
	ends := storageclient.NewBoundsCache(s.queues)
	bounds, err := ends.ForTopic(ctx, req.GetTopic())
	if err != nil {
		return nil, err
	}
	out, isTimeRemoved := &resetResult{}, s.timeRemovalCheck(ctx, req)
	var rs []table.Reset
	for _, q := range s.queuesToReset(req, bounds) {
		to, err := s.resetTarget(ctx, req, q, bounds)
		if err != nil {
			return nil, err
		}
		if req.QueueId != nil && !s.mayHaveQueue(req, bounds) {
			return nil, errNoSuchQueue.WithMsg("the topic %q has no queue %d", req.GetTopic(), q).With("queue_id", q)
		}
		old := int64(entry.NoOffset)
		if have, ok := s.offsets.Offset(req.GetTopic(), req.GetGroup(), q); ok {
			old = have.Offset
		}
		out.moves = append(out.moves, &configsyncv1.ResetOffset{
			QueueId: q, OldOffset: old, NewOffset: to,
			StartRemoved: to < bounds[q].Min || to > 0 && to == bounds[q].Min && isTimeRemoved(),
		})
		rs = append(rs, table.Reset{Topic: req.GetTopic(), Group: req.GetGroup(), QueueID: q, Offset: to})
	}
	switch {
	case len(rs) == 0:
		return nil, nothingToResetError(req)
	case req.GetDryRun():
		return out, nil
	}
	if err := s.deletions.ClearGroupMarker(ctx, req.GetGroup()); err != nil {
		return nil, err
	}
	out.savedResets = rs
	out.resetEpoch, err = s.saveResets(ctx, rs)
	return out, err
}

func (s *Service) saveResets(ctx context.Context, rs []table.Reset) (uint32, error) {
	if err := s.role.BeginWrite(); err != nil {
		return 0, err
	}
	defer s.role.EndWrite()
	return s.offsets.ResetOffsets(ctx, rs)
}

// timeRemovalCheck returns a function that reports whether retention may have removed messages from the time of a
// reset on. It has not while the log begins before that time. The function asks the storage at most once.
func (s *Service) timeRemovalCheck(ctx context.Context, req *configsyncv1.ResetRequest) func() bool {
	return sync.OnceValue(func() bool {
		if req.GetTime() == nil || req.GetTime().AsTime().After(time.Now()) {
			return false
		}
		log, err := s.queues.LogState(ctx)
		return err != nil || log.OldestStoredAt == nil || !log.OldestStoredAt.AsTime().Before(req.GetTime().AsTime())
	})
}

// mayHaveQueue reports whether the settings of the topic, the storage or the group's offsets know the queue that a
// request names. Without a storage, only a topic with settings can be said to lack a queue.
func (s *Service) mayHaveQueue(req *configsyncv1.ResetRequest, bounds map[int32]storageclient.Bounds) bool {
	_, isStored := bounds[req.GetQueueId()]
	if _, hasOffset := s.offsets.Offset(req.GetTopic(), req.GetGroup(), req.GetQueueId()); isStored || hasOffset {
		return true
	}
	if t := s.tables.Snapshot(entry.Topics).Topic(req.GetTopic()); t != nil {
		return req.GetQueueId() < max(t.ReadQueues, t.WriteQueues)
	}
	return bounds == nil
}

// queuesToReset are the queues that a request means.
func (s *Service) queuesToReset(req *configsyncv1.ResetRequest, bounds map[int32]storageclient.Bounds) []int32 {
	if req.QueueId != nil {
		return []int32{req.GetQueueId()}
	}
	queues := map[int32]bool{}
	for q := range bounds {
		queues[q] = true
	}
	// Empty queues count too, or the group could later start behind their first messages. They have no offset but 0.
	if t := s.tables.Snapshot(entry.Topics).Topic(req.GetTopic()); t != nil && req.GetOffset() == 0 {
		for q := range max(t.ReadQueues, t.WriteQueues) {
			queues[q] = true
		}
	}
	for _, q := range s.offsets.Offsets(req.GetTopic(), req.GetGroup()) {
		queues[q.Queue] = true
	}
	return slices.Sorted(maps.Keys(queues))
}

// resetTarget is the offset that a queue is to get.
func (s *Service) resetTarget(
	ctx context.Context, req *configsyncv1.ResetRequest, queue int32, bounds map[int32]storageclient.Bounds,
) (int64, error) {
	b := bounds[queue]
	switch to := req.GetTo().(type) {
	case *configsyncv1.ResetRequest_Offset:
		return to.Offset, checkInBounds(to.Offset, queue, b, bounds != nil)
	case *configsyncv1.ResetRequest_Time:
		if err := to.Time.CheckValid(); err != nil {
			return 0, errdefs.Invalid("time", "%v", err)
		}
		if bounds == nil {
			return 0, errNoStorage
		}
		if b == (storageclient.Bounds{}) {
			return 0, nil // no such queue: it will begin at 0
		}
		return s.queues.OffsetAtTime(ctx, req.GetTopic(), queue, max(to.Time.AsTime().UnixMilli(), 0))
	case *configsyncv1.ResetRequest_Earliest:
		if bounds == nil {
			return 0, errNoStorage
		}
		if b.MinUnknown {
			return 0, storageclient.ErrArchiveUnavailable.With("queue_id", queue)
		}
		return b.Min, requireTrue("earliest", to.Earliest)
	case *configsyncv1.ResetRequest_Latest:
		if bounds == nil {
			return 0, errNoStorage
		}
		return b.Max, requireTrue("latest", to.Latest)
	}
	return 0, errdefs.Invalid("to", "is missing").WithRemedy("name an offset, a time, earliest or latest")
}

func checkInBounds(offset int64, queue int32, b storageclient.Bounds, known bool) error {
	switch {
	case offset < 0:
		return errdefs.Invalid("offset", "%d is negative", offset)
	case known && offset > b.Max:
		return storageclient.ErrBeyondEnd.With("queue_id", queue).With("offset", offset).With("end", b.Max).
			WithRemedy("name an offset up to %d", b.Max)
	}
	return nil
}

func requireTrue(field string, value bool) error {
	if !value {
		return errdefs.Invalid(field, "false has no meaning here").WithRemedy("set it to true, or name something else")
	}
	return nil
}

func sortByDelayLevel(ds []*configsyncv1.DelayOffset) {
	slices.SortFunc(ds, func(a, b *configsyncv1.DelayOffset) int { return cmp.Compare(a.GetLevel(), b.GetLevel()) })
}

// RemoveOffsets implements OffsetService.
func (s *Service) RemoveOffsets(
	ctx context.Context, req *configsyncv1.RemoveOffsetsRequest,
) (*configsyncv1.RemoveOffsetsResponse, error) {
	if err := entry.ValidateGroupName(req.GetGroup()); err != nil {
		return nil, err
	}
	if _, _, err := s.role.LeadingEpoch(); err != nil {
		return nil, err
	}
	remove := func() error { return s.removeOffsets(ctx, req.GetGroup()) }
	if err := s.Confirmer.SaveAndAwait(ctx, replica.OffsetRemoval, remove); err != nil {
		return nil, err
	}
	return &configsyncv1.RemoveOffsetsResponse{}, nil
}

func (s *Service) removeOffsets(ctx context.Context, group string) error {
	if s.queues != nil { // The coordinator would commit where the group stands.
		if err := s.Coordinator.DropIdleSubscriptions(ctx, group); err != nil {
			return err
		}
	}
	if err := s.deletions.DeleteRetryTopics(ctx, group); err != nil {
		return err
	}
	rs, err := s.deletions.OffsetRemovals(ctx, group)
	if err == nil && len(rs) > 0 {
		_, err = s.saveResets(ctx, rs)
	}
	if err == nil && s.queues != nil {
		s.Coordinator.OnOffsetsRemoved(rs)
	}
	return err
}
