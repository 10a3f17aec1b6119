package lite

import "slices"

// loss is the record of a lite topic that another member has taken.
type loss struct {
	at int64 // when it was taken, or when the member last claimed it
}

// evictOthers takes a lite topic of an exclusive group from all members but one, and reports whether any had it.
func (g *Group) evictOthers(m *Member, name string, now int64) (evicted bool) {
	if !g.terms.Exclusive {
		return false
	}
	for _, other := range slices.Clone(g.subscribers.All[name]) {
		if other != m {
			g.evict(other, name, now)
			evicted = true
		}
	}
	return evicted
}

// evict brings a member into the state Lost.
func (g *Group) evict(m *Member, name string, now int64) {
	g.remove(m, name, now)
	g.announce(m, name, now)
	g.log.note(m, rowLost, name)
}

// announce has a notice sent to a member.
func (g *Group) announce(m *Member, name string, now int64) {
	if !m.hasLost(name) || !slices.Contains(m.unanswered, name) {
		m.unanswered = append(m.unanswered, name)
	}
	m.lost.Put(name, loss{at: now})
	g.wake(m)
}

func (m *Member) hasLost(name string) bool {
	_, isLost := m.lost.All[name]
	return isLost
}

func (m *Member) forgetLoss(name string) {
	if m.hasLost(name) {
		m.lost.Remove(name)
		m.unanswered = slices.DeleteFunc(m.unanswered, func(other string) bool { return other == name })
	}
}

// TakeLosses returns the losses for the answer to one of the member's own calls. Each is returned once.
func (m *Member) TakeLosses() (names []string) {
	names, m.unanswered = m.unanswered, nil
	return names
}
