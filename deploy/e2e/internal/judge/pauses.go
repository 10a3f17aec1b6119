package judge

import (
	"slices"
	"time"
)

// Disturbances judges the producer of a topic from a time on until now. None of its sends may have failed in all its
// tries, or have taken longer than a bound.
func (h *History) Disturbances(topic string, from time.Time, bound time.Duration) (all []Finding) {
	defer h.lock()()
	for _, m := range h.messages {
		switch {
		case m.Topic != topic || m.sent.Before(from) || time.Since(m.sent) <= bound:
		case m.confirmed.IsZero():
			all = append(all, Findingf(Noticed, "the send of %s at %s has failed", m.ID, h.clock(m.sent)))
		case m.confirmed.Sub(m.sent) > bound:
			all = append(all, Findingf(Noticed, "the send of %s has taken from %s to %s",
				m.ID, h.clock(m.sent), h.clock(m.confirmed)))
		}
	}
	return all
}

// Pauses judges the group of a topic from a time on until now. After each confirmed send it has to get some message
// within a bound, unless it is away, or still has one to finish.
func (h *History) Pauses(topic string, from time.Time, bound time.Duration) (all []Finding) {
	defer h.lock()()
	own := slices.DeleteFunc(slices.Clone(h.handouts), func(d *Delivery) bool { return d.message.Topic != topic })
	for _, m := range h.messages {
		if m.Topic != topic || m.confirmed.Before(from) || m.Transactional || !m.Due.IsZero() {
			continue
		}
		wait := period{m.sent, m.confirmed.Add(bound)}
		busy := slices.ContainsFunc(own, func(d *Delivery) bool {
			return wait.meets(period{d.received, d.received}) || wait.meets(period{d.received, d.ended})
		})
		if !busy && time.Now().After(wait.to) && !wait.meetsAny(h.absences[topic]) {
			all = append(all, Findingf(Noticed, "%s was confirmed at %s, and its group has got nothing for %v",
				m.ID, h.clock(m.confirmed), bound))
		}
	}
	return all
}
