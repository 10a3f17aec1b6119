package judge

import (
	"cmp"
	"slices"
	"strings"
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
	// Counted has, by topic, how many messages the cluster reports as removed before the group finished them.
	Counted map[string]int64
	// Shared has the topics whose members share each queue, so that a later message may come before an earlier one.
	Shared map[string]bool
	// Gaps says that an archive has a gap, which may have taken the retry of a message that is still stored.
	Gaps bool
}

// Missing returns what has not arrived. It may be asked again while the consumers catch up.
func (h *History) Missing(s Stored) (all []Finding) {
	defer h.lock()()
	var overtaken []*message
	for _, m := range h.messages {
		_, removed := s.Removed[m.ID]
		skipped := m.consumed().IsZero() && !m.lostUnguardedRetry() && !h.passedByReset(m) && !h.expiredRightly(m)
		skipped = skipped && (removed || !s.Gaps || len(m.deliveries) == 0)
		copies := len(s.Copies[m.ID])
		open := copies > 0 && !s.Dead[m.ID] && !m.Unwanted && !h.deletedWithTopic(m)
		owed := open && skipped && !removed && !h.removedByLoser(m, time.Now())
		fate := Fate{Promise: PromiseIf(h.promised(m)), Copies: min(copies, 1), Owed: owed}
		all = append(all, h.judge(m, fate, s)...)
		if open && skipped && removed {
			overtaken = append(overtaken, m)
		}
		if open && !skipped && !removed {
			all = append(all, h.undoneMove(m)...)
		}
		if r, undone := h.undoneReset(m, s); undone && open && !skipped && !removed {
			all = append(all, Findingf(ResetUndone, "%s, sent at %s, has not come again after the reset at %s to %s",
				m.ID, h.clock(m.sent), h.clock(r.Asked), h.clock(r.To)))
		}
	}
	return slices.Concat(all, h.skippedBeforeRemoval(s, overtaken), h.skippedByAudiences(s), h.lostResends())
}

func (h *History) judge(m *message, f Fate, s Stored) []Finding {
	return f.Judge("%s (sent at %s in %d tries, stored in %v, delivered %d times)",
		m.ID, h.clock(m.sent), m.tries, s.Copies[m.ID], len(m.deliveries))
}

// promised reports whether a message must be in a queue in the end.
func (h *History) promised(m *message) bool {
	return !m.confirmed.IsZero() && (m.commit || !m.Transactional) && !m.mayBeLost() &&
		!h.rolledBackByChecker(m) && !h.deletedWithTopic(m)
}

// consumed returns when a listener first succeeded with the message; zero: never.
func (m *message) consumed() time.Time {
	if i := slices.IndexFunc(m.deliveries, func(d *Delivery) bool { return !d.failed }); i >= 0 {
		return m.deliveries[i].at
	}
	return time.Time{}
}

// LastFirstSuccess returns when a message was last consumed for the first time.
func (h *History) LastFirstSuccess() (last time.Time) {
	defer h.lock()()
	for _, m := range h.messages {
		last = laterOf(last, m.consumed())
	}
	return last
}

// Wrong returns what has arrived, or is stored, and should not have.
func (h *History) Wrong(s Stored) (all []Finding) {
	defer h.lock()()
	for _, m := range h.messages {
		copies, first := s.Copies[m.ID], m.consumed()
		fate := Fate{Copies: mostInOneGroup(copies), ExtraCopies: m.tries - 1, Due: m.Due, Appeared: first}
		if m.Once {
			fate.ExtraCopies = min(fate.ExtraCopies, s.Outlived[m.ID])
		}
		if m.Transactional && !m.commit {
			fate.Promise, fate.Consumed = Withdrawn, len(m.deliveries)
		}
		all = append(all, h.judge(m, fate, s)...)
		if s.Dead[m.ID] {
			all = append(all, h.deadTooSoon(m)...)
		}
		all = append(all, h.undoneAck(m)...)
	}
	return slices.Concat(all, h.outOfOrder(s), h.passedOver(), h.wrongInLiteTopics(), h.wrongInCases())
}

func mostInOneGroup(brokers []string) (most int) {
	counts := map[string]int{}
	for _, b := range brokers {
		counts[b]++
		most = max(most, counts[b])
	}
	return most
}

// died returns by when the first dead letter of a message was stored; zero: no log has had one.
func (m *message) died() time.Time {
	for _, r := range m.records {
		if strings.HasPrefix(r.Topic, "%DLQ%") {
			return r.Stored.Add(time.Millisecond) // the time of a record is rounded down
		}
	}
	return time.Time{}
}

// deadTooSoon judges a dead letter. As in RocketMQ, an answer that was lost can count as an attempt.
func (h *History) deadTooSoon(m *message) []Finding {
	alive := period{m.sent, cmp.Or(m.died(), time.Now())}
	attempts := count(m.deliveries, func(d *Delivery) bool { return !d.at.After(alive.to) }) +
		count(m.handouts, func(d *Delivery) bool {
			return !d.received.After(alive.to) && (d.at.IsZero() || d.at.After(alive.to))
		})
	if attempts+count(h.misses[m.Topic], alive.meets) >= max(m.Attempts, 1) {
		return nil
	}
	return []Finding{Findingf(DeadTooSoon, "%s, sent at %s, is a dead letter after %d attempts",
		m.ID, h.clock(m.sent), attempts)}
}

func count[T any](all []T, counts func(T) bool) (n int) {
	for _, one := range all {
		if counts(one) {
			n++
		}
	}
	return n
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
