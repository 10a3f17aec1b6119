package judge

import (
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

// Call notes that the member is about to make a call. answered notes its result, and comes before the next call.
func (m *LiteMember) Call(action LiteAction, liteTopics ...string) (answered func(ok bool)) {
	defer m.history.lock()()
	c := &liteCall{period: period{from: time.Now()}, action: action, names: liteTopics}
	m.calls = append(m.calls, c)
	return func(ok bool) {
		defer m.history.lock()()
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

// over reports whether a call can no longer take effect at a broker group after a time. A fault may hold back a call
// that has failed, but only until the cluster has been without faults for a while.
func (h *History) over(c *liteCall, broker string, at time.Time) bool {
	if c.to.IsZero() || c.to.After(at) {
		return false
	}
	if c.ok {
		return true
	}
	since := slices.DeleteFunc(slices.Clone(around(h.states[broker], c.to, at)), func(s State) bool {
		return s.at.Before(c.to) || s.at.After(at)
	})
	_, healed := spread(since)
	return healed
}

// obeyed reports whether the coordinator of a receive must have known what a call has done, although the answer to the
// call has not waited for a snapshot.
func (h *History) obeyed(c *liteCall, r liteReceive) bool {
	return h.calm(r.broker, period{c.from, r.to}) ||
		h.calm(r.broker, c.period) && ackKept(h.states[r.broker], c.to, r.to)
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
func (m *LiteMember) mayHold(liteTopic string, r liteReceive) bool {
	for i, asked := range m.calls {
		ends := func(c *liteCall) bool {
			return c.ok && c.drops(liteTopic) && c.to.Before(r.from) && m.history.over(asked, r.broker, c.from) &&
				!m.history.inSplit(c) &&
				(c.action == Unsubscribe || !m.mayOvertake(c, r.broker) && m.history.obeyed(c, r))
		}
		if asked.wants(liteTopic) && !asked.from.After(r.to) && !slices.ContainsFunc(m.calls[i+1:], ends) {
			return true
		}
	}
	return false
}

// mayOvertake reports whether a change of the member may have reached a proxy just before a list.
func (m *LiteMember) mayOvertake(list *liteCall, broker string) bool {
	return slices.ContainsFunc(m.calls[:slices.Index(m.calls, list)], func(c *liteCall) bool {
		return c.action != List && !m.history.over(c, broker, list.from.Add(-overtakeTime))
	})
}

// holds reports whether the member has certainly had a subscription during a whole receive.
func (m *LiteMember) holds(liteTopic string, r liteReceive) (held bool) {
	end := r.to.Add(unsubscribeTime)
	for i, c := range m.calls {
		mayComeLater := func(earlier *liteCall) bool {
			return earlier.drops(liteTopic) && !m.history.over(earlier, r.broker, c.from)
		}
		switch {
		case c.from.After(end):
		case c.drops(liteTopic), c.wants(liteTopic) && !c.ok:
			held = false
		case c.action == Subscribe && c.wants(liteTopic) && c.to.Before(r.from):
			held = !slices.ContainsFunc(m.calls[:i], mayComeLater)
		}
	}
	return held && (m.stopped.IsZero() || m.stopped.After(end))
}

// unsubscribed returns the deliveries to members that had no subscription, or had lost it to another member.
func (h *History) unsubscribed() (all []Finding) {
	for _, m := range h.members {
		for _, d := range m.deliveries {
			if d.message.Topic != m.topic || !m.mayHold(d.message.Key, d.liteReceive) {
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
	name := d.message.Key
	for _, other := range h.members {
		if !m.exclusive || other == m || other.topic != m.topic {
			continue
		}
		for _, c := range slices.Backward(other.calls) {
			if c.action != Subscribe || !c.ok || !c.wants(name) || !c.to.Before(d.from) || m.mayTakeBack(d, c) {
				continue
			}
			// A member that the coordinator did not know at the takeover only waits until the other one has gone.
			waits := other.holds(name, d.liteReceive) && h.calm(d.broker, period{c.from, d.to})
			if waits || m.isKnownAt(d, c) && d.to.Sub(c.from) < lossTime && h.obeyed(c, d.liteReceive) {
				return other
			}
		}
	}
	return nil
}

// mayTakeBack reports whether the member may have subscribed to the lite topic of a delivery after a takeover.
func (m *LiteMember) mayTakeBack(d liteDelivery, takeover *liteCall) bool {
	return slices.ContainsFunc(m.calls, func(c *liteCall) bool {
		return c.action == Subscribe && c.wants(d.message.Key) && !c.from.After(d.to) &&
			!m.history.over(c, d.broker, takeover.from.Add(-time.Nanosecond))
	})
}

// isKnownAt reports whether the coordinator of a takeover must have known that the member wanted the lite topic of a
// delivery. A crash may make it forget a subscription until the member repeats it.
func (m *LiteMember) isKnownAt(d liteDelivery, takeover *liteCall) bool {
	return slices.ContainsFunc(m.calls, func(c *liteCall) bool {
		return c.ok && c.wants(d.message.Key) && c.to.Before(takeover.from) &&
			m.history.calm(d.broker, period{c.from, takeover.to})
	})
}
