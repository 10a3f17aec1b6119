package judge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// holdTime is for how long a queue stays with a push consumer or a classic consumer that the cluster does not hear
// from. After a reset or a truncation the queue waits only for movedHoldTime.
const holdTime, movedHoldTime = 30 * time.Second, 10 * time.Second

// orderingKey names the messages that have an order among them.
type orderingKey struct{ topic, key string }

func (m *message) orderingKey() orderingKey { return orderingKey{m.Topic, m.Key} }

// firstSuccess returns the first delivery that a listener has begun from a time on and has succeeded with, or nil.
func (m *message) firstSuccess(since time.Time) *Delivery {
	if i := slices.IndexFunc(m.deliveries, func(d *Delivery) bool { return !d.failed && !d.at.Before(since) }); i >= 0 {
		return m.deliveries[i]
	}
	return nil
}

// outOfOrder judges the messages that have an ordering key.
func (h *History) outOfOrder(s Stored) []Finding {
	// A queue goes on after a dead letter, and after what a reset has passed. A later success with such a message has
	// no place in the order.
	ordered := slices.DeleteFunc(slices.Clone(h.messages), func(m *message) bool {
		givenUp := !m.died().IsZero() || m.Lite && s.Dead[m.ID]
		return m.Key == "" || !h.promised(m) || givenUp || h.passedByReset(m) || h.returnedAfterRemoval(m) ||
			h.overdueAndRemoved(m)
	})
	all := h.overtaken(ordered, "has come", func(m *message) *Delivery { return m.firstSuccess(time.Time{}) })
	for i, r := range h.resets {
		replays := func(m *message) bool { return h.mustReplay(i, m, s) }
		all = append(all, h.replayedOutOfOrder(r.Asked, replays, ordered, s)...)
	}
	for _, move := range h.cases.moves {
		for _, broker := range slices.Sorted(maps.Keys(h.states)) { // A retired broker group keeps its old messages.
			replays := func(m *message) bool { return m.Lite && m.home() == broker && h.replays(move, m) }
			all = append(all, h.replayedOutOfOrder(move.from, replays, ordered, s)...)
		}
	}
	return slices.Concat(all, h.repeatedOutOfOrder(), h.sideBySide())
}

// overdueAndRemoved reports whether a member has begun a lite message only after its invisible time, when retention had
// removed it. The queue could not hand it out again, and has rightly gone on.
func (h *History) overdueAndRemoved(m *message) bool {
	d := m.firstSuccess(time.Time{})
	return m.Lite && d != nil && d.expiredBy(d.at) && h.removedBy(m, d.at)
}

// returnedAfterRemoval reports whether the loser of a promotion had removed a lite message by retention before that
// message or a later one was consumed. No archive serves it, so the loser goes on, and the winner may still deliver it.
func (h *History) returnedAfterRemoval(m *message) bool {
	consumedBeforeRemoval := func(later *message) bool {
		return later.orderingKey() == m.orderingKey() && !later.sent.Before(m.sent) &&
			!later.consumed().IsZero() && !h.removedByLoser(m, later.consumed())
	}
	return m.Lite && h.removedByLoser(m, m.consumed()) && !slices.ContainsFunc(h.messages, consumedBeforeRemoval)
}

// overtaken compares one delivery of each message with the previous message's delivery. chosen may return nil.
func (h *History) overtaken(ordered []*message, verb string, chosen func(*message) *Delivery) (all []Finding) {
	lanes := map[orderingKey]Lane{}
	for _, m := range ordered {
		d := chosen(m)
		if d == nil {
			continue
		}
		lane := lanes[m.orderingKey()]
		all = append(all, lane.Next(fmt.Sprintf("%s (which %s at %s)", m.ID, verb, h.clock(d.at)), d.number)...)
		lanes[m.orderingKey()] = lane
	}
	return all
}

// replayedOutOfOrder judges the replay after a reset or a move. A consumer may go on at its old position until it
// learns of the reset. So the replay of a key begins with its first message, and each other one must follow that.
func (h *History) replayedOutOfOrder(
	asked time.Time, replays func(*message) bool, ordered []*message, s Stored,
) (all []Finding) {
	last := map[orderingKey]*Delivery{}
	for _, m := range ordered {
		_, removed := s.Removed[m.ID]
		again, before := m.firstSuccess(asked), last[m.orderingKey()]
		if again == nil || removed || !replays(m) || m.onlyCopy() == nil {
			continue
		}
		follows := func(d *Delivery) bool { return !d.failed && d.number > before.number }
		if before != nil {
			if next := slices.IndexFunc(m.deliveries, follows); next >= 0 {
				again = m.deliveries[next]
			} else {
				all = append(all, Findingf(Reordered, "after the reset at %s, %s has come at %s, and not after %s",
					h.clock(asked), m.ID, h.clock(again.at), before.message.ID))
			}
		}
		last[m.orderingKey()] = again
	}
	return all
}

// repeatedOutOfOrder judges each step back among the handouts of a key. An answer has none. From one answer to the
// next, a step back repeats what was not acknowledged, or else it takes a fault, a reset or a change of the members.
func (h *History) repeatedOutOfOrder() (all []Finding) {
	last, previous := map[orderingKey]*Delivery{}, map[*message]*Delivery{}
	for _, d := range h.handouts {
		m, record := d.message, d.message.onlyCopy()
		if m.Key == "" || record == nil || d.handout.Member == "" || m.hasRetry() {
			continue
		}
		before, own := last[m.orderingKey()], previous[m]
		last[m.orderingKey()], previous[m] = d, d
		if before == nil || own == nil || !record.precedes(before.message.onlyCopy()) {
			continue
		}
		if d.sameAnswer(before) || !h.mayRepeat(own, before, d) {
			all = append(all, Findingf(Reordered, "%s has come again at %s, after %s",
				m.ID, h.clock(d.received), before.message.ID))
		}
	}
	return all
}

// mayRepeat reports whether a message may come again after its earlier handout and a later message's handout.
func (h *History) mayRepeat(earlier, later, again *Delivery) bool {
	m := again.message
	since := period{m.handouts[0].handout.Asked, again.received}
	unfinished := earlier.sameAnswer(later) && (earlier.acked.IsZero() || earlier.expiredBy(earlier.acked))
	return unfinished || !h.calm(m.onlyCopy().broker, period{since.from.Add(-holdTime), since.to}) ||
		h.movedIn(m, since) || h.unboundIn(m.Topic, since) || since.meetsAny(h.absences[m.Topic])
}

func (m *message) hasRetry() bool {
	return slices.ContainsFunc(m.records, func(r *seenRecord) bool { return r.Retry })
}

// brokerQueue is a queue in the cluster.
type brokerQueue struct {
	broker string
	Queue
}

// orderedQueue returns the lite topic of a queued record, or else its queue.
func (r *seenRecord) orderedQueue() brokerQueue {
	return brokerQueue{r.broker, r.Places[len(r.Places)-1].Queue}
}

func (r *seenRecord) precedes(other *seenRecord) bool {
	return r.orderedQueue() == other.orderedQueue() && r.Offset < other.Offset
}

// sideBySide returns where two members have worked in one ordered queue at the same time.
func (h *History) sideBySide() (all []Finding) {
	var works []*Delivery
	for _, m := range h.messages {
		if m.Key != "" && m.onlyCopy() != nil && !m.hasRetry() {
			works = append(works, m.deliveries...)
		}
	}
	slices.SortFunc(works, func(a, b *Delivery) int { return cmp.Compare(a.number, b.number) })
	busy := map[brokerQueue][]*Delivery{}
	for _, d := range works {
		q := d.message.onlyCopy().orderedQueue()
		busy[q] = slices.DeleteFunc(busy[q], func(other *Delivery) bool { return !other.ended.After(d.at) })
		for _, other := range busy[q] {
			if other.handout.Member != d.handout.Member && !h.mayOverlap(q, other, d) {
				all = append(all, Findingf(Overlapping, "%s has begun %s at %s, while %s worked on %s from %s to %s",
					d.handout.Member, d.message.ID, h.clock(d.at),
					other.handout.Member, other.message.ID, h.clock(other.at), h.clock(other.ended)))
			}
		}
		busy[q] = append(busy[q], d)
	}
	return all
}

// mayOverlap reports whether one of two members had rightly lost a queue when the other one got it.
func (h *History) mayOverlap(q brokerQueue, first, second *Delivery) bool {
	if second.handout.Asked.Before(first.handout.Asked) && second.received.Before(first.received) {
		first, second = second, first
	}
	between := period{first.handout.Asked, second.received}
	held, isSimple := between.to.Sub(between.from), !first.handout.Until.IsZero()
	switch {
	case between.meetsAny(h.splits): // each of two masters hands the queue out
		return true
	case h.unboundIn(first.message.Topic, between):
		return true
	// A receive that has waited for long may have got its batch last, although it was made first.
	case h.movedIn(first.message, period{between.from, laterOf(first.received, second.received)}):
		return held >= movedHoldTime || second.expiredBy(first.received)
	case h.atRisk(q.broker, between.from, between.to):
		return held >= movedHoldTime
	case isSimple:
		return first.expiredBy(second.received) || second.expiredBy(first.received)
	default:
		return held >= holdTime && !h.calm(q.broker, between)
	}
}
