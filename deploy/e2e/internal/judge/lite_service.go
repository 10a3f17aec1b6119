package judge

import (
	"cmp"
	"slices"
	"time"
)

// This file demands service for each member and each lite topic. It judges only the receives that a sound proxy has
// answered, so the time that a client needs to find such a proxy does not matter.

const (
	// recoveryTime is the time after a failover from which lite topics are served, also if a proxy has crashed.
	recoveryTime = 20 * time.Second
	// A batch that is not acknowledged blocks its lite topic for these times at most, with its suspension or renewal.
	simpleBatchTime, pushBatchTime = 20 * time.Second, 50 * time.Second
	// waitBound is for how long a receive may wait beside a message that is ready.
	waitBound = 3 * time.Second
	// turnsBound is how many answers in a row a simple consumer may get without the broker group of such a message.
	turnsBound = 8
)

func (g LiteGroup) batchTime() time.Duration {
	if g.Push {
		return pushBatchTime
	}
	return simpleBatchTime
}

// withheld returns the messages that were ready while a subscriber asked in vain.
func (h *History) withheld() (all []Finding) {
	for _, m := range h.messages {
		r := m.onlyCopy()
		if !m.Lite || r == nil || len(r.lacked) > 0 || !h.promised(m) || m.lostRetry() || h.skippedByMove(m) {
			continue
		}
		waits := period{m.confirmed, earlierOf(cmp.Or(m.consumed(), time.Now()), cmp.Or(m.died(), time.Now()))}
		if expiry := h.expiryOf(r); expiry != nil {
			waits.to = earlierOf(waits.to, expiry.Stored)
		}
		for _, member := range h.membersOf(m.Topic) {
			all = append(all, member.askedInVain(m, waits)...)
		}
	}
	return all
}

func (m *LiteMember) askedInVain(waiting *message, waits period) []Finding {
	h, home, turns := m.history, waiting.home(), 0
	fromHome := func(other *message) bool { return other.home() == home }
	for _, a := range m.answers {
		// A push consumer has a receive for each broker group.
		if m.group.Push && a.broker != home || a.from.Before(h.cases.joined[home]) {
			continue
		}
		end := period{laterOf(a.from, a.to.Add(-waitBound)), a.to}
		if !end.within(waits) || !a.proxyIsSound || !m.mustGet(waiting, brokerPeriod{home, end}) {
			turns = 0
			continue
		}
		if turns++; slices.ContainsFunc(a.messages, fromHome) {
			turns = 0
		}
		if turns > turnsBound || end.to.Sub(end.from) >= waitBound {
			return []Finding{Findingf(Withheld, "%s has waited in %s of %s since %s, and %s has not got it at %s",
				waiting.ID, waiting.Key, home, h.clock(waits.from), m.name, h.clock(a.to))}
		}
	}
	return nil
}

// mustGet reports whether nothing can have kept the lite topic of an unfinished message from the member in a period.
func (m *LiteMember) mustGet(waiting *message, at brokerPeriod) bool {
	h := m.history
	recent := period{at.from.Add(-m.group.batchTime()), at.to}
	return h.owesService(at, m.group.batchTime()) && m.holds(waiting.Key, at) && !h.removedBy(waiting, at.to) &&
		!recent.meetsAny(h.misses[waiting.Topic]) && !h.unboundIn(waiting.Topic, recent) &&
		!h.movedIn(waiting, at.period) && !h.inFlight(waiting.orderingKey(), m.group, at) &&
		!m.awaitsList(waiting.Key, at) && (m.group.Wildcard || m.hasAskedSinceJoin(waiting.Key, at))
}

// hasAskedSinceJoin reports whether the member's request for a lite topic has reached a broker group before a period,
// after that group had got the parent topic.
func (m *LiteMember) hasAskedSinceJoin(liteTopic string, at brokerPeriod) bool {
	return slices.ContainsFunc(m.calls, func(c *liteCall) bool {
		return c.ok && c.wants(liteTopic) && c.from.After(m.history.cases.joined[at.broker]) && c.to.Before(at.from) &&
			m.history.obeyed(c, at.broker, at.to)
	})
}

// inFlight reports whether a member may have held a batch of a lite topic in a period.
func (h *History) inFlight(key orderingKey, group LiteGroup, at brokerPeriod) bool {
	for _, m := range h.byKey[key] {
		for _, d := range m.handouts {
			held := period{d.received.Add(-time.Second), h.released(d, group)}
			if at.meets(held) || h.mayBeResumed(held, at) {
				return true
			}
		}
	}
	return false
}

// mayBeResumed reports whether a new leader may still wait for a batch that was held for long before a failover. Such
// a batch may have been renewed, and its acknowledgement may have died with a proxy.
func (h *History) mayBeResumed(held period, at brokerPeriod) bool {
	const long = 5 * time.Second
	return held.to.Sub(held.from) > long && held.from.Before(at.from) && at.from.Sub(held.to) < lossTime &&
		!h.keepsLeader(at.broker, period{held.from, held.to.Add(saveTime)}) && !h.owesService(at, pushBatchTime)
}

// released returns the time by which a handout has stopped to block its lite topic.
func (h *History) released(d *Delivery, group LiteGroup) time.Time {
	if !d.acked.IsZero() {
		return d.acked
	}
	if !group.Push {
		return d.received.Add(simpleBatchTime)
	}
	i := slices.IndexFunc(h.members, func(m *LiteMember) bool { return m.name == d.handout.Member })
	return laterOf(d.received, cmp.Or(d.ended, h.members[i].stopped, time.Now())).Add(pushBatchTime)
}
