package coordinator

import (
	"cmp"
	"log/slog"
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// The last liteReserve of the quota for lite topics in flight is left to groups that use at most liteShare.
const liteReserve, liteShare = 10_000, 1000

var errRepeatLite = errdefs.New(errdefs.FailedPrecondition, "REPEAT_LITE_TOPICS",
	"the coordinator may not know the lite topics of the member").WithRemedy("repeat them with SyncLite")

// liteLeaseCall is the part of a leaseCall that asks for lite topics.
type liteLeaseCall struct {
	group      *liteGroup
	member     *lite.Member
	lostTopics []string // the lite topics that other members have taken
}

// leaseLiteOrWait is leaseOrWait for a request for lite topics.
func (s *session) leaseLiteOrWait(req *configsyncv1.LeaseRequest) (w *leaseCall, err error) {
	err = s.withLiteGroup(req.GetGroup(), req.GetTopic(), func(lg *liteGroup) (err error) {
		w, err = lg.leaseOrWait(s.now(), req)
		return err
	})
	return w, err
}

func (lg *liteGroup) leaseOrWait(now int64, req *configsyncv1.LeaseRequest) (*leaseCall, error) {
	w, err := lg.newLeaseCall(now, req)
	if err != nil {
		return nil, err
	}
	w.lite, w.lease.Ordered = liteLeaseCall{group: lg, member: lg.membership.Join(req.GetClientId(), now)}, true
	if !w.lite.member.AcceptsSyncToken(req.GetLiteToken(), now) {
		return nil, errRepeatLite
	}
	lg.touchCaller(now, req.GetCaller())
	w.wakeEarlierTries()
	if w.lite.member.HasRecentAttemptID(w.isFailedTry) { // Most retries are spared the search.
		for _, sub := range lg.group.subs {
			w.returnLostLeases(now, sub)
		}
		lg.group.offerResent()
	}
	lg.repeatReceive(now, w)
	if w.isRepeatCall = len(w.leasedRuns) > 0; w.isRepeatCall || lg.tryLease(now, w) ||
		req.GetWait().AsDuration() == 0 {
		return w, nil
	}
	return w, w.enqueue()
}

// repeatReceive gives a call what an earlier request with its attempt id still holds. That needs a search, which most
// calls are spared. The attempt ids of the members are not in a snapshot, so a new session searches once for each.
func (lg *liteGroup) repeatReceive(now int64, w *leaseCall) {
	m := w.lite.member
	if !w.mayRepeatReceive() || !w.req.GetRenew() && !m.MayHaveUsedAttemptID(w.lease.AttemptID, now) {
		return
	}
	m.MarkOldLeasesSearched()
	lg.repeatResentReceive(now, w)
	for _, sub := range lg.group.subs {
		if of, name := sub.liteTopic(); of == lg && lg.membership.DeliversTo(m, name) {
			sub.applyTables()
			w.addLiteRuns(sub, sub.queues[0].RepeatReceive(now, w.lease))
		}
	}
}

// removeWaiter removes a call that has stopped waiting from its member's calls.
func (lg *liteGroup) removeWaiter(w *leaseCall) {
	m := w.lite.member
	m.Touch(lg.group.session.now())
	lg.memberWaiters[m] = slices.DeleteFunc(lg.memberWaiters[m], func(other *leaseCall) bool { return other == w })
	if len(lg.memberWaiters[m]) == 0 {
		delete(lg.memberWaiters, m)
	}
}

// tryLease leases from the ready lite topics of a member, and reports whether the call has got anything to answer with.
func (lg *liteGroup) tryLease(now int64, w *leaseCall) bool {
	s, m := lg.group.session, w.lite.member
	w.lite.lostTopics = m.TakeLostTopics()
	if s.saver.finalBegun.Load() || !s.owner.isSoleCoordinator() || w.lease.IsBlockedBySuspect(now) ||
		s.classic.IsClassicGroup(lg.group.name) {
		return len(w.lite.lostTopics) > 0
	}
	var refused []string // These lite topics go to the end of the ready list, as too many are in flight.
	room := int(cmp.Or(w.req.GetMaxMessages(), defaultBatch))
	for ; room > 0 && len(refused) < maxBatch; lg.membership.DropFirstReady(m) {
		name, found := lg.membership.FirstReadyTopic(m)
		if !found {
			break
		}
		if room = lg.takeResent(now, w, name, room); room == 0 {
			break
		}
		sub, err := lg.openSubscription(name)
		if err != nil {
			refused = append(refused, name)
		}
		if sub == nil {
			continue
		}
		var isLeft bool
		if room, isLeft = w.takeLite(now, sub, room); isLeft {
			break
		}
	}
	lg.requeueOverQuota(now, m, refused)
	if id := cmp.Or(w.lease.AttemptID, w.lease.CallID); id != 0 && len(w.leasedRuns) > 0 {
		m.RecordAttemptID(id)
	}
	return len(w.leasedRuns)+len(w.lite.lostTopics) > 0
}

// requeueOverQuota returns lite topics to a ready list, as too many are in flight. The sweeps try them again.
func (lg *liteGroup) requeueOverQuota(now int64, m *lite.Member, names []string) {
	for _, name := range names {
		lg.membership.RequeueTopic(m, name)
	}
	if len(names) > 0 && now >= lg.nextLimitWarningAt {
		lg.nextLimitWarningAt = now + 10*minute
		lg.group.session.opts.Log.Warn("too many lite topics are in flight, and further ones wait",
			slog.String("group", lg.group.name), slog.Int("lite_topics", len(lg.group.subs)))
	}
}

// takeLite leases from a lite topic, and returns how many more messages fit into the response. isLeft says that the
// lite topic has a message which needs a response of its own.
func (w *leaseCall) takeLite(now int64, sub *subscription, room int) (_ int, isLeft bool) {
	s, q := sub.group.session, sub.queues[0]
	l := *w.lease // a lease is saved with its subscription, so each lite topic gets its own
	l.DeliveryID, l.MaxOpenPerQueue = s.receipts.nextDeliveryID(), s.usage.maxOpenPerQueue()
	isFirst := len(w.leasedRuns) == 0
	taken := w.addLiteRuns(sub, q.Take(now, &l, room, false))
	if taken == 0 && isFirst && w.addLiteRuns(sub, q.TakeSuspect(now, &l)) > 0 {
		taken = room
	}
	if taken > 0 {
		sub.usedAt = now
	}
	isDue := sub.isDueOrSetTimer(now)
	return room - taken, taken == 0 && isDue && !isFirst
}

func (w *leaseCall) addLiteRuns(sub *subscription, runs []inflight.LeasedRange) (count int) {
	first := len(w.leasedRuns)
	count = w.addLeasedRuns(sub.queues[0], runs)
	for _, r := range w.leasedRuns[first:] {
		_, r.LiteTopic = sub.liteTopic()
	}
	return count
}

// openSubscription returns the subscription of a lite topic, refreshed. It is nil if nothing is unread or in flight.
func (lg *liteGroup) openSubscription(name string) (_ *subscription, err error) {
	g, topic := lg.group, rocketmq.LiteQueue(lg.parent, name)
	sub, b := g.subs[topic], g.session.lite.bounds(lg.parent, name)
	if sub != nil {
		sub.setLiteBounds(b)
	} else if max(g.session.savedLiteOffset(g.name, topic), b.Min) >= b.Max {
		return nil, nil
	} else if len(g.subs) >= liteShare && g.session.lite.inFlightTopicQuota.Load() >= maxCount-liteReserve {
		return nil, limits.ErrFull
	} else if sub, err = g.addSubWithinQuota(snapshot.Subscription{Topic: topic}); err != nil {
		return nil, err
	}
	sub.applyTables()
	return sub, nil
}

// savedLiteOffset returns a group's offset in a light queue. Without one, the group begins at the first message.
func (s *session) savedLiteOffset(group, topic string) int64 {
	at, _ := s.opts.Tables.Snapshot(entry.ConsumerOffsets).Offset(topic, group, 0)
	return max(at.Offset, 0)
}

// serveWaiters leases for the waiting calls of the members that were offered a lite topic.
func (lg *liteGroup) serveWaiters(now int64) {
	lg.applyTables()
	if lg.consumeDeniedErr != nil {
		lg.wakeMatching(func(*leaseCall) bool { return true })
	}
	for m := lg.membership.NextMemberToServe(); m != nil; m = lg.membership.NextMemberToServe() {
		lg.wakeLostTopicWatch(m)
		lg.serveMember(now, m)
	}
	for e := lg.waiters.Front(); e != nil && lg.membership.HasWildcardReady(); {
		w, _ := e.Value.(*leaseCall)
		if e = e.Next(); lg.tryLease(now, w) {
			w.wake()
		}
	}
}

func (lg *liteGroup) serveMember(now int64, m *lite.Member) {
	for len(lg.memberWaiters[m]) > 0 && m.HasReadyOrLostTopics() && lg.tryLease(now, lg.memberWaiters[m][0]) {
		lg.memberWaiters[m][0].wake()
	}
}

// releaseLiteLeases ends the leases of a response that was not sent. A loss is reported again when the member repeats
// its lite topics.
func (w *leaseCall) releaseLiteLeases() {
	g := w.waitQueue.group
	for _, r := range w.leasedRuns {
		if r.GetLiteTopic() == "" {
			w.lite.group.releaseResent(r)
		} else if sub := g.subs[rocketmq.LiteQueue(w.lite.group.parent, r.GetLiteTopic())]; sub != nil {
			for i := range int64(r.GetCount()) {
				sub.queues[0].ReturnUnsent(r.GetQueueOffset()+i, r.GetDelivery(), false)
			}
			sub.serveWaiters(g.session.now())
		}
	}
}
