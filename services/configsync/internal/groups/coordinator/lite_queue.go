package coordinator

import (
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
)

// liteLinger is how long the subscription of a lite topic stays after its last use, in milliseconds. The slaves must
// have its offset before they get a snapshot without it.
const liteLinger = 5000

// isLite reports whether the subscription is to the light queue of a lite topic. That has no retry topics.
func (sub *subscription) isLite() bool {
	_, _, isLite := lite.SplitQueueName(sub.topic())
	return isLite
}

// liteTopic returns the name of the subscription's lite topic, and the lite group that reads it, which may be nil.
func (sub *subscription) liteTopic() (_ *liteGroup, name string) {
	parent, name, _ := lite.SplitQueueName(sub.topic())
	return sub.group.liteGroupOf(parent), name
}

// startLite completes a new subscription to a lite topic. After a crash, a member may hold a batch of any lite topic,
// so each of them waits for the callers of the whole group.
func (sub *subscription) startLite(callers []uint64) {
	s := sub.group.session
	parent, name, _ := lite.SplitQueueName(sub.topic())
	sub.ensureQueue(receipt.Original, 0).SetOrdered()
	sub.queues = sub.queues[:1]
	sub.queues[0].ShortenRecoveryWait(s.lite.inheritedSnapshot.TakenAt - briefWork)
	if lg := sub.group.liteGroupOf(parent); lg != nil && s.inCrashRecovery() {
		callers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(callers, lg.replayCallers.awaited))))
	}
	sub.awaitCallers(callers)
	sub.setLiteBounds(s.lite.bounds(parent, name))
}

// endLite stops the timer of a dropped subscription, and offers its lite topic again if messages are unread.
func (sub *subscription) endLite() {
	if lg, name := sub.liteTopic(); lg != nil && sub.queues[0].FirstUnfinished() < sub.queues[0].ReadableEnd() {
		lg.membership.OfferTopic(name)
	}
	if sub.dueTimer != nil {
		sub.dueTimer.Stop()
	}
}

func (sub *subscription) setLiteBounds(b storageclient.Bounds) {
	sub.setBounds(sub.topic(), map[int32]storageclient.Bounds{0: b})
}

// serveLite is serveWaiters for a lite topic.
func (sub *subscription) serveLite(now int64) {
	lg, name := sub.liteTopic()
	if lg == nil || sub.group.subs[sub.topic()] != sub {
		return
	}
	if sub.applyTables(); sub.isDueOrSetTimer(now) {
		lg.membership.OfferTopic(name)
		lg.serveWaiters(now)
	}
}

// isDueOrSetTimer reports whether a lite topic may have a message to lease now. If not, it sets the timer.
func (sub *subscription) isDueOrSetTimer(now int64) (isDue bool) {
	at := sub.queues[0].NextDueTime(sub.group.session.usage.maxOpenPerQueue())
	if at > now && at != inflight.Never {
		sub.setDueTimer(time.Duration(at-now) * time.Millisecond)
	} else if sub.dueTimer != nil {
		sub.dueTimer.Stop()
	}
	return at <= now
}

// isIdleLite reports whether a lite topic has nothing in flight, and its offset is saved.
func (sub *subscription) isIdleLite() bool {
	if !sub.isLite() {
		return false
	}
	q := sub.queues[0]
	return q.OpenCount() == 0 && q.FirstUnfinished() <= q.committed
}

// shouldDropLite reports whether the subscription of a lite topic is to be dropped. That loses only the attempts of
// messages which no member has asked for in a long time.
func (sub *subscription) shouldDropLite(now int64) bool {
	if !sub.isLite() {
		return false
	}
	idle, q := now-sub.usedAt, sub.queues[0]
	if sub.isIdleLite() {
		due := q.NextDueTime(sub.group.session.usage.maxOpenPerQueue())
		return idle > liteLinger && (due <= now || due == inflight.Never) && !q.IsBlocked(now)
	}
	lg, name := sub.liteTopic()
	return idle > idleTimeout && (lg == nil || lg.membership.ReaderCount(name) == 0) &&
		q.FirstUnfinished() <= q.committed && q.Summarize(now, map[string]int32{}).InvisibleCount == 0
}
