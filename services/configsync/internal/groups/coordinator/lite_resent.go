package coordinator

import (
	"context"
	"log/slog"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/resend"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// The resent dead letters of a lite group lie in the retry topic of its parent topic, see resend.LiteRetryIndex. The
// group's subscription to the parent topic holds them, so they are settled and saved like any retries. A member that
// gets a lite topic gets its resent messages in order, one at a time.

// runResentIndexer reads the newly resent dead letters of all lite groups once a second, until ctx ends.
func (ld *leader) runResentIndexer(ctx context.Context) {
	var warned time.Time
	for backoff.Sleep(ctx, saveInterval) {
		for _, g := range ld.allGroups() {
			if err := ld.indexResentOf(ctx, g); err != nil && ctx.Err() == nil && time.Since(warned) > time.Minute {
				warned = time.Now()
				ld.opts.Log.Warn("the resent dead letters of a lite group cannot be read yet",
					slog.String("group", g.name), slog.Any("error", err))
			}
		}
	}
}

// indexResentOf indexes a group's resent messages. It leaves a large backlog to later rounds, for other groups' sake.
func (ld *leader) indexResentOf(ctx context.Context, g *group) error {
	var index *resend.LiteRetryIndex
	var next *storagev1.GetRequest
	g.withLockIfLive(func(g *group) {
		if g.lite != nil && g.lite.subscribeIfAnyResent() {
			index, next = g.lite.resentIndex, g.lite.resentIndex.NextReadRequest()
		}
	})
	if index == nil {
		return nil
	}
	defer g.withLockIfLive((*group).offerResent)
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	for began := time.Now(); next != nil && time.Since(began) < saveInterval; {
		resp, err := ld.opts.Storage.Get(ctx, next)
		if err != nil || resp.GetNextQueueOffset() <= next.GetQueueOffset() {
			return err
		}
		g.mu.Lock()
		index.Add(resp)
		next = index.NextReadRequest()
		g.mu.Unlock()
	}
	return nil
}

// subscribeIfAnyResent subscribes to and indexes the group's unfinished resent messages. It reports whether it has.
func (lg *liteGroup) subscribeIfAnyResent() bool {
	g, topic := lg.group, receipt.Retry.Topic(lg.group.name, lg.parent)
	g.session.mu.RLock()
	end := g.session.queueBounds.Max(topic, 0)
	g.session.mu.RUnlock()
	// A resend gives the group an offset before it stores the first copy.
	at, found := g.session.opts.Tables.Snapshot(entry.ConsumerOffsets).Offset(topic, g.name, 0)
	if !found || at.Offset == entry.NoOffset || at.Offset >= end {
		lg.resentIndex = nil
		return false
	}
	if g.subs[lg.parent] == nil {
		if _, err := g.addSubWithinQuota(snapshot.Subscription{Topic: lg.parent}); err != nil {
			return false // At a limit, the copies wait.
		}
	}
	sub := g.subs[lg.parent]
	sub.usedAt = max(sub.usedAt, lg.usedAt)
	q := sub.ensureQueue(receipt.Retry, 0)
	if sub.applyTables(); !lg.resentIndex.IsValidFor(&q.Queue) {
		lg.resentIndex = resend.NewLiteRetryIndex(g.name, lg.parent, &q.Queue)
	}
	return true
}

// resentQueue returns the queue of the resent messages. It is nil unless the queue can be read and has a valid index.
func (lg *liteGroup) resentQueue() *queue {
	if lg == nil || lg.resentIndex == nil || lg.group.subs[lg.parent] == nil {
		return nil
	}
	sub := lg.group.subs[lg.parent]
	q := sub.ensureQueue(receipt.Retry, 0)
	if sub.applyTables(); !q.isReadable || !lg.resentIndex.IsValidFor(&q.Queue) {
		return nil
	}
	return q
}

// offerResent serves the resent messages that are new, are due again, or have got a subscriber.
func (g *group) offerResent() {
	if lg := g.lite; lg.resentQueue() != nil {
		lg.resentIndex.OfferDue(g.session.now(), lg.membership.OfferTopic)
		lg.serveWaiters(g.session.now())
	}
}

// offerNextResent offers the lite topic of a resent message that was settled, as the next one may be due.
func (lg *liteGroup) offerNextResent(offset int64) {
	if lg.resentIndex != nil && lg.resentIndex.LiteTopicAt(offset) != "" {
		lg.membership.OfferTopic(lg.resentIndex.LiteTopicAt(offset))
	}
}

// takeResent leases the first resent message of the member's first ready lite topic if it is due. It returns how many
// more messages fit into the response.
func (lg *liteGroup) takeResent(now int64, w *leaseCall, name string, room int) int {
	q := lg.resentQueue()
	if q == nil {
		return room
	}
	offset, found := lg.resentIndex.FirstUnfinished(name)
	isDue, goesAlone := q.IsOffsetDue(now, offset)
	if !found || !isDue {
		return room
	}
	if goesAlone && len(w.leasedRuns) > 0 {
		return 0 // The next answer begins with this lite topic.
	}
	l := *w.lease
	l.DeliveryID, l.Ordered = lg.group.session.receipts.nextDeliveryID(), false
	taken := w.addLeasedRuns(q, q.TakeOffset(now, &l, offset))
	if taken > 0 && (goesAlone || taken == room) {
		// The lite topic may have more to give, but a backlog of copies must not keep the other lite topics waiting.
		lg.membership.DropFirstReady(w.lite.member)
		lg.membership.RequeueTopic(w.lite.member, name)
		return 0
	}
	return room - taken
}

// repeatResentReceive gives a call the resent messages that an earlier request with its attempt id still holds.
func (lg *liteGroup) repeatResentReceive(now int64, w *leaseCall) {
	if q := lg.resentQueue(); q != nil {
		w.addLeasedRuns(q, slices.DeleteFunc(q.RepeatReceive(now, w.lease), func(r inflight.LeasedRange) bool {
			return !lg.membership.DeliversTo(w.lite.member, lg.resentIndex.LiteTopicAt(r.Offset))
		}))
	}
}

// releaseResent ends the lease of a resent message whose response was not sent.
func (lg *liteGroup) releaseResent(r *configsyncv1.LeasedRun) {
	if q := lg.resentQueue(); q != nil {
		q.ReturnUnsent(r.GetQueueOffset(), r.GetDelivery(), false)
	}
}

// needsOnlyRetries reports whether a new subscription is there only for resent dead letters. The group may have lost
// its binding since a snapshot has saved such a subscription.
func (g *group) needsOnlyRetries(x snapshot.Subscription) bool {
	hadOnlyRetries := len(x.Queues) > 0 && x.Queues[0].Source != receipt.Original
	return (hadOnlyRetries || g.session.liteParentOf(g.name) == x.Topic) &&
		!g.session.opts.Tables.Snapshot(entry.ConsumerOffsets).Offsets(x.Topic, g.name).HasAnyOffset()
}

// addOriginalQueues adds the queues of the topic itself to a subscription that had only retries.
func (sub *subscription) addOriginalQueues() {
	s := sub.group.session
	s.mu.RLock()
	defer s.mu.RUnlock()
	sub.onlyRetries = false
	sub.setBounds(sub.topic(), s.queueBounds[sub.topic()])
}
