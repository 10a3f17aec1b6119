package coordinator

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// ListDeadLetterQueues implements CoordinatorService.
func (c *Coordinator) ListDeadLetterQueues(
	ctx context.Context, req *configsyncv1.ListDeadLetterQueuesRequest,
) (*configsyncv1.ListDeadLetterQueuesResponse, error) {
	who := authz.From(ctx)
	who.Checks()
	if req.GetGroup() != "" {
		if err := who.Check(authz.See, rights.Group(req.GetGroup())); err != nil {
			return nil, err
		}
	}
	s, err := c.servingSession(ctx)
	if req.GetGroup() != "" {
		err = cmp.Or(err, entry.ValidateGroupName(req.GetGroup()))
	}
	if err != nil {
		return nil, err
	}
	queues, err := s.deadLetterQueues(ctx, req.GetGroup(), storageclient.NewBoundsCache(s.opts.Storage))
	queues = slices.DeleteFunc(queues, func(q *configsyncv1.DeadLetterQueue) bool {
		return !who.May(authz.See, rights.Group(q.GetGroup()))
	})
	return &configsyncv1.ListDeadLetterQueuesResponse{Queues: queues, Epoch: s.epoch}, err
}

// DeadLetterQueues is ListDeadLetterQueues for all groups, for a caller that has the ends of the queues.
func (c *Coordinator) DeadLetterQueues(
	ctx context.Context, ends *storageclient.BoundsCache,
) ([]*configsyncv1.DeadLetterQueue, error) {
	ld, err := c.requireLeader()
	if err != nil {
		return nil, err
	}
	return ld.deadLetterQueues(ctx, "", ends)
}

func (s *session) deadLetterQueues(
	ctx context.Context, only string, ends *storageclient.BoundsCache,
) (all []*configsyncv1.DeadLetterQueue, _ error) {
	for _, group := range s.groupsWithDeadLetters(only) {
		topic, _ := deadLetterTopic(group)
		bounds, err := ends.ForTopic(ctx, topic)
		if err != nil {
			return nil, storageError(err)
		}
		for _, id := range slices.Sorted(maps.Keys(bounds)) {
			b := bounds[id]
			// The log of resends is local, so archived dead letters would seem to wait again.
			oldest := min(max(b.Min, s.queueEndAtDeletion(topic, id)), b.Max)
			begin := min(max(b.LocalMin(), oldest), b.Max)
			all = append(all, &configsyncv1.DeadLetterQueue{
				Group: group, QueueId: id, Begin: begin, End: b.Max, Archived: begin - oldest,
			})
		}
	}
	if len(all) == 0 {
		return nil, nil
	}
	return all, s.resendJournal.FillResendStatus(ctx, only, all)
}

func (s *session) groupsWithDeadLetters(only string) (groups []string) {
	if only != "" {
		return []string{only}
	}
	for e := range s.opts.Tables.Snapshot(entry.Topics).Ascend(rocketmq.DeadLetterPrefix) {
		group, ok := strings.CutPrefix(e.Key, rocketmq.DeadLetterPrefix)
		if !ok {
			break
		}
		if t, _ := e.Value.(*entry.TopicConfig); t != nil {
			groups = append(groups, group)
		}
	}
	return groups
}

// queueEndAtDeletion returns the end that a queue had when its topic was last deleted.
func (s *session) queueEndAtDeletion(topic string, id int32) int64 {
	for _, q := range s.opts.Deletions.EndsAtDeletion(topic) {
		if q.Queue == id {
			return q.Offset
		}
	}
	return 0
}
