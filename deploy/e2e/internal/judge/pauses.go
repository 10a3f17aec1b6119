package judge

import (
	"cmp"
	"slices"
	"time"
)

// FailSend notes that a producer's library has reported a failure to its application, with or without a try.
func (h *History) FailSend(topic string) {
	defer h.lock()()
	h.failedSends[topic] = append(h.failedSends[topic], time.Now())
}

// Disturbances judges the producer of a topic from a time on until now. None of its sends may have failed in all its
// tries, or have taken longer than a bound.
func (h *History) Disturbances(topic string, from time.Time, bound time.Duration) []Finding {
	all := h.SlowSends(topic, from, bound)
	defer h.lock()()
	for _, at := range h.failedSends[topic] {
		if !at.Before(from) {
			all = append(all, Findingf(Noticed, "a send to %s has failed at %s", topic, h.clock(at)))
		}
	}
	return all
}

// SlowSends returns the confirmed sends to a topic, from a time on, that have taken longer than a bound.
func (h *History) SlowSends(topic string, from time.Time, bound time.Duration) (all []Finding) {
	defer h.lock()()
	for _, m := range h.messages {
		if m.Topic == topic && !m.sent.Before(from) && m.confirmed.Sub(m.sent) > bound {
			all = append(all, Findingf(Noticed, "the send of %s has taken from %s to %s",
				m.ID, h.clock(m.sent), h.clock(m.confirmed)))
		}
	}
	return all
}

// Pauses judges the group of a topic from a time on until now. After each confirmed send it has to get some message
// within a bound, unless it is away, is being reset, or still has one to finish. Until the last mishap of the bucket,
// it may also wait for an archived message.
func (h *History) Pauses(topic string, from, mishap time.Time, bound time.Duration) (all []Finding) {
	defer h.lock()()
	own := slices.DeleteFunc(slices.Clone(h.handouts), func(d *Delivery) bool { return d.message.Topic != topic })
	for _, m := range h.messages {
		if m.Topic != topic || m.confirmed.Before(from) || m.Transactional || m.Unwanted || !m.Due.IsZero() {
			continue
		}
		wait := period{m.sent, m.confirmed.Add(bound)}
		busy := slices.ContainsFunc(own, func(d *Delivery) bool { return wait.meets(d.occupies()) })
		busy = busy || m.Lite && h.liteTopicRests(m, wait) || m.confirmed.Before(mishap) && h.needsArchive(topic, wait)
		if !busy && time.Now().After(wait.to) && !wait.meetsAny(h.absences[topic]) && !h.movedIn(m, wait) {
			all = append(all, Findingf(Noticed, "%s was confirmed at %s, and its group has got nothing for %v",
				m.ID, h.clock(m.confirmed), bound))
		}
	}
	return all
}

// liteTopicRests reports whether the lite topic of a message may lack a subscriber in a period, or wait for a batch.
func (h *History) liteTopicRests(m *message, p period) bool {
	holdsBatch := func(member *LiteMember) bool {
		return h.inFlight(m.orderingKey(), member.group, brokerPeriod{m.home(), p})
	}
	return m.Unattended || h.unboundIn(m.Topic, period{p.from.Add(-holdTime), p.to}) ||
		slices.ContainsFunc(h.membersOf(m.Topic), holdsBatch)
}

// occupies returns for how long a delivery may keep its group from getting more. An ordered queue also waits for the
// retry of a failed message.
func (d *Delivery) occupies() period {
	if d.message.Key != "" && d.failed {
		if success := d.message.firstSuccess(d.received); success != nil {
			return period{d.received, success.ended}
		}
		return period{d.received, laterOf(d.received, cmp.Or(d.message.died(), time.Now()))}
	}
	return period{d.received, cmp.Or(d.ended, d.received)}
}
