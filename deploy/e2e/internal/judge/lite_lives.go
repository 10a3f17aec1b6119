package judge

import (
	"slices"
	"strings"
	"time"
)

// A lite topic lives from its first message until a record in the log expires it.

// LiteExpiryTopic has the records that expire lite topics. The ID of such a record lists their queues.
const LiteExpiryTopic = "rmq_sys_TANDEM_LITE_EXPIRY"

// expiryOf returns the record that has ended the life to which a queued record belongs, or nil.
func (h *History) expiryOf(r *seenRecord) *seenRecord {
	for _, expiry := range h.logsOf(r.broker).liteExpiries {
		if expiry.Offset > r.Offset && slices.Contains(strings.Fields(expiry.ID), r.orderedQueue().Topic) &&
			len(r.beyond(expiry)) == 0 {
			return expiry
		}
	}
	return nil
}

// countsRemoval reports whether the cluster must count a lite message that retention has removed soon after a time.
// That takes an offset, a leader that sees the removal while the group subscribes, or a first subscriber that comes
// later. The count goes with an expiry.
func (h *History) countsRemoval(m *message, seen time.Time) bool {
	r := m.onlyCopy()
	if r == nil || h.expiryOf(r) != nil {
		return false
	}
	removal := brokerPeriod{r.broker, period{seen.Add(-saveTime), seen.Add(2 * saveTime)}}
	subscribes := func(member *LiteMember) bool { return member.holds(m.Key, removal) }
	readsThere := func(d *Delivery) bool {
		return d.message.Topic == m.Topic && d.received.Before(seen) && d.message.home() == r.broker
	}
	return h.hadOffset(m, r, seen) || h.hasLateSubscriber(m, r, seen) ||
		h.keepsLeader(r.broker, removal.period) && !h.unboundIn(m.Topic, period{m.sent.Add(-holdTime), removal.to}) &&
			slices.ContainsFunc(h.membersOf(m.Topic), subscribes) && slices.ContainsFunc(h.handouts, readsThere)
}

// hasLateSubscriber reports whether the only group of a lite topic has subscribed to it by name, and has consumed a
// later message under a steady leader after a removal.
func (h *History) hasLateSubscriber(m *message, r *seenRecord, seen time.Time) bool {
	if slices.ContainsFunc(h.audiences, func(a *Audience) bool { return a.topic == m.Topic }) ||
		slices.ContainsFunc(h.membersOf(m.Topic), func(member *LiteMember) bool { return member.group.Wildcard }) {
		return false
	}
	return slices.ContainsFunc(h.byKey[m.orderingKey()], func(other *message) bool {
		later, end := other.onlyCopy(), other.consumed().Add(2*saveTime)
		return later != nil && later.broker == r.broker && r.precedes(later) && other.consumed().After(seen) &&
			h.keepsLeader(r.broker, period{seen.Add(-saveTime), end}) &&
			!h.unboundIn(m.Topic, period{m.sent.Add(-holdTime), end})
	})
}

// expiredAtLoser reports whether an unread lite message has rightly expired by a record that a promotion has lost. The
// offsets of the lite topic's next life may then pass it. See
// services/configsync/internal/groups/lite/expiry/FORMAT.md.
func (h *History) expiredAtLoser(m *message) bool {
	return h.expiredRightly(m) && slices.ContainsFunc(m.queued(), func(r *seenRecord) bool {
		expiry := h.expiryOf(r)
		return expiry != nil && h.isLost(expiry)
	})
}

// expiredRightly reports whether the lite topic of an unread message has expired, and was allowed to. That takes a
// pause of the producer, and a group that has neither an offset nor a subscription there.
func (h *History) expiredRightly(m *message) bool {
	return m.Expiry > 0 && slices.ContainsFunc(m.queued(), func(r *seenRecord) bool {
		expiry := h.expiryOf(r)
		if expiry == nil || expiry.Stored.Sub(r.Stored) < m.Expiry {
			return false
		}
		decision := brokerPeriod{r.broker, period{expiry.Stored.Add(-unsubscribeTime), expiry.Stored}}
		subscribes := func(member *LiteMember) bool { return member.holds(m.Key, decision) }
		return h.unboundIn(m.Topic, decision.period) ||
			!slices.ContainsFunc(h.membersOf(m.Topic), subscribes) && !h.hadOffset(m, r, expiry.Stored)
	})
}

// hadOffset reports whether by a time the group has certainly finished the first message in the life of m's record, or
// has passed m without consuming it.
func (h *History) hadOffset(m *message, record *seenRecord, by time.Time) bool {
	leavesOffset := func(d *Delivery) bool {
		return !d.acked.IsZero() && d.acked.Before(by) && !d.expiredBy(d.acked) &&
			!h.atRisk(record.broker, d.message.sent, by) && ackKept(h.states[record.broker], d.acked, by)
	}
	expiry := h.expiryOf(record)
	for _, other := range h.byKey[m.orderingKey()] {
		r := other.onlyCopy()
		if r == nil || r.forfeited || r.broker != record.broker || h.expiryOf(r) != expiry {
			continue
		}
		passed := record.precedes(r) && m.consumed().IsZero() && !other.consumed().IsZero() && !other.consumed().After(by)
		if passed || r.liteOffset() == 0 && slices.ContainsFunc(other.deliveries, leavesOffset) {
			return true
		}
	}
	return false
}

func (r *seenRecord) liteOffset() int64 { return r.Places[len(r.Places)-1].Offset }

// Retire notes that the operator begins to retire a broker group, so that its lite topics have to move.
func (h *History) Retire(broker string) {
	defer h.lock()()
	h.cases.retiring[broker] = time.Now()
}

// leftHome returns the messages that have gone to another broker group than the one in which their lite topic lived.
func (h *History) leftHome() (all []Finding) {
	last := map[orderingKey]*seenRecord{}
	for _, m := range h.messages {
		r, before := m.onlyCopy(), last[m.orderingKey()]
		if !m.Lite || r == nil || !h.promised(m) || len(r.lacked) > 0 {
			continue
		}
		if last[m.orderingKey()] = r; before == nil || before.broker == r.broker {
			continue
		}
		since, retires := h.cases.retiring[before.broker]
		expiry := h.expiryOf(before)
		if (!retires || since.After(r.Stored)) && (expiry == nil || expiry.Stored.After(r.Stored)) {
			all = append(all, Findingf(KeyMoved, "%s, sent at %s, is in %s, although %s lived in %s",
				m.ID, h.clock(m.sent), r.broker, m.Key, before.broker))
		}
	}
	return all
}
