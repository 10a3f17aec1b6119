package judge

import (
	"cmp"
	"slices"
	"time"
)

// LiteGroup describes the consumer group of a parent topic.
type LiteGroup struct {
	Topic               string
	Exclusive, Wildcard bool
	// Push says that the members are push consumers, whose proxies keep their messages invisible.
	Push bool
}

// LiteMember is one run of a member of a lite group, with a client id of its own. The history keeps three views of its
// subscriptions apart: what its application wishes, what its client believes, and what its calls have asked for.
type LiteMember struct {
	history *History
	name    string
	group   LiteGroup

	// The history's lock guards the following.
	calls     []*liteCall            // They are in the order of their beginnings, and may overlap.
	unsent    map[string][]time.Time // These wishes have needed no call. This map and the next two are by lite topic.
	beliefs   map[string][]period    // A belief that lasts has no end.
	notices   map[string][]time.Time
	listening []period
	answers   []liteAnswer
	stopped   time.Time
}

// liteAnswer is a receive that has succeeded, with the broker group that its request has named.
type liteAnswer struct {
	brokerPeriod
	proxyIsSound bool
	messages     []*message
}

// brokerPeriod is a period at one broker group.
type brokerPeriod struct {
	broker string
	period
}

// LiteMember adds a member to a lite group.
func (h *History) LiteMember(name string, group LiteGroup) *LiteMember {
	defer h.lock()()
	m := &LiteMember{
		history: h, name: name, group: group,
		unsent: map[string][]time.Time{}, beliefs: map[string][]period{}, notices: map[string][]time.Time{},
	}
	h.members = append(h.members, m)
	return m
}

func (h *History) membersOf(parent string) []*LiteMember {
	return slices.DeleteFunc(slices.Clone(h.members), func(m *LiteMember) bool { return m.group.Topic != parent })
}

// rivals returns the members that can take a lite topic from m.
func (m *LiteMember) rivals() []*LiteMember {
	if !m.group.Exclusive {
		return nil
	}
	return slices.DeleteFunc(m.history.membersOf(m.group.Topic), func(other *LiteMember) bool { return other == m })
}

// Received notes the answer to a receive that has begun at a time. A sound proxy has no fault on its machine.
func (m *LiteMember) Received(broker string, began time.Time, proxyIsSound bool, ids ...string) {
	defer m.history.lock()()
	a := liteAnswer{brokerPeriod: brokerPeriod{broker, period{began, time.Now()}}, proxyIsSound: proxyIsSound}
	for _, id := range ids {
		a.messages = append(a.messages, m.history.byID[id])
	}
	m.answers = append(m.answers, a)
}

// Stop notes that the member crashes, or begins to leave.
func (m *LiteMember) Stop() {
	defer m.history.lock()()
	m.stopped = cmp.Or(m.stopped, time.Now())
}

// BeginsLiteTopic notes that a message has come with the offset 0 of its lite topic.
func (h *History) BeginsLiteTopic(id string) {
	defer h.lock()()
	h.byID[id].isFirst = true
}

// Unbind notes that a parent topic or its lite group may have been missing since a time, because the operator has
// deleted it. That ends the subscriptions until the clients repeat them.
func (h *History) Unbind(parent string, since time.Time) {
	defer h.lock()()
	h.cases.unbound[parent] = append(h.cases.unbound[parent], period{since, time.Now().Add(saveTime)})
}

// JoinLiteTopics notes that a further broker group has got the parent topics. Only the receives and subscriptions that
// begin after the proxies have learned that must reach it (deploy/docs/guides/lite-topics.md#several-broker-groups).
func (h *History) JoinLiteTopics(broker string) {
	const topicCacheTime = 5 * time.Second
	defer h.lock()()
	h.cases.joined[broker] = time.Now().Add(topicCacheTime)
}

func (h *History) unboundIn(parent string, p period) bool { return p.meetsAny(h.cases.unbound[parent]) }

// wrongInLiteTopics returns the findings of all checks that concern only lite topics.
func (h *History) wrongInLiteTopics() []Finding {
	return slices.Concat(h.unsubscribed(), h.unnotified(), h.evicted(), h.withheld(), h.beforeStart(), h.leftHome())
}
