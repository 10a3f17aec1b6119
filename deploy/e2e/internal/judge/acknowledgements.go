package judge

import (
	"cmp"
	"slices"
	"time"
)

// record returns the copy of its message that a handout has named, or nil if no log is known to have had it.
func (d *Delivery) record() *seenRecord {
	if d.handout.Stored.IsZero() {
		return d.message.onlyCopy()
	}
	isNamed := func(p Place) bool { return p.Offset == d.handout.Offset }
	var inOtherQueue *seenRecord
	for _, r := range d.message.records {
		switch at := slices.IndexFunc(r.Places, isNamed); {
		case at < 0 || !r.Stored.Equal(d.handout.Stored):
		case r.Places[at].ID == d.handout.QueueID:
			return r
		default: // A lite topic has no queue id.
			inOtherQueue = cmp.Or(inOtherQueue, r)
		}
	}
	return inOtherQueue
}

// undoneAck judges the repeats of each copy of a message, from the first acknowledgement of that copy on.
func (h *History) undoneAck(m *message) []Finding {
	acked := map[*seenRecord]*Delivery{}
	for _, d := range m.deliveries {
		r := d.record()
		switch first := acked[r]; {
		case r == nil:
		case first == nil && !d.acked.IsZero():
			acked[r] = d
		case first != nil && h.mustKnowAck(first, d):
			return []Finding{Findingf(AckUndone, "%s was acknowledged at %s in %s, and has come again at %s",
				m.ID, h.clock(first.acked), r.broker, h.clock(d.at))}
		}
	}
	return nil
}

// StartOldCopy notes that a node starts with the offsets of an earlier time, and may serve consumers by them.
func (h *History) StartOldCopy(broker string, taken time.Time) {
	defer h.lock()()
	h.outdated = append(h.outdated, brokerPeriod{broker, period{taken, time.Now()}})
}

// LeadFromOldCopy notes that a master starts with the tables of an earlier time, and that no peer can recognise that.
func (h *History) LeadFromOldCopy(broker string, taken time.Time) {
	defer h.lock()()
	h.outdatedMasters = append(h.outdatedMasters, brokerPeriod{broker, period{taken, time.Now()}})
}

// oldMasterLacks reports whether a master has started from a copy that may lack a change.
func (h *History) oldMasterLacks(broker string, changed time.Time) bool {
	return slices.ContainsFunc(h.outdatedMasters, func(p brokerPeriod) bool {
		return p.broker == broker && p.meets(period{changed, changed})
	})
}

// oldCopyLacks reports whether an old copy has started by a time, and may lack what was saved in a period.
func (h *History) oldCopyLacks(broker string, saved period, by time.Time) bool {
	return slices.ContainsFunc(h.outdated, func(p brokerPeriod) bool {
		return p.broker == broker && p.meets(saved) && !by.Before(p.to)
	})
}

func (h *History) mustKnowAck(first, again *Delivery) bool {
	m, broker, acked := first.message, first.record().broker, first.acked
	reset := slices.ContainsFunc(h.resets, func(r Reset) bool {
		covered := r.To.Before(acked) && m.sent.Before(r.Asked.Add(resetTime))
		return r.Topic == m.Topic && r.Broker == broker && covered && r.Asked.Before(again.at)
	})
	reset = reset || m.Lite && h.movedIn(m, period{m.handouts[0].handout.Asked, again.received})
	if reset || !again.received.After(acked) || h.atRisk(broker, m.sent, acked.Add(saveTime)) {
		return false
	}
	if h.oldCopyLacks(broker, period{acked, acked.Add(saveTime)}, again.received) || h.followsLostExpiry(first, again) {
		return false
	}
	return ackKept(h.states[broker], acked, again.received) ||
		again.received.Sub(acked) > saveTime && h.calm(broker, period{acked, acked.Add(saveTime)}) && h.movesOffset(first)
}

// followsLostExpiry reports whether a lite message comes again because the promoted log has its lite topic, whose
// expiry has removed the offsets. In COORDINATOR.md, see "A promoted node has not copied a lite topic's expiry".
func (h *History) followsLostExpiry(first, again *Delivery) bool {
	r := first.record()
	if r == nil {
		return false
	}
	expiry := h.expiryOf(r)
	return expiry != nil && h.isLost(expiry) && expiry.Stored.Before(again.received)
}

// isLost reports whether a record is forfeited, or some node has never had it and the others have truncated it.
// A promotion without force forfeits nothing, but it can truncate records that were never confirmed.
func (h *History) isLost(r *seenRecord) bool {
	if r.forfeited || r.kept {
		return r.forfeited
	}
	for _, end := range h.logsOf(r.broker).ends {
		if len(r.beyond(end)) == 0 {
			return false
		}
	}
	return len(r.truncatedBy) < len(h.logsOf(r.broker).ends)
}

// movesOffset reports whether no earlier message of the queue was unfinished at an acknowledgement. Only then is it a
// part of the group's offset, which also a standby and an archive have.
func (h *History) movesOffset(d *Delivery) bool {
	own := d.record()
	return !own.Retry && !slices.ContainsFunc(h.messages, func(m *message) bool {
		return m.Topic == own.Topic && !m.Unwanted && slices.ContainsFunc(m.queued(), func(r *seenRecord) bool {
			return r.precedes(own) && !r.forfeited && !m.settledBy(r, d.acked)
		})
	})
}

// settledBy reports whether by a time the last handout of a copy was acknowledged, or has led to a dead letter.
func (m *message) settledBy(r *seenRecord, t time.Time) bool {
	for _, d := range slices.Backward(m.handouts) {
		if d.record() == r && !d.received.After(t) {
			end := laterOf(d.acked, m.died())
			return !end.Before(d.received) && !end.After(t)
		}
	}
	return false
}
