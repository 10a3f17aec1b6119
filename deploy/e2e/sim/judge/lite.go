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
	subscriptions map[string][]*subscription // by lite topic
	deliveries    []liteDelivery
	emptyReceives []liteReceive
	stopped       time.Time
}

// subscription begins with the call that asks for it.
type subscription struct {
	asked, confirmed, ended time.Time
	// doubtful says that a call with this lite topic has failed, and so may take effect at any later time.
	doubtful bool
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
	m := &LiteMember{
		history: h, name: name, topic: topic, exclusive: exclusive, subscriptions: map[string][]*subscription{},
	}
	h.members = append(h.members, m)
	return m
}

// Subscribe notes that the member is about to subscribe to a lite topic. confirmed notes the OK.
func (m *LiteMember) Subscribe(liteTopic string) (confirmed func()) {
	defer m.history.lock()()
	s := &subscription{asked: time.Now(), doubtful: true}
	m.subscriptions[liteTopic] = append(m.subscriptions[liteTopic], s)
	return func() {
		defer m.history.lock()()
		s.confirmed, s.doubtful = time.Now(), false
	}
}

// Unsubscribed notes the OK to the end of a subscription.
func (m *LiteMember) Unsubscribed(liteTopic string) {
	defer m.history.lock()()
	for _, s := range m.subscriptions[liteTopic] {
		if s.ended.IsZero() {
			s.ended = time.Now()
		}
	}
}

// Doubt notes that a call has failed which repeated or ended these subscriptions.
func (m *LiteMember) Doubt(liteTopics ...string) {
	defer m.history.lock()()
	for _, name := range liteTopics {
		for _, s := range m.subscriptions[name] {
			s.doubtful = true
		}
	}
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

// mayHold reports whether the cluster may have known a subscription of the member at some moment of a period.
func (m *LiteMember) mayHold(liteTopic string, p period) bool {
	return slices.ContainsFunc(m.subscriptions[liteTopic], func(s *subscription) bool {
		return !s.asked.After(p.to) && (s.doubtful || s.ended.IsZero() || !s.ended.Before(p.from))
	})
}

// holds returns the latest subscription that the member has certainly wanted for a whole period; nil: it has none.
func (m *LiteMember) holds(liteTopic string, p period) *subscription {
	outlasts := func(end time.Time) bool { return end.IsZero() || end.After(p.to.Add(unsubscribeTime)) }
	for _, s := range slices.Backward(m.subscriptions[liteTopic]) {
		if !s.doubtful && s.confirmed.Before(p.from) && outlasts(s.ended) && outlasts(m.stopped) {
			return s
		}
	}
	return nil
}

// unsubscribeTime is how long before its answer the end of a subscription may take effect.
const unsubscribeTime = 3 * time.Second

// calm reports whether a broker group had no fault and no problem in a period.
func (h *History) calm(broker string, p period) bool {
	states := around(h.states[broker], p.from, p.to)
	return len(states) > 0 && !slices.ContainsFunc(states, func(s State) bool { return !s.Complete || !s.Steady })
}

// unsubscribed returns the deliveries to members that had no subscription, or had lost it to another member.
func (h *History) unsubscribed() (all []Finding) {
	for _, m := range h.members {
		for _, d := range m.deliveries {
			if d.message.Topic != m.topic || !m.mayHold(d.message.Key, d.period) {
				all = append(all, Findingf(Unsubscribed, "%s of %s has come to %s at %s, which had no subscription",
					d.message.ID, d.message.Key, m.name, h.clock(d.to)))
			} else if owner := h.takenOverBy(m, d); owner != nil {
				all = append(all, Findingf(Unsubscribed, "%s of %s has come to %s at %s, after the takeover by %s",
					d.message.ID, d.message.Key, m.name, h.clock(d.to), owner.name))
			}
		}
	}
	return all
}

// takenOverBy returns the member that had certainly taken the lite topic of a delivery from m; nil: none had.
func (h *History) takenOverBy(m *LiteMember, d liteDelivery) *LiteMember {
	if !m.exclusive {
		return nil
	}
	for _, other := range h.members {
		if other == m || other.topic != m.topic {
			continue
		}
		taken := other.holds(d.message.Key, d.period)
		if taken == nil || !h.calm(d.broker, period{taken.asked, d.to}) {
			continue
		}
		mayBeLater := func(s *subscription) bool {
			return !s.asked.After(d.to) && (s.doubtful || !s.confirmed.Before(taken.asked))
		}
		if !slices.ContainsFunc(m.subscriptions[d.message.Key], mayBeLater) {
			return other
		}
	}
	return nil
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
	return slices.ContainsFunc(m.deliveries, func(d delivery) bool {
		return !d.acked.IsZero() && d.acked.Before(beyond) && !h.atRisk(m.sent, beyond.Add(abandoned)) &&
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
				member.holds(m.Key, r.period) != nil && h.calm(broker, recent) && !h.deliveredIn(m, recent) {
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
