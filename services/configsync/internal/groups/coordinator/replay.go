package coordinator

import (
	"context"
	"maps"
	"math"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
)

// A crash loses the settlements, such as acknowledgements, since the last snapshot. Ordered queues cannot do without
// them, so callers (proxies and Go clients) keep their latest ones and make them again at the next coordinator. Until
// all callers of a subscription have done so, its ordered queues hand out nothing, and its leases may be of messages
// that are finished.

// These times are in milliseconds.
const (
	// callerTimeout is how long a caller counts among a subscription's callers after its last call.
	callerTimeout = 30_000
	// replayWait is how long ordered queues wait for a caller that may have crashed too. Its members settle by themselves
	// meanwhile, and each settlement of an unknown delivery begins the wait anew.
	replayWait = 15_000
	// briefWork is how long a member may have held a batch before a crash without counting as slow.
	briefWork = 5000
	// recoveryTime is how long after a crash callers are asked to repeat their settlements.
	recoveryTime = 2 * minute
)

// unknownCaller stands for all callers that keep no settlements.
const unknownCaller = snapshot.UnknownCaller

// otherSiteCaller stands for the callers of a generation that a snapshot has missed. It never replays.
const otherSiteCaller = math.MaxUint64

// maxCallers bounds the callers of a subscription; further ones count as unknown.
const maxCallers = 1024

var errReplay = errdefs.New(errdefs.Unavailable, "REPLAY_REPORTS", "the coordinator has started after a crash").
	WithRemedy("send the latest reports about ordered queues again, then repeat the call")

// replayCallers are the proxies and Go clients that serve the ordered queues of a subscription.
type replayCallers struct {
	lastCallAt   map[uint64]int64 // the time of each caller's last call
	awaited      []uint64         // the callers that have yet to repeat their settlements
	blockedUntil int64            // before this time its ordered queues lease nothing
}

func (c *replayCallers) ids() []uint64 { return slices.Sorted(maps.Keys(c.lastCallAt)) }

// replayTimeout is how long the members of the awaited callers get for their next settlement.
func (c *replayCallers) replayTimeout() int64 {
	if slices.ContainsFunc(c.awaited, func(id uint64) bool { return id != unknownCaller }) {
		return replayWait
	}
	return inflight.GracePeriod
}

// stopAwaiting records that a caller has repeated its settlements, and returns true if it was the last awaited one.
func (c *replayCallers) stopAwaiting(caller uint64) (wasLast bool) {
	i := slices.Index(c.awaited, caller)
	if i >= 0 {
		c.awaited = slices.Delete(c.awaited, i, i+1)
	}
	return i >= 0 && len(c.awaited) == 0
}

func (s *session) inCrashRecovery() bool { return s.takeover.afterCrash && s.now() < recoveryTime }

// checkCallerReplayed refuses a caller that has yet to repeat its settlements.
func (s *session) checkCallerReplayed(caller uint64) error {
	if caller == unknownCaller || !s.inCrashRecovery() {
		return nil
	}
	if _, done := s.takeover.replayedCallers.Load(caller); !done {
		return errReplay.With("version", s.takeover.replayFromVersion)
	}
	return nil
}

// recordCaller records a call. The callers of a lite topic count for its whole group.
func (sub *subscription) recordCaller(now int64, id uint64) {
	if lg, _ := sub.liteTopic(); lg != nil {
		lg.touchCaller(now, id)
	} else {
		sub.touchCaller(now, id)
	}
}

func (in *waitQueue) touchCaller(now int64, id uint64) {
	c := &in.replayCallers
	if _, known := c.lastCallAt[id]; !known {
		in.group.session.saver.markDirty()
		if c.lastCallAt == nil {
			c.lastCallAt = map[uint64]int64{}
		} else if len(c.lastCallAt) >= maxCallers {
			id = unknownCaller
		}
	}
	c.lastCallAt[id] = now
}

// sweepCallers forgets the silent callers. An acting master lets no ordered lease run out, so it keeps those that are
// awaited: the next master must not trust leases whose settlements were lost with those callers.
func (in *waitQueue) sweepCallers(now int64) {
	maps.DeleteFunc(in.replayCallers.lastCallAt, func(id uint64, at int64) bool {
		kept := !in.group.session.owner.isSoleCoordinator() && slices.Contains(in.replayCallers.awaited, id)
		gone := now-at > callerTimeout && !kept
		if gone {
			in.group.session.saver.markDirty()
		}
		return gone
	})
}

// awaitCallers begins a subscription with the callers that its snapshot names.
func (sub *subscription) awaitCallers(ids []uint64) {
	s, c := sub.group.session, &sub.replayCallers
	for _, id := range ids {
		sub.recordCaller(s.now(), id)
	}
	if !s.takeover.afterCrash {
		return
	}
	c.awaited = ids
	c.blockedUntil = 1 + c.replayTimeout() + s.takeover.leaderOverlapMs
	for _, q := range sub.queues {
		q.BlockOrderedUntil(c.blockedUntil)
		// While nothing changes no snapshot is taken, so an old one can show a slow listener as just begun.
		q.ShortenOrderedWait(max(s.lite.inheritedSnapshot.TakenAt, -briefWork) - saveInterval.Milliseconds())
		if len(ids) == 0 && q.Ordered() {
			q.EndRecoveryWait(c.blockedUntil)
		}
	}
}

// endReplay records that a caller has repeated the settlements that it has.
func (s *session) endReplay(caller uint64, complete bool) {
	if caller == unknownCaller || !s.inCrashRecovery() {
		return
	}
	if _, again := s.takeover.replayedCallers.Swap(caller, true); again || !complete {
		return
	}
	for _, g := range s.allGroups() {
		g.mu.Lock()
		if g.lite != nil {
			g.lite.replayCallers.stopAwaiting(caller)
		}
		for _, sub := range g.subs {
			sub.endReplay(caller)
		}
		g.mu.Unlock()
	}
}

func (sub *subscription) endReplay(caller uint64) {
	c := &sub.replayCallers
	if !c.stopAwaiting(caller) {
		return
	}
	c.blockedUntil = 1 + inflight.GracePeriod + sub.group.session.takeover.leaderOverlapMs // for an unlisted caller
	for _, q := range sub.queues {
		if q.Ordered() {
			q.EndRecoveryWait(c.blockedUntil)
		}
	}
	sub.group.session.saver.markDirty()
	sub.serveWaiters(sub.group.session.now())
}

// recoverDelivery applies what a settlement says about a delivery that the snapshot lacks.
func (sub *subscription) recoverDelivery(
	q *inflight.Queue, r receipt.Receipt, x *configsyncv1.Settlement, replay bool,
) {
	now, c := sub.group.session.now(), &sub.replayCallers
	switch x.GetOutcome() {
	case configsyncv1.Outcome_OUTCOME_SENT:
		if x.GetTerms() == nil {
			return
		}
		if l, _, err := sub.newLease(now, sub.topic(), x.GetTerms()); err == nil {
			l.DeliveryID, l.Ordered = r.Delivery, true
			q.AdoptLostDelivery(now, l, r.QueueOffset, len(c.awaited) == 0)
		}
	case configsyncv1.Outcome_OUTCOME_ACKNOWLEDGED:
		if q.AcknowledgeLostDelivery(r.QueueOffset, r.Delivery) && !replay {
			q.BlockOrderedUntil(now + c.replayTimeout())
		}
	default:
	}
}

// awaitCopyOfLostDelivery reports whether a message may be copied by a delivery that the snapshot lacks, and then keeps
// its queue waiting. An ordered consumer goes on, so without a dead letter the message would come after its successors.
func (c *receiptSettler) awaitCopyOfLostDelivery(q *inflight.Queue, r receipt.Receipt) bool {
	s := c.session
	if c.sub == nil {
		saved, _ := s.groupOffset(groupQueue{r.Group, r.Source.Topic(r.Group, r.Topic), r.QueueID})
		return saved.ResetEpoch == r.ResetEpoch && saved.Offset <= r.QueueOffset
	}
	if !q.MayHaveLostDelivery(r.QueueOffset, r.Delivery) {
		return false
	}
	q.BlockOrderedUntil(s.now() + c.sub.replayCallers.replayTimeout())
	return true
}

func isLiteSettlement(x *configsyncv1.Settlement) bool {
	r, _ := receipt.Parse(x.GetHandle()) // a malformed handle has no topic
	return table.IsLiteTopicQueue(r.Topic)
}

// acknowledgesLite reports whether a settlement finishes a message of a lite topic. After a crash the snapshot often
// lacks the whole subscription of such a message.
func acknowledgesLite(x *configsyncv1.Settlement) bool {
	return x.GetOutcome() == configsyncv1.Outcome_OUTCOME_ACKNOWLEDGED && isLiteSettlement(x)
}

// settlementsBeforeExpiry returns the indexes of the settlements that may belong to an earlier incarnation of a lite
// topic. If they counted as lost deliveries, they would finish newer messages. In the log, their messages lie before
// both the last applied expiry and the first message of the present incarnation.
func (s *session) settlementsBeforeExpiry(ctx context.Context, all []*configsyncv1.Settlement) map[int]bool {
	applied := s.appliedExpiryCount()
	if applied == 0 {
		return nil
	}
	lastExpiry := min(s.logOffsetAtOrAfter(ctx, liteexpiry.Topic, applied-1), s.opts.StorageRole().ReadableOffset)
	stale, firsts := map[int]bool{}, map[string]int64{}
	for i, x := range all {
		r, _ := receipt.Parse(x.GetHandle())
		if !table.IsLiteTopicQueue(r.Topic) || r.Position >= lastExpiry {
			continue
		}
		if _, known := firsts[r.Topic]; !known {
			firsts[r.Topic] = s.logOffsetAtOrAfter(ctx, r.Topic, 0)
		}
		stale[i] = r.Position < firsts[r.Topic]
	}
	return stale
}

// logOffsetAtOrAfter returns the log offset of the first message at or after an offset in a topic's only queue. It
// returns math.MaxInt64 if the storage shows none: a settlement that is ignored needlessly only causes a duplicate.
func (s *session) logOffsetAtOrAfter(ctx context.Context, topic string, offset int64) int64 {
	for {
		resp, err := s.opts.Storage.Get(ctx,
			&storagev1.GetRequest{Topic: topic, QueueOffset: offset, MaxMessages: 1, WithDeleted: true})
		switch {
		case len(resp.GetMessages()) > 0:
			return resp.GetMessages()[0].GetOffset()
		case err != nil || resp.GetMinQueueOffset() <= offset:
			return math.MaxInt64
		}
		offset = resp.GetMinQueueOffset()
	}
}
