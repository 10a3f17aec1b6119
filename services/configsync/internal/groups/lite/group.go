package lite

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// MemberTimeout is how long a member keeps its lite topics after its last call, and how long a loss is remembered.
const MemberTimeout = 180_000

// SubscriptionState is the relation between one member and one lite topic. The package's comment has the transitions.
type SubscriptionState int

// The states.
const (
	// Absent means that the member has no subscription.
	Absent SubscriptionState = iota
	// Holding means that the member gets the messages.
	Holding
	// Waiting means that the member claims a lite topic that another member of an exclusive group holds.
	Waiting
	// Lost means that another member has taken the lite topic. The client may still believe that it has it.
	Lost
)

func (s SubscriptionState) String() string {
	return [...]string{"Absent", "Holding", "Waiting", "Lost"}[s]
}

// Options are what a Group needs from its coordinator.
type Options struct {
	// GroupName is the name of the consumer group.
	GroupName      string
	SnapshotOrigin SnapshotOrigin
	// TotalSubscriptions counts the subscriptions of all groups.
	TotalSubscriptions *atomic.Int64
	// EverHadMessages reports whether a lite topic has ever had a message.
	EverHadMessages func(name string) bool
	// NewIncarnationID provides the numbers that tell the records of members apart.
	NewIncarnationID func() uint32
}

// Group is the members of a lite group with their subscriptions. Its methods must not be called concurrently.
type Group struct {
	opts     Options
	settings rocketmq.LiteGroup

	members ShrinkingMap[*Member]
	// subscribers are listed by lite topic. In an exclusive group the first one is Holding, and the others are Waiting.
	subscribers ShrinkingMap[[]*Member]

	ready     readyState
	changeLog changeLog
}

// NewGroup returns a group without members.
func NewGroup(o Options) *Group { return &Group{opts: o} }

// Configure applies the group's settings. It reports whether other members may get a lite topic now, in which case the
// caller offers all lite topics again.
func (g *Group) Configure(settings rocketmq.LiteGroup) (isRearranged bool) {
	isRearranged = settings.Wildcard != g.settings.Wildcard || settings.Exclusive != g.settings.Exclusive
	if g.settings = settings; isRearranged {
		g.ready.wildcardMember = Member{}
	}
	return isRearranged
}

// Close takes the group's subscriptions out of the total.
func (g *Group) Close() {
	for _, m := range g.members.All {
		g.opts.TotalSubscriptions.Add(-int64(m.TopicCount()))
	}
}

// MemberCount returns the number of members.
func (g *Group) MemberCount() int { return len(g.members.All) }

// FindMember returns a member, or nil.
func (g *Group) FindMember(id string) *Member { return g.members.All[id] }

// Join returns a member, a new one if need be, and records that it has called.
func (g *Group) Join(id string, now int64) *Member {
	m := g.FindMember(id)
	if m == nil {
		m = &Member{id: id, incarnationID: g.opts.NewIncarnationID() | 1, noUnsubscribeAfter: unknownTime}
		g.members.Put(id, m)
		if g.opts.SnapshotOrigin.MayLackChanges && now < QuietTime { // The copy of any proxy may lack removals too.
			g.markRecentRemoval(m, noCopy, now)
			m.noUnsubscribeAfter = 0
		}
	}
	m.Touch(now)
	return m
}

// Leave removes a member with its subscriptions.
func (g *Group) Leave(m *Member) {
	for name := range m.topics.All {
		g.removeSubscriber(m, name)
	}
	g.opts.TotalSubscriptions.Add(-int64(m.TopicCount()))
	g.members.Remove(m.id)
	g.changeLog.record(m, rowLeft, "")
}

// ExpireMembersAndLosses forgets silent members and old losses, and repeats the notices that may have come too early.
func (g *Group) ExpireMembersAndLosses(now int64) {
	for _, m := range g.members.All {
		if now-m.lastSeen > MemberTimeout {
			g.Leave(m)
			continue
		}
		for name, l := range m.lostTopics.All {
			if now-l.announcedAt > MemberTimeout {
				m.forgetLostTopic(name)
				g.changeLog.record(m, rowRemoved, name)
			} else if l.needsReminder && now-l.announcedAt >= reminderDelay {
				l.needsReminder = false
				g.notifyWatchesOfLoss(m, name, l)
			}
		}
		if m.lastRemovalAt > 0 && now-m.lastRemovalAt > QuietTime {
			m.lastRemovalAt, m.trustedProxyCopyID = 0, anyCopy
			g.changeLog.record(m, rowQuiet, "")
		}
	}
}

// SubscriptionState returns the relation between a member, which may be nil, and a lite topic.
func (g *Group) SubscriptionState(m *Member, name string) SubscriptionState {
	switch {
	case m == nil:
		return Absent
	case m.subscribes(name) && (!g.settings.Exclusive || g.subscribers.All[name][0] == m):
		return Holding
	case m.subscribes(name):
		return Waiting
	case m.hasLostTopic(name):
		return Lost
	}
	return Absent
}

// DeliversTo reports whether a member, which may be nil, gets the messages of a lite topic.
func (g *Group) DeliversTo(m *Member, name string) bool {
	return m != nil && (g.settings.Wildcard || g.SubscriptionState(m, name) == Holding)
}

// ReaderCount returns the number of members that get the messages of a lite topic.
func (g *Group) ReaderCount(name string) int {
	if g.settings.Wildcard {
		return len(g.members.All)
	}
	return len(g.activeSubscribers(name))
}

// IsSubscribed reports whether a member has subscribed to a lite topic by its name.
func (g *Group) IsSubscribed(name string) bool { return len(g.subscribers.All[name]) > 0 }

// SubscribedTopics returns the lite topics that members have subscribed to, in any order.
func (g *Group) SubscribedTopics() iter.Seq[string] { return maps.Keys(g.subscribers.All) }

// TopicsHeldBy returns the lite topics in which a member is Holding, and the known ages of these subscriptions.
func (g *Group) TopicsHeldBy(m *Member, now int64) (names []string, ages map[string]int64) {
	ages = map[string]int64{}
	for name, sub := range m.topics.All {
		if g.SubscriptionState(m, name) != Holding {
			continue
		}
		if names = append(names, name); sub.since != unknownTime {
			ages[name] = now - sub.since
		}
	}
	return names, ages
}

func (g *Group) activeSubscribers(name string) []*Member {
	all := g.subscribers.All[name]
	if g.settings.Exclusive && len(all) > 0 {
		return all[:1]
	}
	return all
}

// addSubscription makes a member the last subscriber of a lite topic, unless it is a subscriber already.
func (g *Group) addSubscription(m *Member, name string) {
	if m.subscribes(name) {
		return
	}
	m.topics.Put(name, subscription{since: unknownTime})
	g.subscribers.Put(name, append(g.subscribers.All[name], m))
	g.opts.TotalSubscriptions.Add(1)
	g.changeLog.record(m, rowAdded, name)
	if g.opts.EverHadMessages(name) {
		g.offerTo(m, name)
	}
}

// removeSubscription ends a subscription. The member keeps the messages that it works on, to preserve their order.
func (g *Group) removeSubscription(m *Member, name string, now int64) {
	if !m.subscribes(name) {
		return
	}
	m.topics.Remove(name)
	g.removeSubscriber(m, name)
	g.opts.TotalSubscriptions.Add(-1)
	g.markRecentRemoval(m, m.trustedProxyCopyID, now)
	g.changeLog.record(m, rowRemoved, name)
	m.trimReady()
}

// removeSubscriber takes a member from the subscribers of a lite topic.
func (g *Group) removeSubscriber(m *Member, name string) {
	rest := slices.DeleteFunc(g.subscribers.All[name], func(other *Member) bool { return other == m })
	if len(rest) == 0 {
		g.subscribers.Remove(name)
		return
	}
	g.subscribers.Put(name, rest)
	if g.settings.Exclusive {
		g.OfferTopic(name)
	}
}

// IsSubscribedOrWildcard reports whether the group subscribes to a lite topic, as a wildcard group always does.
func (g *Group) IsSubscribedOrWildcard(name string) bool {
	return g.settings.Wildcard || g.IsSubscribed(name)
}

// SplitQueueName returns the parent and the name of the lite topic that has this light queue. It also takes the topic
// under which a snapshot keeps a lite group itself, whose name is empty.
func SplitQueueName(topic string) (parent, name string, isLite bool) {
	rest, isLite := strings.CutPrefix(topic, rocketmq.LiteQueuePrefix)
	if !isLite {
		return "", "", false
	}
	parent, name, isLite = strings.Cut(rest, "$")
	return parent, name, isLite && parent != ""
}
