package judge

import (
	"slices"
	"strings"
	"time"
)

const (
	// readableWithin is how long after its confirmation the coordinator knows of a message.
	readableWithin = time.Second
	// lostAnswerTime is for how long the messages of a lost answer can stay invisible.
	lostAnswerTime = time.Minute
	// unsentTime is for how long they stay invisible if the answer has not even reached a proxy.
	unsentTime = 10 * time.Second
)

// passedOver returns each message that has waited while its broker group handed out a less urgent one. It compares
// first deliveries, as a retry waits for its time.
func (h *History) passedOver() (all []Finding) {
	var firsts []*Delivery
	for _, d := range h.handouts {
		if m := d.message; m.Prioritized && m.handouts[0] == d && m.onlyCopy() != nil && d.handout.Attempt == 1 {
			firsts = append(firsts, d)
		}
	}
	for i, urgent := range firsts {
		if j := slices.IndexFunc(firsts[:i], func(d *Delivery) bool { return h.mustPrecede(urgent, d) }); j >= 0 {
			all = append(all, Findingf(PassedOver, "%s, confirmed at %s, has come at %s, after the less urgent %s at %s",
				urgent.message.ID, h.clock(urgent.message.confirmed), h.clock(urgent.received),
				firsts[j].message.ID, h.clock(firsts[j].received)))
		}
	}
	return all
}

// mustPrecede reports whether a message was more urgent than one that has come earlier, and was ready then.
func (h *History) mustPrecede(urgent, earlier *Delivery) bool {
	m, asked := urgent.message, earlier.handout.Asked
	if m.Topic != earlier.message.Topic || m.Priority <= earlier.message.Priority || !earlier.accepts(m) ||
		m.confirmed.IsZero() || asked.Sub(m.confirmed) < readableWithin {
		return false
	}
	record, other := m.onlyCopy(), earlier.message.onlyCopy()
	// Priorities above the highest one share the last queue with it.
	bothHighest := record.Places[0].ID == other.Places[0].ID && other.Places[0].ID > 0
	if record.broker != other.broker || bothHighest {
		return false
	}
	if urgent.sameAnswer(earlier) {
		return true
	}
	receive := period{asked, earlier.received}
	inFlight := urgent.handout.Asked.Before(receive.to) || slices.ContainsFunc(h.misses[m.Topic], func(p period) bool {
		return p.to.After(m.sent) && p.meets(period{asked.Add(-lostAnswerTime), receive.to})
	}) || h.hasJustWoken(record.broker, asked)
	// A stand-in or a second master may lack the message.
	elsewhere := slices.ContainsFunc(around(h.states[record.broker], receive.from, receive.to), func(s State) bool {
		return s.StandIn || len(s.Leaders) != 1
	})
	// A promoted node cannot hand out a message that only a later promotion has brought back.
	elsewhere = elsewhere || receive.meetsAny(record.lacked)
	return !inFlight && !elsewhere && !h.waitsForArchive(record, receive) && !h.passedByReset(m)
}

// hasJustWoken reports whether the leader of a broker group has returned from a silence within unsentTime before a
// time. It cannot see the age of the requests that have lain unread meanwhile, and leases messages to them.
func (h *History) hasJustWoken(broker string, at time.Time) bool {
	var leaders []string
	wasSilent := false
	for _, s := range around(h.states[broker], time.Time{}, at) {
		if wasSilent && len(s.Leaders) > 0 && slices.Equal(s.Leaders, leaders) && at.Sub(s.at) < unsentTime {
			return true
		}
		if wasSilent = len(s.Leaders) == 0; !wasSilent {
			leaders = s.Leaders
		}
	}
	return false
}

// waitsForArchive reports whether the queue of a record has had a message that had left the local log, to hand out or
// to copy to the dead letters. A queue pauses while the archive is asked, and the other queues go on.
func (h *History) waitsForArchive(record *seenRecord, receive period) bool {
	inQueue := func(r *seenRecord) bool { return r.orderedQueue() == record.orderedQueue() }
	isLaterDeadLetter := func(r *seenRecord) bool {
		return strings.HasPrefix(r.Topic, "%DLQ%") && r.Stored.Add(time.Millisecond).After(receive.from)
	}
	return slices.ContainsFunc(h.handouts, func(d *Delivery) bool {
		isReadLater := d.received.After(receive.from) || slices.ContainsFunc(d.message.records, isLaterDeadLetter)
		return d.message.Topic == record.Topic && isReadLater &&
			slices.ContainsFunc(d.message.queued(), inQueue) && h.removedBy(d.message, receive.to)
	})
}
