package judge

import (
	"slices"
	"time"
)

// This file finds the consumers that are behind the local log, as only those may wait for the bucket.

// RemovedSince reports whether retention has removed a record that was stored from a time on.
func (h *History) RemovedSince(t time.Time) bool {
	defer h.lock()()
	for _, l := range h.logs {
		first := l.removedBy(time.Now())
		for _, r := range l.records {
			if r.Offset < first && !r.Stored.Before(t) {
				return true
			}
		}
	}
	return false
}

// Position returns when the message was sent that the group of a topic has got last, or an older one that is still to
// come from the archive. It is zero if there is none, or if a reset or a promotion may have moved the group since.
func (h *History) Position(topic string) time.Time {
	defer h.lock()()
	for _, d := range slices.Backward(h.handouts) {
		if d.message.Topic != topic {
			continue
		}
		keepsOffsets := func(broker string) bool {
			since := around(h.states[broker], d.received, time.Now())
			return !slices.ContainsFunc(since, func(s State) bool { return s.Forfeited })
		}
		if h.resetIn(topic, period{d.received, time.Now()}) || !h.atAllBrokers(keepsOffsets) {
			break
		}
		position := d.message.sent
		for _, r := range h.removedAhead(topic, time.Now()) {
			position = earlierOf(position, r.Stored)
		}
		return position
	}
	return time.Time{}
}

// removedAhead returns the records that had left the local log at a time, before the group of their topic had got them
// or any later message of their queues.
func (h *History) removedAhead(topic string, at time.Time) (ahead []*seenRecord) {
	var reached []*seenRecord
	for _, m := range h.messages {
		switch {
		case m.Topic != topic:
		case len(m.handouts) > 0 && !m.handouts[0].received.After(at):
			reached = append(reached, m.queued()...)
		case !m.Unwanted && h.removedBy(m, at):
			ahead = append(ahead, m.queued()...)
		}
	}
	return slices.DeleteFunc(ahead, func(r *seenRecord) bool {
		return r.forfeited || slices.ContainsFunc(reached, r.precedes)
	})
}

// needsArchive reports whether in a period the group of a topic was still to get a message that had left the local log.
func (h *History) needsArchive(topic string, p period) bool {
	return slices.ContainsFunc(h.messages, func(m *message) bool {
		if m.Topic != topic || m.Lite || m.Unwanted || !h.removedBy(m, p.to) {
			return false
		}
		if n := len(m.handouts); n > 0 {
			return m.handouts[n-1].received.After(p.from)
		}
		return h.promised(m) && !h.passedByReset(m)
	})
}
