package lite

// A lite topic that may have a message to deliver is put on the ready lists of its holders. A receive looks at nothing
// else, so idle lite topics cost it no time.

// offers is what a group keeps beside the ready lists of its members.
type offers struct {
	// wildcard has the ready list of a wildcard group. It is not a real member.
	wildcard   Member
	members    []*Member // the members that have got a ready lite topic or a loss
	taken      int       // how many of them NextOffered has returned
	nextHolder int       // rotates the holder that an offer begins with
}

// Offer puts a lite topic on the ready lists of the members that get it.
func (g *Group) Offer(name string) {
	if g.settings.Wildcard {
		g.offers.wildcard.pushReady(name)
		return
	}
	holders := g.holders(name)
	for i := range holders {
		g.offerTo(holders[(g.offers.nextHolder+i)%len(holders)], name)
	}
	g.offers.nextHolder++
}

func (g *Group) offerTo(m *Member, name string) {
	if m.pushReady(name) {
		g.wake(m)
	}
}

func (g *Group) wake(m *Member) {
	if !m.isOffered {
		m.isOffered, g.offers.members = true, append(g.offers.members, m)
	}
}

// NextOffered returns a member whose waiting calls may have an answer now, or nil.
func (g *Group) NextOffered() *Member {
	o := &g.offers
	if o.taken == len(o.members) {
		clear(o.members)
		o.members, o.taken = o.members[:0], 0
		return nil
	}
	m := o.members[o.taken]
	m.isOffered = false
	o.taken++
	return m
}

// HasPending reports whether the member's own ready list has a lite topic, or TakeLosses has one.
func (m *Member) HasPending() bool { return len(m.ready)+len(m.unreportedLosses) > 0 }

// HasWildcardReady reports whether the common ready list of a wildcard group has a lite topic.
func (g *Group) HasWildcardReady() bool { return g.offers.wildcard.HasPending() }

// FirstReady returns the first ready lite topic that a member gets. It stays the first one until DropFirst.
func (g *Group) FirstReady(m *Member) (name string, found bool) {
	for from := g.readyListOwner(m); len(from.ready) > 0; g.DropFirst(m) {
		if g.Receives(m, from.ready[0]) {
			return from.ready[0], true
		}
	}
	return "", false
}

// DropFirst removes the lite topic that FirstReady has returned.
func (g *Group) DropFirst(m *Member) {
	from := g.readyListOwner(m)
	name := from.ready[0]
	if from.ready[0], from.ready = "", from.ready[1:]; len(from.ready) == 0 {
		from.ready = nil
	}
	if from != m {
		from.topics.Remove(name)
	} else if sub := m.topics.All[name]; sub.isReady {
		sub.isReady = false
		m.topics.Put(name, sub)
	}
}

// Requeue returns a dropped lite topic to the end of the ready list, and wakes no call.
func (g *Group) Requeue(m *Member, name string) { g.readyListOwner(m).pushReady(name) }

// readyListOwner returns whose ready list a member takes from.
func (g *Group) readyListOwner(m *Member) *Member {
	if g.settings.Wildcard {
		return &g.offers.wildcard
	}
	return m
}

func (m *Member) pushReady(name string) (isNew bool) {
	sub := m.topics.All[name]
	if sub.isReady {
		return false
	}
	sub.isReady = true
	m.topics.Put(name, sub)
	m.ready = append(m.ready, name)
	return true
}

// trimReady keeps a member that never receives from piling up names that it has given up.
func (m *Member) trimReady() {
	if len(m.ready) <= 2*m.Count() {
		return
	}
	m.ready = nil
	for name, sub := range m.topics.All {
		if sub.isReady {
			m.ready = append(m.ready, name)
		}
	}
}
