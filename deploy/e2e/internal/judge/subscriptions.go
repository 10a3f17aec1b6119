package judge

import (
	"cmp"
	"slices"
	"time"
)

// LiteAction is what a call does to the subscriptions of a member.
type LiteAction int

// The actions.
const (
	// Subscribe adds lite topics. In an exclusive group it takes them from the other members.
	Subscribe LiteAction = iota
	// Unsubscribe removes lite topics.
	Unsubscribe
	// List repeats all lite topics of the member, and so removes any other.
	List
)

const (
	// unsubscribeTime is how long before its call the end of a subscription may affect a receive that is under way.
	unsubscribeTime = 3 * time.Second
	// overtakeTime is how long after a change a proxy may take a list for older than the change, and not obey it.
	overtakeTime = 3 * time.Second
	// lossTime is how long a coordinator remembers at least that a member has lost a lite topic.
	lossTime = 3 * time.Minute
)

// liteCall is a call that changes or repeats subscriptions. Its period has no end until it is answered.
type liteCall struct {
	period
	action LiteAction
	names  []string
	ok     bool
}

// Call notes that the member is about to make a call. answered notes its result.
func (m *LiteMember) Call(action LiteAction, liteTopics ...string) (answered func(ok bool)) {
	defer m.history.lock()()
	c, answered := m.history.newLiteCall(liteTopics)
	c.action, m.calls = action, append(m.calls, c)
	return answered
}

func (h *History) newLiteCall(liteTopics []string) (_ *liteCall, answered func(ok bool)) {
	c := &liteCall{period: period{from: time.Now()}, names: liteTopics}
	return c, func(ok bool) {
		defer h.lock()()
		c.to, c.ok = time.Now(), ok
	}
}

func (c *liteCall) wants(liteTopic string) bool {
	return c.action != Unsubscribe && slices.Contains(c.names, liteTopic)
}

func (c *liteCall) drops(liteTopic string) bool {
	named := slices.Contains(c.names, liteTopic)
	return c.action == Unsubscribe && named || c.action == List && !named
}

// endOf returns the last time at which a call may have taken effect at a broker group. A fault may hold back a call
// that has failed, but only until the cluster has been without faults for a while.
func (h *History) endOf(c *liteCall, broker string) time.Time {
	if c.ok {
		return c.to
	}
	return h.healedAfter(broker, cmp.Or(c.to, time.Now()))
}

// over reports whether a call can no longer take effect at a broker group from a time on.
func (h *History) over(c *liteCall, broker string, at time.Time) bool {
	return h.endOf(c, broker).Before(at)
}

func (h *History) mayTakeEffectIn(c *liteCall, at brokerPeriod) bool {
	return !c.from.After(at.to) && !h.over(c, at.broker, at.from)
}

// obeyed reports whether a broker group must know until a time what a successful call has done. A healthy group saves a
// change as safely as a message. Under faults only its leader may have it, and of several broker groups only one.
func (h *History) obeyed(c *liteCall, broker string, until time.Time) bool {
	if h.oldCopyLacks(broker, c.period, until) {
		return false
	}
	since := period{c.from, until}
	return h.calm(broker, c.period) && !h.forfeitsIn(broker, since) || len(h.states) == 1 && h.keepsLeader(broker, since)
}

func (h *History) forfeitsIn(broker string, p period) bool {
	states := around(h.states[broker], p.from, p.to)
	return slices.ContainsFunc(states, func(s State) bool { return s.Forfeited || s.Forced })
}

// Split notes that since a time an operator has forced a second master, and that one of the two has prevailed by now.
// The changes at the other one are lost.
func (h *History) Split(since time.Time) {
	defer h.lock()()
	h.splits = append(h.splits, period{since, time.Now()})
}

func (h *History) inSplit(c *liteCall) bool {
	return slices.ContainsFunc(h.splits, func(p period) bool { return !c.to.Before(p.from) && !c.from.After(p.to) })
}

// mayHold reports whether the member has asked for a lite topic, and has not certainly given it up before a receive.
func (m *LiteMember) mayHold(liteTopic string, r brokerPeriod) bool {
	for i, asked := range m.calls {
		ends := func(c *liteCall) bool {
			return c.ok && c.drops(liteTopic) && c.to.Before(r.from) && m.history.over(asked, r.broker, c.from) &&
				!m.history.inSplit(c) &&
				m.isSaved(c, r)
		}
		if asked.wants(liteTopic) && !asked.from.After(r.to) && !slices.ContainsFunc(m.calls[i+1:], ends) {
			return true
		}
	}
	return false
}

// isSaved reports whether the coordinator of a receive must know of a call that has ended a subscription. A confirmed
// unsubscription is lost only if a node is promoted that may have been away during the call, or to an old copy.
func (m *LiteMember) isSaved(c *liteCall, r brokerPeriod) bool {
	h := m.history
	if c.action == Unsubscribe && !h.oldCopyLacks(r.broker, c.period, r.to) {
		return h.calm(r.broker, c.period) || !h.atRisk(r.broker, c.from, c.to) ||
			!h.forfeitsIn(r.broker, period{c.from, r.to})
	}
	return !m.mayOvertake(c, r.broker) && h.obeyed(c, r.broker, r.to)
}

// mayOvertake reports whether a change of the member may have reached a proxy just before a list.
func (m *LiteMember) mayOvertake(list *liteCall, broker string) bool {
	near := brokerPeriod{broker, period{list.from.Add(-overtakeTime), list.to}}
	return slices.ContainsFunc(m.calls, func(c *liteCall) bool {
		return c.action != List && m.history.mayTakeEffectIn(c, near)
	})
}

func (m *LiteMember) maySubscribeIn(liteTopic string, at brokerPeriod) bool {
	return slices.ContainsFunc(m.calls, func(c *liteCall) bool {
		return c.action == Subscribe && c.wants(liteTopic) && m.history.mayTakeEffectIn(c, at)
	})
}

// mayDropIn also counts a subscription that has failed, because a proxy takes such a subscription back.
func (m *LiteMember) mayDropIn(liteTopic string, at brokerPeriod) bool {
	return slices.ContainsFunc(m.calls, func(c *liteCall) bool {
		takenBack := c.action == Subscribe && c.wants(liteTopic) && !c.ok
		return (c.drops(liteTopic) || takenBack) && m.history.mayTakeEffectIn(c, at)
	})
}

// isKnown reports whether a coordinator must know during a whole period that the member has asked for a lite topic.
// A call does not count if a notice has overtaken its answer, as the client then keeps what it has lost.
func (m *LiteMember) isKnown(liteTopic string, at brokerPeriod) bool {
	h := m.history
	return slices.ContainsFunc(m.calls, func(c *liteCall) bool {
		since := period{c.from, at.to}
		return c.ok && c.wants(liteTopic) && c.to.Before(at.from) && at.to.Sub(c.from) < lossTime &&
			h.obeyed(c, at.broker, at.to) && !h.unboundIn(m.group.Topic, since) && !m.notifiedIn(liteTopic, c.period) &&
			!m.mayDropIn(liteTopic, brokerPeriod{at.broker, since})
	})
}

// awaitsList reports whether all of several broker groups were down at once, and the member has not asked for a lite
// topic between that and a period. The proxies then drop its subscription (services/configsync/docs/COORDINATOR.md).
func (m *LiteMember) awaitsList(liteTopic string, at brokerPeriod) bool {
	h, asked := m.history, at.from
	if len(h.states) == 1 || m.group.Wildcard {
		return false
	}
	for _, c := range m.calls {
		if c.ok && c.wants(liteTopic) && c.to.Before(at.from) {
			asked = c.from
		}
	}
	isDown := func(s State) bool { return len(s.Leaders) == 0 }
	return slices.ContainsFunc(around(h.states[at.broker], asked, at.to), func(s State) bool {
		return isDown(s) && s.at.After(asked) && h.atAllBrokers(func(broker string) bool {
			return slices.ContainsFunc(around(h.states[broker], s.at, s.at), isDown)
		})
	})
}

// holds reports whether the member is certainly entitled to the messages of a lite topic during a whole period.
func (m *LiteMember) holds(liteTopic string, at brokerPeriod) bool {
	at.to = at.to.Add(unsubscribeTime)
	return m.group.Wildcard || m.believes(liteTopic, at.period) && m.isKnown(liteTopic, at) &&
		(!m.group.Exclusive || m.subscribedLast(liteTopic, at))
}

// subscribedLast reports whether the member has subscribed before a period, and that wish stands throughout it.
func (m *LiteMember) subscribedLast(liteTopic string, at brokerPeriod) bool {
	return slices.ContainsFunc(m.calls, func(c *liteCall) bool {
		return c.action == Subscribe && c.ok && c.wants(liteTopic) && c.to.Before(at.from) && m.stands(c, liteTopic, at)
	})
}

// stands reports whether a broker group must know a member's wish for a lite topic until the end of a period, and no
// call of any member can have ended it.
func (m *LiteMember) stands(wish *liteCall, liteTopic string, at brokerPeriod) bool {
	since := brokerPeriod{at.broker, period{wish.from, at.to}}
	contests := func(other *LiteMember) bool { return other.maySubscribeIn(liteTopic, since) }
	return at.to.Sub(wish.from) < lossTime && m.history.obeyed(wish, at.broker, at.to) &&
		!m.history.unboundIn(m.group.Topic, since.period) && !m.mayDropIn(liteTopic, since) &&
		!slices.ContainsFunc(m.rivals(), contests)
}

// unsubscribed returns the deliveries to members that had no subscription, or had lost it to another member.
func (h *History) unsubscribed() (all []Finding) {
	for _, m := range h.members {
		for _, a := range m.answers {
			for _, got := range a.messages {
				receive := brokerPeriod{cmp.Or(got.home(), a.broker), a.period}
				if got.Topic != m.group.Topic || !m.group.Wildcard && !m.mayHold(got.Key, receive) {
					all = append(all, Findingf(Unsubscribed, "%s of %s has come to %s at %s, which had no subscription",
						got.ID, got.Key, m.name, h.clock(a.to)))
				} else if owner := m.takenOverBy(got.Key, receive); owner != nil {
					all = append(all, Findingf(Unsubscribed, "%s of %s has come to %s at %s, after the takeover by %s",
						got.ID, got.Key, m.name, h.clock(a.to), owner.name))
				}
			}
		}
	}
	return all
}

// takenOverBy returns the member that had certainly taken a lite topic from m before a receive, or nil.
func (m *LiteMember) takenOverBy(liteTopic string, r brokerPeriod) *LiteMember {
	h := m.history
	for _, other := range m.rivals() {
		for _, c := range slices.Backward(other.calls) {
			since := brokerPeriod{r.broker, period{c.from, r.to}}
			if c.action != Subscribe || !c.ok || !c.wants(liteTopic) || !c.to.Before(r.from) ||
				r.to.Sub(c.from) >= lossTime || m.maySubscribeIn(liteTopic, since) ||
				!h.obeyed(c, r.broker, r.to) || h.unboundIn(m.group.Topic, since.period) {
				continue
			}
			// A member that the coordinator did not know at the takeover may get the lite topic once that is free.
			stays := other.believes(liteTopic, r.period) && !other.mayDropIn(liteTopic, since)
			takeover := brokerPeriod{r.broker, c.period}
			wasKnown := m.isKnown(liteTopic, takeover) && m.hasAskedSinceJoin(liteTopic, takeover) &&
				!m.awaitsList(liteTopic, takeover)
			if stays || wasKnown {
				return other
			}
		}
	}
	return nil
}
