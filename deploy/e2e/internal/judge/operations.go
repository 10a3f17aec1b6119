package judge

import (
	"cmp"
	"slices"
	"time"
)

// deletion is the time from the call that has deleted a topic until the topic was created again.
type deletion struct {
	topic string
	period
}

// DeleteTopic notes that a topic in use is about to be deleted. recreated notes that it exists again.
func (h *History) DeleteTopic(topic string) (recreated func()) {
	defer h.lock()()
	d := &deletion{topic, period{from: time.Now()}}
	h.cases.deletions = append(h.cases.deletions, d)
	return func() {
		defer h.lock()()
		d.to = time.Now()
	}
}

// deletedWithTopic reports whether a message was sent before its topic was created again.
func (h *History) deletedWithTopic(m *message) bool {
	return slices.ContainsFunc(h.cases.deletions, func(d *deletion) bool {
		return d.topic == m.Topic && (d.to.IsZero() || m.sent.Before(d.to))
	})
}

// undeleted returns the messages of a deleted topic that have come again from its successor. A running group keeps its
// offsets, so its backlog may come. Retries may come too, as those are in a topic of the group.
func (h *History) undeleted() (all []Finding) {
	for _, gone := range h.cases.deletions {
		for _, d := range h.handouts {
			m, record := d.message, d.message.onlyCopy()
			if m.Topic != gone.topic || record == nil || !record.Stored.Before(gone.from) || m.hasRetry() {
				continue
			}
			finished := h.finishedBy(m, record.broker, gone.from)
			if finished && d.handout.Asked.After(gone.to) && changeKept(h.states[record.broker], gone.from) {
				all = append(all, Findingf(OldMessage, "%s has come at %s, although its topic was deleted at %s",
					m.ID, h.clock(d.received), h.clock(gone.from)))
			}
		}
	}
	return all
}

// finishedBy reports whether a broker group must have known at a time that a message was consumed. A restore or a
// forced promotion that loses the acknowledgement returns the message to the backlog.
func (h *History) finishedBy(m *message, broker string, by time.Time) bool {
	return slices.ContainsFunc(m.deliveries, func(d *Delivery) bool {
		known := d.at.Add(holdTime)
		return !d.failed && known.Before(by) && !h.atRisk(broker, d.at, known)
	})
}

// Resend notes that a call which began at a time has resent a dead letter.
func (h *History) Resend(id string, asked time.Time) {
	defer h.lock()()
	h.cases.resends[id] = append(h.cases.resends[id], asked)
}

// Resends returns how often a message has been resent as a dead letter.
func (h *History) Resends(id string) int {
	defer h.lock()()
	return len(h.cases.resends[id])
}

// ResendsOfBatch returns the sum of Resends for a message and the others of its batch.
func (h *History) ResendsOfBatch(id string) (count int) {
	defer h.lock()()
	first := h.byID[id]
	if first == nil {
		return 0
	}
	for resent, times := range h.cases.resends {
		if m := h.byID[resent]; m != nil && m.Topic == first.Topic && m.sent.Equal(first.sent) {
			count += len(times)
		}
	}
	return count
}

// lostResends returns the resent dead letters that have not come again, although their copies are still there.
func (h *History) lostResends() (all []Finding) {
	for _, m := range h.messages {
		resends := h.cases.resends[m.ID]
		if len(resends) == 0 {
			continue
		}
		asked := resends[len(resends)-1]
		if h.deletedWithTopic(m) ||
			slices.ContainsFunc(m.handouts, func(d *Delivery) bool { return !d.received.Before(asked) }) {
			continue
		}
		copyGone := slices.ContainsFunc(m.records, func(r *seenRecord) bool {
			isCopy := r.Retry && !r.Stored.Before(asked.Truncate(time.Millisecond))
			return isCopy && (r.forfeited || r.Offset < h.logsOf(r.broker).removedBy(time.Now()))
		})
		if !copyGone {
			all = append(all, Findingf(ResendLost, "%s was resent at %s, and has not come again", m.ID, h.clock(asked)))
		}
	}
	return all
}

// Drain notes that `tandemctl retire` finds nothing that waits in a broker group.
func (h *History) Drain(broker string) {
	defer h.lock()()
	h.cases.drained[broker] = time.Now()
}

// drainedTooSoon returns the messages that the removal of a drained broker group would have taken from their group:
// those that only this broker group has had, and that were finished only later.
func (h *History) drainedTooSoon() (all []Finding) {
	for _, m := range h.messages {
		record := m.onlyCopy()
		if record == nil || !h.promised(m) || h.passedByReset(m) {
			continue
		}
		drained, retired := h.cases.drained[record.broker]
		if finished := cmp.Or(m.died(), m.consumed()); retired && finished.After(drained) {
			all = append(all, Findingf(DrainedTooSoon, "%s was drained at %s, but its %s was finished only at %s",
				record.broker, h.clock(drained), m.ID, h.clock(finished)))
		}
	}
	return all
}
