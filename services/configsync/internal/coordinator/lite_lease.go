package coordinator

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/api"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// liteLinger is how long the subscription of a lite topic stays after its last use, milliseconds. The slaves must have
// its offset before they get a snapshot without it.
const liteLinger = 5000

// The last liteReserve places for lite topics in flight are left to groups that have at most liteShare.
const liteReserve, liteShare = 10_000, 1000

var errRepeatLite = errdefs.New(errdefs.FailedPrecondition, "REPEAT_LITE_TOPICS",
	"the coordinator may not know the lite topics of the member").WithRemedy("repeat them with SyncLite")

// enterLite is enter for a request for lite topics.
func (s *session) enterLite(req *configsyncv1.LeaseRequest) (w *waiter, err error) {
	err = s.useLite(req.GetGroup(), req.GetTopic(), func(lg *liteGroup) (err error) {
		w, err = lg.enter(s.now(), req)
		return err
	})
	return w, err
}

func (lg *liteGroup) enter(now int64, req *configsyncv1.LeaseRequest) (*waiter, error) {
	w, err := lg.anchor.newWaiter(now, req)
	if err != nil {
		return nil, err
	}
	w.lite, w.lease.Ordered = lg.member(req.GetClientId(), now), true
	isExact := w.lite.isExact && now < recovery
	if token := req.GetLiteToken(); token != 0 && token != w.lite.token && !isExact {
		return nil, errRepeatLite
	}
	lg.anchor.noteCaller(now, req.GetCaller())
	if other := lg.anchor.attempts[w.lease.Attempt]; other != nil { // as in enter
		other.wake()
	}
	lg.repeat(now, w)
	if w.repeat = len(w.runs) > 0; w.repeat || lg.take(now, w) || req.GetWait().AsDuration() == 0 {
		return w, nil
	}
	return w, w.lineUp()
}

// repeat gives a call what an earlier request with its attempt id still holds. That needs a search, which most calls
// are spared. The attempt ids of the members are not in a snapshot, so a new session searches once for each.
func (lg *liteGroup) repeat(now int64, w *waiter) {
	m := w.lite
	isNew := (m.searched || now > minute) && !slices.Contains(m.attempts[:], w.lease.Attempt)
	if !w.lease.MayRepeat() || !w.req.GetRenew() && isNew {
		return
	}
	m.searched = true
	for _, sub := range lg.g.topics {
		if sub.liteTopic != "" && sub.parent == lg.parent && lg.gets(w.lite, sub.liteTopic) {
			sub.refresh()
			w.addLite(sub, sub.queues[0].Repeat(now, w.lease))
		}
	}
}

// readyFor returns whose ready list a member takes from.
func (lg *liteGroup) readyFor(m *liteMember) *liteMember {
	if lg.terms.Wildcard {
		return &lg.everyone
	}
	return m
}

// take leases from the ready lite topics of a member, and reports whether the call has got anything to answer with.
func (lg *liteGroup) take(now int64, w *waiter) bool {
	s, m, from := lg.g.s, w.lite, lg.readyFor(w.lite)
	w.lost, m.untold = m.untold, nil
	if s.saver.closed.Load() || !s.server.keepsOrder() || w.lease.Blocked(now) || s.pullers.AreServed(lg.g.name) {
		return len(w.lost) > 0
	}
	var refused []string // they wait behind the others, which may be in flight already
	room := int(cmp.Or(w.req.GetMaxMessages(), defaultBatch))
	for ; room > 0 && len(from.ready) > 0 && len(refused) < maxBatch; lg.pop(from) {
		if !lg.gets(m, from.ready[0]) {
			continue
		}
		sub, err := lg.open(from.ready[0])
		if err != nil {
			refused = append(refused, from.ready[0])
		}
		if sub == nil {
			continue
		}
		var isLeft bool
		if room, isLeft = w.takeLite(now, sub, room); isLeft {
			break
		}
	}
	lg.putBack(now, from, refused)
	if len(w.runs) > 0 && w.lease.Attempt != 0 {
		copy(m.attempts[1:], m.attempts[:])
		m.attempts[0] = w.lease.Attempt
	}
	return len(w.runs)+len(w.lost) > 0
}

// putBack returns lite topics to a ready list, as too many are in flight. The sweeps try them again.
func (lg *liteGroup) putBack(now int64, m *liteMember, names []string) {
	for _, name := range names {
		if !m.names.all[name] {
			m.names.put(name, true)
			m.ready = append(m.ready, name)
		}
	}
	if len(names) > 0 && now >= lg.warned {
		lg.warned = now + 10*minute
		lg.g.s.o.Log.Warn("too many lite topics are in flight, and further ones wait",
			slog.String("group", lg.g.name), slog.Int("lite_topics", len(lg.g.topics)-1))
	}
}

// takeLite leases from a lite topic, and returns the room that the answer has left. isLeft says that the lite topic has
// a message which needs an answer of its own.
func (w *waiter) takeLite(now int64, sub *subscription, room int) (_ int, isLeft bool) {
	s, q := sub.g.s, sub.queues[0]
	l := *w.lease // a lease is saved with its subscription, so each lite topic gets its own
	l.Delivery, l.MaxOpen = s.receipts.nextDelivery(), s.load.openLimit()
	isFirst := len(w.runs) == 0
	taken := w.addLite(sub, q.Take(now, &l, room, false))
	if taken == 0 && isFirst && w.addLite(sub, q.TakeAlone(now, &l)) > 0 {
		taken = room
	}
	if taken > 0 {
		sub.used = now
	}
	isDue := sub.schedule(now)
	return room - taken, taken == 0 && isDue && !isFirst
}

func (w *waiter) addLite(sub *subscription, runs []inflight.Run) (count int) {
	first := len(w.runs)
	count = w.add(sub.queues[0], runs)
	for _, r := range w.runs[first:] {
		r.LiteTopic = sub.liteTopic
	}
	return count
}

// open returns the subscription of a lite topic, refreshed. It is nil if nothing is unread or in flight there.
func (lg *liteGroup) open(name string) (_ *subscription, err error) {
	g, topic := lg.g, rocketmq.LiteQueue(lg.parent, name)
	sub, b := g.topics[topic], g.s.liteBounds(lg.parent, name)
	if sub != nil {
		sub.setLiteBounds(b)
	} else if max(g.s.savedLiteOffset(g.name, topic), b.Min) >= b.Max {
		return nil, nil
	} else if len(g.topics) > liteShare && g.s.liteOpen.Load() >= maxCount-liteReserve {
		return nil, api.ErrFull
	} else if sub, err = g.subscribe(snapshot.Subscription{Topic: topic}); err != nil {
		return nil, err
	}
	sub.refresh()
	return sub, nil
}

// savedLiteOffset returns a group's offset in a light queue. Without one, the group begins at the first message.
func (s *session) savedLiteOffset(group, topic string) int64 {
	at, _ := s.o.Tables.Snapshot(entry.ConsumerOffsets).Offset(topic, group, 0)
	return max(at.Offset, 0)
}

// serve leases for the waiting calls of the members that were offered a lite topic.
func (lg *liteGroup) serve(now int64) {
	if lg.anchor.waiters.Len() == 0 {
		lg.offered = nil
		return
	}
	lg.anchor.refresh()
	offered := lg.offered
	lg.offered = nil
	if lg.anchor.refusal != nil {
		lg.anchor.wakeAll(func(*waiter) bool { return true })
	}
	for _, m := range offered {
		lg.serveMember(now, m)
	}
	for e := lg.anchor.waiters.Front(); e != nil && len(lg.everyone.ready) > 0; {
		w, _ := e.Value.(*waiter)
		if e = e.Next(); lg.take(now, w) {
			w.wake()
		}
	}
}

func (lg *liteGroup) serveMember(now int64, m *liteMember) {
	for len(m.waiters) > 0 && len(m.ready)+len(m.untold) > 0 && lg.take(now, m.waiters[0]) {
		m.waiters[0].wake()
	}
}

// giveBackLite ends the leases of an answer that was not sent. A loss is reported again when the member
// repeats its lite topics.
func (w *waiter) giveBackLite() {
	g := w.sub.g
	for _, r := range w.runs {
		if sub := g.topics[rocketmq.LiteQueue(w.sub.parent, r.GetLiteTopic())]; sub != nil {
			for i := range int64(r.GetCount()) {
				sub.queues[0].Return(r.GetQueueOffset()+i, r.GetDelivery(), false)
			}
			sub.serve(g.s.now())
		}
	}
}

// startLite completes a new subscription of an anchor or a lite topic. After a crash, a member may hold a batch of
// any lite topic, so each of them waits for the callers of the anchor.
func (sub *subscription) startLite(callers []uint64) {
	g := sub.g
	if sub.liteTopic == "" {
		sub.queues = nil
		g.anchorAt(sub)
		sub.awaitCallers(callers)
		return
	}
	sub.queue(receipt.Original, 0).KeepOrder()
	sub.queues = sub.queues[:1]
	if lg := g.liteOf(sub.parent); lg != nil && g.s.recovering() {
		callers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(callers, lg.anchor.callers.awaited))))
	}
	sub.awaitCallers(callers)
	sub.setLiteBounds(g.s.liteBounds(sub.parent, sub.liteTopic))
}

// endLite completes the end of the subscription of an anchor or a lite topic.
func (sub *subscription) endLite() {
	switch lg := sub.g.liteOf(sub.parent); {
	case lg == nil:
	case sub.liteTopic == "":
		lg.close()
	case sub.queues[0].Floor() < sub.queues[0].End():
		lg.offer(sub.liteTopic)
	}
	if sub.timer != nil {
		sub.timer.Stop()
	}
}

func (sub *subscription) setLiteBounds(b storage.Bounds) {
	sub.setBounds(sub.topic(), map[int32]storage.Bounds{0: b})
}

// serveLite is serve for an anchor or a lite topic.
func (sub *subscription) serveLite(now int64) {
	lg := sub.g.liteOf(sub.parent)
	if lg == nil || sub.g.topics[sub.topic()] != sub {
		return
	}
	if sub.liteTopic != "" {
		if sub.refresh(); !sub.schedule(now) {
			return
		}
		lg.offer(sub.liteTopic)
	}
	lg.serve(now)
}

// schedule reports whether a lite topic may give something now. Otherwise it sets the timer for the time when it may.
func (sub *subscription) schedule(now int64) (isDue bool) {
	at := sub.queues[0].Due(sub.g.s.load.openLimit())
	if at > now && at != inflight.Never {
		sub.serveAfter(time.Duration(at-now) * time.Millisecond)
	} else if sub.timer != nil {
		sub.timer.Stop()
	}
	return at <= now
}

// rests reports whether a lite topic has nothing in flight, and its offset is saved.
func (sub *subscription) rests() bool {
	if sub.liteTopic == "" {
		return false
	}
	q := sub.queues[0]
	return q.Open() == 0 && q.Floor() <= q.committed
}

// isLiteOver reports whether the subscription of a lite topic is to be dropped. That loses only the attempts of
// messages which no member has asked for in a long time.
func (sub *subscription) isLiteOver(now int64) bool {
	if sub.liteTopic == "" {
		return false
	}
	idle, q := now-sub.used, sub.queues[0]
	if sub.rests() {
		due := q.Due(sub.g.s.load.openLimit())
		return idle > liteLinger && (due <= now || due == inflight.Never)
	}
	lg := sub.g.liteOf(sub.parent)
	return idle > idleTimeout && (lg == nil || !lg.isRead(sub.liteTopic)) && q.Floor() <= q.committed &&
		q.Summarize(now, map[string]int32{}).Invisible == 0
}
