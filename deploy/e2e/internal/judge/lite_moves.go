package judge

import (
	"slices"
	"time"
)

// LiteStart is the place from which a lite group is to go on. At most one of its fields is set, and its zero value is
// the first message.
type LiteStart struct {
	Offset int64
	Time   time.Time
	// Tail is the number of messages before the end.
	Tail *int
}

// liteMove is an operator's reset of a lite group, or the offset option of a subscription.
type liteMove struct {
	*liteCall
	parent string
	start  LiteStart
}

// MoveLite notes that a call is about to move the group of a parent topic in some lite topics, or without names in all
// that it reads. answered notes whether all broker groups have confirmed that.
func (h *History) MoveLite(parent string, start LiteStart, liteTopics ...string) (answered func(ok bool)) {
	defer h.lock()()
	c, answered := h.newLiteCall(liteTopics)
	h.cases.moves = append(h.cases.moves, liteMove{c, parent, start})
	return answered
}

// movesOf returns the moves in the lite topic of a message.
func (h *History) movesOf(m *message) (all []liteMove) {
	if !m.Lite {
		return nil
	}
	for _, move := range h.cases.moves {
		if move.parent == m.Topic && (len(move.names) == 0 || slices.Contains(move.names, m.Key)) {
			all = append(all, move)
		}
	}
	return all
}

// mayPass reports whether a move may have taken the group beyond a message.
func (h *History) mayPass(move liteMove, m *message) bool {
	return slices.ContainsFunc(m.queued(), func(r *seenRecord) bool {
		end := h.endOf(move.liteCall, r.broker)
		return h.precedesStart(move.start, m, r, func(_ *message, r *seenRecord) bool { return !r.Stored.After(end) })
	})
}

// precedesStart reports whether a record of m lies before a start, in a lite topic with the records that has accepts.
func (h *History) precedesStart(start LiteStart, m *message, r *seenRecord, has func(*message, *seenRecord) bool) bool {
	if !has(m, r) {
		return false
	}
	if start.Tail == nil {
		return r.liteOffset() < start.Offset || r.Stored.Before(start.Time)
	}
	later := 0
	for _, other := range h.byKey[m.orderingKey()] {
		later += count(other.queued(), func(next *seenRecord) bool {
			return has(other, next) && (r.precedes(next) || next.broker != r.broker && next.Stored.After(r.Stored))
		})
	}
	return later >= *start.Tail
}

// skippedByMove reports whether a move may have passed a message before a listener had succeeded with it.
func (h *History) skippedByMove(m *message) bool {
	return slices.ContainsFunc(h.movesOf(m), func(move liteMove) bool {
		return (m.consumed().IsZero() || !m.consumed().Before(move.from)) && h.mayPass(move, m)
	})
}

// movedIn reports whether the operator or a member may have moved the group in the queue of a message in a period.
func (h *History) movedIn(m *message, p period) bool {
	return h.resetIn(m.Topic, p) || slices.ContainsFunc(h.movesOf(m), func(move liteMove) bool {
		return p.meets(period{move.from, h.endOfMove(move, m.home()).Add(movedHoldTime)})
	})
}

func (h *History) endOfMove(move liteMove, broker string) time.Time {
	return h.lastEffect(broker, move.from, h.endOf(move.liteCall, broker))
}

// home returns the broker group of a message's first copy.
func (m *message) home() string {
	if all := m.queued(); len(all) > 0 {
		return all[0].broker
	}
	return ""
}

// isBinding reports whether a move has certainly found a message in its lite topic, and no fault may have undone it.
func (h *History) isBinding(move liteMove, m *message) bool {
	r := m.onlyCopy()
	if r == nil || !move.ok || !h.promised(m) || !m.confirmed.Before(move.from) {
		return false
	}
	saving := period{move.from, move.to.Add(saveTime)}
	if expiry := h.expiryOf(r); expiry != nil && expiry.Stored.Before(saving.to) {
		return false
	}
	return h.calm(r.broker, saving) && !h.atRisk(r.broker, saving.from, saving.to)
}

// laterMoves returns the other moves in m's lite topic that may have taken effect after a move.
func (h *History) laterMoves(move liteMove, m *message) []liteMove {
	return slices.DeleteFunc(h.movesOf(m), func(other liteMove) bool {
		return other.liteCall == move.liteCall || h.endOfMove(other, m.home()).Before(move.from)
	})
}

// replays reports whether a message has to come after a move, even if it was consumed before.
func (h *History) replays(move liteMove, m *message) bool {
	passes := func(move liteMove) bool { return h.mayPass(move, m) }
	return m.Topic == move.parent && slices.Contains(h.movesOf(m), move) && h.isBinding(move, m) && !passes(move) &&
		!slices.ContainsFunc(h.laterMoves(move, m), passes) && !h.expiredRightly(m)
}

// undoneMove returns the first move after which a stored message should have come again, and has not.
func (h *History) undoneMove(m *message) []Finding {
	for _, move := range h.movesOf(m) {
		again := func(d *Delivery) bool { return !d.at.Before(move.from) }
		if !slices.ContainsFunc(m.deliveries, again) && h.replays(move, m) {
			return []Finding{Findingf(ResetUndone, "%s, sent at %s, has not come again after the move in %s at %s",
				m.ID, h.clock(m.sent), m.Key, h.clock(move.from))}
		}
	}
	return nil
}

// mayNameOtherPart reports whether the numeric offset of a move may refer to a part of a message's lite topic in
// another broker group, which had reached that offset first (deploy/docs/guides/lite-topics.md).
func (h *History) mayNameOtherPart(move liteMove, m *message) bool {
	own := m.onlyCopy()
	reachedFirst := func(r *seenRecord) bool {
		if expiry := h.expiryOf(r); expiry != nil && expiry.Stored.Before(move.from) {
			return false
		}
		return r.broker != own.broker && r.liteOffset()+1 >= move.start.Offset && !r.Stored.After(own.Stored)
	}
	return move.start.Offset > 0 && slices.ContainsFunc(h.byKey[m.orderingKey()], func(other *message) bool {
		return slices.ContainsFunc(other.queued(), reachedFirst)
	})
}

// beforeStart returns the messages that have come although a move in their lite topic had passed them.
func (h *History) beforeStart() (all []Finding) {
	for _, d := range h.handouts {
		m := d.message
		for _, move := range h.movesOf(m) {
			if len(move.names) == 0 || !move.to.Before(d.handout.Asked) || m.hasRetry() || !h.isBinding(move, m) ||
				h.mayNameOtherPart(move, m) {
				continue
			}
			found := func(other *message, _ *seenRecord) bool { return h.isBinding(move, other) }
			overrides := func(other liteMove) bool { return !other.from.After(d.received) }
			if h.precedesStart(move.start, m, m.onlyCopy(), found) &&
				h.obeyed(move.liteCall, m.home(), d.received) && !slices.ContainsFunc(h.laterMoves(move, m), overrides) {
				all = append(all, Findingf(OldMessage, "%s has come at %s, although the move in %s at %s had passed it",
					m.ID, h.clock(d.received), m.Key, h.clock(move.from)))
			}
		}
	}
	return all
}
