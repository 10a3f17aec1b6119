package judge

import (
	"slices"
	"time"
)

// LiteMember is one run of a member of a lite topic's group, with a client id of its own.
type LiteMember struct {
	history     *History
	name, topic string
	exclusive   bool

	// The history's lock guards the following.
	calls         []*liteCall // one after the other
	deliveries    []liteDelivery
	emptyReceives []liteReceive
	stopped       time.Time
}

// liteReceive is a receive at a broker group.
type liteReceive struct {
	broker string
	period
}

type liteDelivery struct {
	liteReceive
	message *message
}

// LiteMember adds a member of the group of a parent topic. A wildcard group's members need none.
func (h *History) LiteMember(name, topic string, exclusive bool) *LiteMember {
	defer h.lock()()
	m := &LiteMember{history: h, name: name, topic: topic, exclusive: exclusive}
	h.members = append(h.members, m)
	return m
}

// Received notes the answer to a receive that has begun at a time.
func (m *LiteMember) Received(broker string, began time.Time, ids ...string) {
	defer m.history.lock()()
	r := liteReceive{broker, period{began, time.Now()}}
	if len(ids) == 0 {
		m.emptyReceives = append(m.emptyReceives, r)
	}
	for _, id := range ids {
		m.deliveries = append(m.deliveries, liteDelivery{r, m.history.byID[id]})
	}
}

// Stop notes the end of the member.
func (m *LiteMember) Stop() {
	defer m.history.lock()()
	m.stopped = time.Now()
}

// BeginsLiteTopic notes that a message has come with the offset 0 of its lite topic.
func (h *History) BeginsLiteTopic(id string) {
	defer h.lock()()
	h.byID[id].isFirst = true
}

// calm reports whether a broker group had no fault and no problem in a period.
func (h *History) calm(broker string, p period) bool {
	states := around(h.states[broker], p.from, p.to)
	return len(states) > 0 && !slices.ContainsFunc(states, func(s State) bool { return !s.Complete || !s.Steady })
}

// mayHaveExpired reports whether the lite topic of an unconsumed message may rightly have expired with it. That takes
// a pause of the producer, and a group that has neither an offset nor a subscription there.
func (h *History) mayHaveExpired(m *message, s Stored) bool {
	if m.Expiry == 0 || len(s.Copies[m.ID]) == 0 {
		return false
	}
	if !h.promised(m) { // its place in the lite topic is not known
		return time.Since(m.sent) > m.Expiry
	}
	broker, expires := s.Copies[m.ID][0], m.sent.Add(m.Expiry)
	for _, other := range h.messages {
		switch {
		case other == m || other.Topic != m.Topic || other.Key != m.Key || !h.promised(other) || other.tries > 1:
		case other.sent.Before(m.sent):
			if m.confirmed.Before(other.sent.Add(m.Expiry)) && h.leavesOffset(other, broker, expires) {
				return false
			}
		case other.confirmed.Before(expires):
			if !other.consumed().IsZero() { // the group has passed the message
				return false
			}
			expires = other.sent.Add(m.Expiry)
		}
	}
	return time.Now().After(expires) && !h.withheld(m, broker, expires)
}

// leavesOffset reports whether the acknowledgement of a message has given its group an offset that lasts beyond a time.
func (h *History) leavesOffset(m *message, broker string, beyond time.Time) bool {
	// Members subscribe to each lite topic again within this time, so a later loss of the offset excuses nothing.
	const abandoned = 10 * time.Minute
	return slices.ContainsFunc(m.deliveries, func(d *Delivery) bool {
		return !d.acked.IsZero() && d.acked.Before(beyond) && !h.atRisk(broker, m.sent, beyond.Add(abandoned)) &&
			ackKept(h.states[broker], d.acked, beyond.Add(abandoned))
	})
}

// withheld reports whether a subscriber has received nothing before a time, although the message was there and its lite
// topic had no batch in flight.
func (h *History) withheld(m *message, broker string, before time.Time) bool {
	// inFlight is longer than a batch stays invisible.
	const inFlight = 20 * time.Second
	for _, member := range h.members {
		for _, r := range member.emptyReceives {
			recent := period{r.from.Add(-inFlight), r.to}
			if member.topic == m.Topic && r.broker == broker && r.from.After(m.confirmed) && r.to.Before(before) &&
				member.holds(m.Key, r) && h.calm(broker, recent) && !h.deliveredIn(m, recent) {
				return true
			}
		}
	}
	return false
}

// deliveredIn reports whether a message of m's lite topic has come to a member in a period.
func (h *History) deliveredIn(m *message, p period) bool {
	return slices.ContainsFunc(h.members, func(member *LiteMember) bool {
		return member.topic == m.Topic && slices.ContainsFunc(member.deliveries, func(d liteDelivery) bool {
			return d.message.Key == m.Key && !d.to.Before(p.from) && !d.to.After(p.to)
		})
	})
}
