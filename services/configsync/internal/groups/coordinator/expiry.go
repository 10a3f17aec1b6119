package coordinator

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// This file joins package expiry to the leader.

const (
	// orphanScanEvery says how often a round of the expiry also looks for offsets whose queue is gone.
	orphanScanEvery = 8
	// expiryTimeout bounds the wait until the storage reports an expiry.
	expiryTimeout = 10 * time.Second
	// removalTimeout bounds the removal of a deleted topic's lite topics. Later rounds do the rest.
	removalTimeout = 2 * time.Minute
	// exclusiveWeight is the weight of Coordinator.liteExpiryLock that excludes all other holders.
	exclusiveWeight = math.MaxInt64
)

// runLiteExpiry runs the rounds of the expiry while the node leads.
func (ld *leader) runLiteExpiry(ctx context.Context) {
	e, failing := ld.opts.LiteExpirer, false
	for round := 0; e != nil && backoff.Sleep(ctx, e.RoundInterval()); round++ {
		err := ld.expiryRoundLock.Do(ctx, func() error { return e.RunRound(ctx, ld, round%orphanScanEvery == 0) })
		if err != nil && !failing && ctx.Err() == nil {
			ld.opts.Log.Warn("lite topics have not expired, the next round tries again", slog.Any("error", err))
		}
		failing = err != nil
	}
}

// RemoveLiteTopicsOf removes the lite topics of a topic that was just deleted. The caller has called Role.EndWrite.
func (c *Coordinator) RemoveLiteTopicsOf(ctx context.Context, topic string) {
	ld, err := c.requireLeader()
	if err != nil || c.opts.LiteExpirer == nil {
		return
	}
	// The removal goes on when its caller has gone, as the topic may be created again before the next round.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removalTimeout)
	defer cancel()
	deleted := time.Now().UnixMilli()
	err = ld.expiryRoundLock.Do(ctx,
		func() error { return c.opts.LiteExpirer.ExpireAllOfParent(ctx, ld, topic, deleted) })
	if err != nil {
		c.opts.Log.Warn("the next round of the expiry removes the lite topics of a deleted topic",
			slog.String("topic", topic), slog.Any("error", err))
	}
}

// RemoveLeftoverLiteTopics removes the lite topics that a crash has left of a deleted topic. It comes before the topic
// is created again, as no round would remove them afterwards. The caller has not called Role.BeginWrite.
func (c *Coordinator) RemoveLeftoverLiteTopics(ctx context.Context, topic string) error {
	if c.opts.LiteExpirer == nil || !c.opts.LiteExpirer.Deletions.IsTopicDeleted(topic) {
		return nil
	}
	ld, err := c.requireLeader()
	if err != nil {
		return err
	}
	if err := ld.expiryRoundLock.Do(ctx, func() error { return c.opts.LiteExpirer.ExpireAllOfParent(ctx, ld, topic, 0) }); err != nil {
		return storageError(err)
	}
	return nil
}

// WithoutExpiredLiteOffsets returns the offsets that may be imported, see expiry.Expirer.WithoutExpiredOffsets.
func (c *Coordinator) WithoutExpiredLiteOffsets(ctx context.Context, imported *table.Table) (*table.Table, error) {
	if c.opts.LiteExpirer == nil {
		return imported, nil
	}
	t, err := c.opts.LiteExpirer.WithoutExpiredOffsets(ctx, imported)
	if err != nil {
		return nil, storageError(err)
	}
	return t, nil
}

// WithExpiriesPaused calls f while no expiry is applied, so that a later one removes the offsets that f has written. f
// must both ask the storage about a lite topic and write its offset. Calls run concurrently, but must not be nested.
// The caller has not called Role.BeginWrite.
func (c *Coordinator) WithExpiriesPaused(ctx context.Context, f func() error) error {
	return c.withExpiryLock(ctx, 1, f)
}

func (c *Coordinator) withExpiryLock(ctx context.Context, weight int64, f func() error) error {
	if err := c.liteExpiryLock.Acquire(ctx, weight); err != nil {
		return err
	}
	defer c.liteExpiryLock.Release(weight)
	return f()
}

// LiteParents implements expiry.Coordinator.
func (ld *leader) LiteParents() []string {
	ld.lite.mu.RLock()
	defer ld.lite.mu.RUnlock()
	return slices.Sorted(maps.Keys(ld.lite.parents))
}

// LiteEndAndGroups implements expiry.Coordinator.
func (ld *leader) LiteEndAndGroups(parent, name string) (end int64, subscribers []string) {
	return ld.lite.bounds(parent, name).Max, ld.liteSubscriberGroups(parent, name)
}

// AwaitExpiries implements expiry.Coordinator.
func (ld *leader) AwaitExpiries(ctx context.Context, count int64) error {
	if err := ld.awaitQueueEnds(ctx); err != nil {
		return err
	}
	return ld.liteExpiryCount.WaitUntil(ctx, count, time.Now().Add(expiryTimeout))
}

// deferredLiteBounds has the new bounds of lite topics, which wait until the expiries before them are applied. Until
// then, offsets of an earlier incarnation could hide their messages.
type deferredLiteBounds struct {
	wakeup syncx.Wakeup

	mu         sync.Mutex
	updates    []deferredBoundsUpdate // the oldest first
	isApplying bool                   // an update was taken, and is not passed on yet
}

// deferredBoundsUpdate has the bounds that lite topics had after a number of expiries.
type deferredBoundsUpdate struct {
	expiryCount int64
	bounds      storageclient.BoundsByTopic
}

// deferLiteUpdates takes the lite topics out of a storage's update if an expiry must be applied first.
func (ld *leader) deferLiteUpdates(ends storageclient.BoundsByTopic) {
	h, count := &ld.deferredLite, ends.Max(liteexpiry.Topic, 0)
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.isApplying && len(h.updates) == 0 &&
		(count == 0 || ld.opts.LiteExpirer == nil || count <= ld.appliedExpiryCount()) {
		ld.liteExpiryCount.Advance(count)
		return
	}
	if n := len(h.updates); n == 0 || h.updates[n-1].expiryCount != count {
		h.updates = append(h.updates, deferredBoundsUpdate{count, storageclient.BoundsByTopic{}})
	}
	for topic, queues := range ends {
		if _, _, isLite := lite.SplitQueueName(topic); isLite {
			h.updates[len(h.updates)-1].bounds[topic] = queues
			delete(ends, topic)
		}
	}
	h.wakeup.Send()
}

// deferLiteUpdates has nothing to do, as an acting master hands out no message of a lite topic.
func (*actingMaster) deferLiteUpdates(storageclient.BoundsByTopic) {}

// next takes the oldest update. The caller has passed all earlier updates on.
func (h *deferredLiteBounds) next() (update deferredBoundsUpdate, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isApplying = len(h.updates) > 0; h.isApplying {
		update, h.updates = h.updates[0], slices.Clone(h.updates[1:])
	}
	return update, h.isApplying
}

// runExpiryApplier applies the expiries that the watch reports, and passes on what has waited for them.
func (ld *leader) runExpiryApplier(ctx context.Context) {
	for {
		select {
		case <-ld.deferredLite.wakeup:
		case <-ctx.Done():
			return
		}
		for update, ok := ld.deferredLite.next(); ok; update, ok = ld.deferredLite.next() {
			if !ld.applyExpiries(ctx, update.expiryCount) {
				return
			}
			ld.updateLiteBounds(update.bounds)
			ld.liteExpiryCount.Advance(update.expiryCount)
		}
	}
}

// applyExpiries tries until count expiries are applied. It reports false if ctx ends before.
func (ld *leader) applyExpiries(ctx context.Context, count int64) bool {
	applyExpiry := func(queues []string, remove func() error) error {
		return ld.saver.commitLock.Do(ctx, func() error {
			ld.forgetLiteTopics(queues...)
			return ld.whileLeading(remove)
		})
	}
	for pause, logged := newBackoff(), false; ; logged = true {
		err := ld.coordinator.withExpiryLock(ctx, exclusiveWeight, func() error {
			return ld.opts.LiteExpirer.ApplyUpTo(ctx, count, applyExpiry)
		})
		if err == nil || !pause.Wait(ctx) {
			return err == nil
		}
		if !logged {
			ld.opts.Log.Warn("new lite messages wait until the offsets of expired lite topics are removed",
				slog.Any("error", err))
		}
	}
}

func isOfLiteTopic(x snapshot.Subscription) bool {
	_, name, _ := lite.SplitQueueName(x.Topic)
	return name != ""
}

// dropExpiredLite takes out what a snapshot has of lite topics that have expired since a leader took it, at a time in
// ms since 1970. An expiry that the table has not applied yet is left to runExpiryApplier.
func (s *session) dropExpiredLite(ctx context.Context, st *snapshot.State, taken int64) error {
	if s.opts.LiteExpirer == nil || !slices.ContainsFunc(st.Subscriptions, isOfLiteTopic) {
		return nil
	}
	if s.appliedExpiryCount() == 0 { // runExpiryApplier cannot name the lite topics of records that retention has removed
		records, err := s.opts.Storage.ListBounds(ctx, liteexpiry.Topic, 0)
		if err != nil || records[liteexpiry.Topic][0].Min == 0 {
			return err
		}
	}
	lives, err := s.opts.LiteExpirer.Storage.AllLiteQueues(ctx)
	st.Subscriptions = slices.DeleteFunc(st.Subscriptions, func(x snapshot.Subscription) bool {
		life := lives[x.Topic]
		beyond := func(q snapshot.Queue) bool { return q.NextNew() > life.GetMaxQueueOffset() }
		return isOfLiteTopic(x) &&
			(life == nil || life.GetCreatedTimestamp() > taken || slices.ContainsFunc(x.Queues, beyond))
	})
	return err
}

func (s *session) appliedExpiryCount() int64 {
	return s.opts.Tables.Snapshot(entry.ConsumerOffsets).AppliedLiteExpiries()
}

// withoutLite returns a copy of ends that keeps no memory for lite topics.
func withoutLite(ends storageclient.BoundsByTopic) storageclient.BoundsByTopic {
	others := storageclient.BoundsByTopic{}
	for topic, queues := range ends {
		if _, _, isLite := lite.SplitQueueName(topic); !isLite {
			others[topic] = queues
		}
	}
	return others
}
