package lite

// A lite topic that may have a message to deliver is put on the ready lists of its holders. A receive looks at nothing
// else, so idle lite topics cost it no time.

// readyState is what a group keeps beside the ready lists of its members.
type readyState struct {
	// wildcardMember has the ready list of a wildcard group. It is not a real member.
	wildcardMember  Member
	membersToServe  []*Member // the members that have got a ready lite topic or a loss
	nextMemberIndex int       // how many of them NextMemberToServe has returned
	nextHolderIndex int       // rotates the holder that an offer begins with
}

// OfferTopic puts a lite topic on the ready lists of the members that get it.
func (g *Group) OfferTopic(name string) {
	if g.settings.Wildcard {
		g.ready.wildcardMember.pushReady(name)
		return
	}
	holders := g.activeSubscribers(name)
	for i := range holders {
		g.offerTo(holders[(g.ready.nextHolderIndex+i)%len(holders)], name)
	}
	g.ready.nextHolderIndex++
}

func (g *Group) offerTo(m *Member, name string) {
	if m.pushReady(name) {
		g.queueToServe(m)
	}
}

func (g *Group) queueToServe(m *Member) {
	if !m.isQueuedToServe {
		m.isQueuedToServe, g.ready.membersToServe = true, append(g.ready.membersToServe, m)
	}
}

// NextMemberToServe returns a member whose waiting calls may have an answer now, or nil.
func (g *Group) NextMemberToServe() *Member {
	o := &g.ready
	if o.nextMemberIndex == len(o.membersToServe) {
		clear(o.membersToServe)
		o.membersToServe, o.nextMemberIndex = o.membersToServe[:0], 0
		return nil
	}
	m := o.membersToServe[o.nextMemberIndex]
	m.isQueuedToServe = false
	o.nextMemberIndex++
	return m
}

// HasReadyOrLostTopics reports whether the member's own ready list has a lite topic, or TakeLostTopics has one.
func (m *Member) HasReadyOrLostTopics() bool { return len(m.readyTopics)+len(m.unreportedLosses) > 0 }

// HasWildcardReady reports whether the common ready list of a wildcard group has a lite topic.
func (g *Group) HasWildcardReady() bool { return g.ready.wildcardMember.HasReadyOrLostTopics() }

// FirstReadyTopic returns the first ready lite topic that a member gets. It stays the first one until DropFirstReady.
func (g *Group) FirstReadyTopic(m *Member) (name string, found bool) {
	for from := g.readyListOwner(m); len(from.readyTopics) > 0; g.DropFirstReady(m) {
		if g.DeliversTo(m, from.readyTopics[0]) {
			return from.readyTopics[0], true
		}
	}
	return "", false
}

// DropFirstReady removes the lite topic that FirstReadyTopic has returned.
func (g *Group) DropFirstReady(m *Member) {
	from := g.readyListOwner(m)
	name := from.readyTopics[0]
	if from.readyTopics[0], from.readyTopics = "", from.readyTopics[1:]; len(from.readyTopics) == 0 {
		from.readyTopics = nil
	}
	if from != m {
		from.topics.Remove(name)
	} else if sub := m.topics.All[name]; sub.isReady {
		sub.isReady = false
		m.topics.Put(name, sub)
	}
}

// RequeueTopic returns a dropped lite topic to the end of the ready list, and wakes no call.
func (g *Group) RequeueTopic(m *Member, name string) { g.readyListOwner(m).pushReady(name) }

// readyListOwner returns whose ready list a member takes from.
func (g *Group) readyListOwner(m *Member) *Member {
	if g.settings.Wildcard {
		return &g.ready.wildcardMember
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
	m.readyTopics = append(m.readyTopics, name)
	return true
}

// trimReady keeps a member that never receives from piling up names that it has given up.
func (m *Member) trimReady() {
	if len(m.readyTopics) <= 2*m.TopicCount() {
		return
	}
	m.readyTopics = nil
	for name, sub := range m.topics.All {
		if sub.isReady {
			m.readyTopics = append(m.readyTopics, name)
		}
	}
}
