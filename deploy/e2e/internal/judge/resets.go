package judge

import (
	"slices"
	"time"
)

// resetTime is how long after its call a reset may take effect.
const resetTime = 30 * time.Second

// Reset sets the consumer group of a topic to a time, in one broker group.
type Reset struct {
	Broker, Topic string
	To            time.Time
	// Asked is when the call began.
	Asked time.Time
	// Saved says that all nodes of the broker group have it.
	Saved bool
	// Unanswered says that the call has failed in a way that leaves its effect open.
	Unanswered bool
	// Moves are in its answer, by the id of the queue.
	Moves map[int32]Move
}

// Move is the offset of a group in a queue before and after a reset.
type Move struct{ From, To int64 }

// Reset notes a reset that has taken effect, or may have.
func (h *History) Reset(r Reset) {
	defer h.lock()()
	h.resets = append(h.resets, r)
}

// passes reports whether the reset has taken the group forward past a message, or may have.
func (r Reset) passes(m *message) bool {
	return r.Topic == m.Topic && slices.ContainsFunc(m.queued(), func(record *seenRecord) bool {
		at := record.Places[0]
		moved := r.Moves[at.ID].From <= at.Offset && at.Offset < r.Moves[at.ID].To
		return record.broker == r.Broker && !record.Stored.After(r.To) && (moved || r.Unanswered)
	})
}

func passedByAny(resets []Reset, m *message) bool {
	return slices.ContainsFunc(resets, func(r Reset) bool { return r.passes(m) })
}

func (h *History) passedByReset(m *message) bool {
	return passedByAny(h.resets, m) || h.skippedByMove(m)
}

// mustReplay reports whether a message has to come again after the reset with an index.
func (h *History) mustReplay(i int, m *message, s Stored) bool {
	r := h.resets[i]
	return r.Saved && r.Topic == m.Topic && m.sent.After(r.To) && h.promised(m) && m.confirmed.Before(r.Asked) &&
		slices.Contains(s.Copies[m.ID], r.Broker) && !h.atRisk(r.Broker, r.Asked, r.Asked) &&
		!passedByAny(h.resets[i+1:], m)
}

// undoneReset returns a reset after which the message should have come again, and has not.
func (h *History) undoneReset(m *message, s Stored) (Reset, bool) {
	for i, r := range h.resets {
		again := func(d *Delivery) bool { return !d.at.Before(r.Asked) }
		if h.mustReplay(i, m, s) && !slices.ContainsFunc(m.deliveries, again) {
			return r, true
		}
	}
	return Reset{}, false
}

// resetIn reports whether a reset of a topic may have taken effect in a period.
func (h *History) resetIn(topic string, p period) bool {
	return slices.ContainsFunc(h.resets, func(r Reset) bool {
		return r.Topic == topic && p.meets(period{r.Asked, h.lastEffect(r.Broker, r.Asked, r.Asked.Add(resetTime))})
	})
}

// lastEffect extends the time until which a reset may take effect, if the loser of a promotion may have made it. The
// winner takes such a reset over when the loser returns.
func (h *History) lastEffect(broker string, asked, until time.Time) time.Time {
	for _, risk := range h.risks[broker] {
		if at := (period{asked, asked}); risk.meets(at) && !h.calm(broker, at) {
			until = laterOf(until, risk.to)
		}
	}
	return until
}
