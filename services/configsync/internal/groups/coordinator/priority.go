package coordinator

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// In a topic of the type PRIORITY, the id of a queue is the priority of its messages. A failed message stays in its
// queue, or moves to the queue with the same id in the retry topic. So a retry keeps its priority.

func hasPriorities(t *entry.TopicConfig) bool {
	return t != nil && rocketmq.TopicType(t.Attributes) == rocketmq.TypePriority
}

// queuesByPriority returns the queues with the most urgent first, or nil if this lease takes them in turn.
func (w *leaseCall) queuesByPriority() []*queue {
	sub := w.sub
	if w.lease.Ordered || !hasPriorities(sub.group.session.opts.Tables.Snapshot(entry.Topics).Topic(sub.topic())) {
		return nil
	}
	if rand.IntN(rocketmq.MaxPriorityFactor) >= rocketmq.PriorityFactor(sub.groupConfig.Attributes) {
		return nil
	}
	// Within a priority, the retry topics and the topic take turns at being first: neither may keep the other out.
	order := slices.Clone(sub.queues)
	if rand.IntN(2) == 0 {
		slices.Reverse(order)
	}
	slices.SortStableFunc(order, func(a, b *queue) int { return cmp.Compare(b.id, a.id) })
	return order
}

// prepareRetry is prepareRetryOrDLQ for the retry topic of a handle.
func (s *session) prepareRetry(ctx context.Context, r receipt.Receipt) (*configsyncv1.PrepareCopyResponse, error) {
	name, origin := receipt.Retry.Topic(r.Group, r.Topic), s.opts.Tables.Snapshot(entry.Topics).Topic(r.Topic)
	ld, leads := s.owner.(*leader)
	if !leads || !hasPriorities(origin) {
		return s.owner.prepareRetryOrDLQ(ctx, name)
	}
	if err := ld.ensureQueues(ctx, name, max(origin.ReadQueues, 1)); err != nil {
		return nil, err
	}
	resp, err := ld.prepareRetryOrDLQ(ctx, name)
	if err == nil {
		resp.KeepsQueue = true
	}
	return resp, err
}

// ensureQueues creates a topic with the given number of queues, or adds the missing queues.
func (ld *leader) ensureQueues(ctx context.Context, name string, queues int32) error {
	topics := ld.opts.Tables.Snapshot(entry.Topics)
	next, unchanged := entry.NewTopic(name), registry.Precondition{MustNotExist: true}
	next.ReadQueues, next.WriteQueues = queues, queues
	if have, exists := topics.Get(name); exists {
		next, unchanged = topics.Topic(name).Clone(), registry.Precondition{Etag: new(topics.Etag(have))}
		if min(next.ReadQueues, next.WriteQueues) >= queues {
			return nil
		}
		next.ReadQueues, next.WriteQueues = max(next.ReadQueues, queues), max(next.WriteQueues, queues)
	}
	return ld.whileLeading(func() error {
		_, err := ld.opts.Tables.PutTopic(ctx, next, unchanged)
		if errors.Is(err, registry.ErrExists) || errors.Is(err, registry.ErrPrecondition) { // another call was faster
			return nil
		}
		return err
	})
}
