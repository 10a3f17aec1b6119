package judge

import (
	"slices"
	"time"
)

// Stored is what the logs have at the end, and what they had before retention removed it.
type Stored struct {
	// Copies has, for each message in a queue of its topic, the broker group of each copy.
	Copies map[string][]string
	// Dead are the dead letters.
	Dead map[string]bool
	// Removed are the messages among Copies of which retention has removed every copy.
	Removed map[string]Removal
	// Outlived counts the copies of a message that retention may have removed before its next copy was stored.
	Outlived map[string]int
	// Counted has, by topic, how many messages the cluster reports as removed before the group finished them. It lacks
	// the topics whose consumers commit offsets themselves, as the manual promises no exact count for these.
	Counted map[string]int64
	// Gaps says that an archive has a gap, which may have taken the retry of a message that is still stored.
	Gaps bool
}

// Missing returns what has not arrived. It may be asked again while the consumers catch up.
func (h *History) Missing(s Stored) (all []Finding) {
	defer h.lock()()
	var overtaken []*message
	for _, m := range h.messages {
		_, removed := s.Removed[m.ID]
		skipped := m.consumed().IsZero() && !h.retryAtRisk(m) && !h.passedByReset(m) && !h.mayHaveExpired(m, s)
		skipped = skipped && (removed || !s.Gaps || len(m.deliveries) == 0)
		switch r, undone := h.undoneReset(m); {
		case len(s.Copies[m.ID]) == 0:
			if h.promised(m) {
				all = append(all, Findingf(Lost, "%s, confirmed at %s, is in no queue", m.ID, h.clock(m.confirmed)))
			}
		case s.Dead[m.ID]:
		case removed:
			if skipped {
				overtaken = append(overtaken, m)
			}
		case skipped:
			all = append(all, Findingf(Skipped, "%s, sent at %s, is in %s and was not consumed; it has come %d times",
				m.ID, h.clock(m.sent), s.Copies[m.ID][0], len(m.deliveries)))
		case undone:
			all = append(all, Findingf(ResetUndone, "%s, sent at %s, has not come again after the reset at %s to %s",
				m.ID, h.clock(m.sent), h.clock(r.Asked), h.clock(r.To)))
		}
	}
	return slices.Concat(all, h.skippedBeforeRemoval(s, overtaken), h.skippedByAudiences(s))
}

// promised reports whether a message must be in a queue in the end.
func (h *History) promised(m *message) bool {
	return !m.confirmed.IsZero() && (m.commit || !m.Transactional) && !h.atRisk(m.sent, m.confirmed)
}

// consumed returns when a listener first succeeded with the message; zero: never.
func (m *message) consumed() time.Time {
	if i := slices.IndexFunc(m.deliveries, func(d *Delivery) bool { return !d.failed }); i >= 0 {
		return m.deliveries[i].at
	}
	return time.Time{}
}

// retryAtRisk reports whether the copy may be lost that was made of a message after a failure.
func (h *History) retryAtRisk(m *message) bool {
	return slices.ContainsFunc(m.deliveries, func(d *Delivery) bool { return h.atRisk(d.at, d.at.Add(time.Minute)) })
}

// passedByReset reports whether a reset may have taken a group that had lag past the message.
func (h *History) passedByReset(m *message) bool {
	return slices.ContainsFunc(h.resets, func(r Reset) bool { return r.Topic == m.Topic && !m.sent.After(r.To) })
}

// undoneReset returns a reset after which the message should have come again, and has not.
func (h *History) undoneReset(m *message) (Reset, bool) {
	for i, r := range h.resets {
		covered := r.Saved && r.Topic == m.Topic && m.sent.After(r.To) && h.promised(m) && m.confirmed.Before(r.Asked)
		if covered && !slices.ContainsFunc(m.deliveries, func(d *Delivery) bool { return !d.at.Before(r.Asked) }) &&
			!h.atRisk(r.Asked, r.Asked) && !passedByNext(h.resets[i+1:], m) {
			return r, true
		}
	}
	return Reset{}, false
}

// passedByNext reports whether the next reset of a message's topic has taken the group forward past the message.
func passedByNext(later []Reset, m *message) bool {
	i := slices.IndexFunc(later, func(r Reset) bool { return r.Topic == m.Topic })
	return i >= 0 && later[i].Forward && !m.sent.After(later[i].To)
}

// Wrong returns what has arrived, or is stored, and should not have.
func (h *History) Wrong(s Stored) (all []Finding) {
	defer h.lock()()
	last := map[[2]string]*message{} // the last promised message of each topic and key
	for _, m := range h.messages {
		copies, first := s.Copies[m.ID], m.consumed()
		if n := mostInOneGroup(copies); n > m.tries || n-s.Outlived[m.ID] > 1 && m.Once {
			all = append(all, Findingf(StoredTwice, "%s, sent at %s in %d tries, is stored in %v",
				m.ID, h.clock(m.sent), m.tries, copies))
		}
		if first.IsZero() {
			continue
		}
		if first.Before(m.Due) {
			all = append(all, Findingf(Early, "%s is due at %s, and has come at %s",
				m.ID, h.clock(m.Due), h.clock(first)))
		}
		if m.Transactional && !m.commit {
			all = append(all, Findingf(Uncommitted, "%s has come at %s", m.ID, h.clock(first)))
		}
		// A lite topic goes on after a dead letter, so a late success with that message has no place in the order.
		givenUp := m.Expiry > 0 && s.Dead[m.ID]
		if key := [2]string{m.Topic, m.Key}; m.Key != "" && h.promised(m) && !givenUp {
			if before := last[key]; before != nil && before.order() > m.order() {
				all = append(all, Findingf(Reordered, "%s has come at %s, before %s", m.ID, h.clock(first), before.ID))
			}
			last[key] = m
		}
		if len(copies) == 1 && m.tries == 1 {
			all = append(all, h.undoneAck(m, copies[0])...)
		}
	}
	return append(all, h.unsubscribed()...)
}

func mostInOneGroup(brokers []string) (most int) {
	counts := map[string]int{}
	for _, b := range brokers {
		counts[b]++
		most = max(most, counts[b])
	}
	return most
}

// order is the place of a consumed message's first success among all deliveries. A batch's deliveries have one time.
func (m *message) order() int {
	return m.deliveries[slices.IndexFunc(m.deliveries, func(d *Delivery) bool { return !d.failed })].number
}

// resetTime is how long after its call a reset may take effect.
const resetTime = 30 * time.Second

// undoneAck judges the repeats of a message that has one copy. It leaves out those that have failed at first.
func (h *History) undoneAck(m *message, broker string) []Finding {
	acked := m.deliveries[0].acked
	if acked.IsZero() || len(m.deliveries) == 1 {
		return nil
	}
	for _, again := range m.deliveries[1:] {
		reset := slices.ContainsFunc(h.resets, func(r Reset) bool {
			covered := r.To.Before(acked) && m.sent.Before(r.Asked.Add(resetTime))
			return r.Topic == m.Topic && covered && r.Asked.Before(again.at)
		})
		if !reset && !h.atRisk(m.sent, acked.Add(saveTime)) && ackKept(h.states[broker], acked, again.at) {
			return []Finding{Findingf(AckUndone, "%s was acknowledged at %s in %s, and has come again at %s",
				m.ID, h.clock(acked), broker, h.clock(again.at))}
		}
	}
	return nil
}

// oldAge is how long before its creation a group may start: a new master's last messages may not be readable yet.
const oldAge = 15 * time.Second

// DeliverToLatest judges a delivery to a group with consume.from=latest that was created at a time.
func (h *History) DeliverToLatest(id, group string, created time.Time) []Finding {
	defer h.lock()()
	if at := h.byID[id].confirmed; !at.IsZero() && created.Sub(at) > oldAge && h.byID[id].tries == 1 {
		return []Finding{Findingf(OldMessage, "%s, created at %s, has got %s, confirmed at %s",
			group, h.clock(created), id, h.clock(at))}
	}
	return nil
}
