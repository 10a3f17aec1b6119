package coordinator

import (
	"slices"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
)

// Unsubscribed reports whether a group has members, and none of them subscribes to a stored topic. As in RocketMQ, what
// is left in such a topic does not count as the group's lag. In doubt the result is false, and retries always count.
func (c *Coordinator) Unsubscribed(name, topic string) bool {
	s := c.session.Load()
	if s == nil || isRetry(topic) {
		return false
	}
	hasClassic, isPulled := s.classic.MaySubscribe(name, topic)
	hasMembers, isShared := s.membersMaySubscribe(name, topic)
	return (hasClassic || hasMembers) && !isPulled && !isShared
}

// membersMaySubscribe is pullers.Registry.MaySubscribe for sharing members.
func (s *session) membersMaySubscribe(name, topic string) (some, may bool) {
	s.withGroup(name, func(g *group) {
		sub := g.topics[topic] // a member may ask for messages before its heartbeat names the topic
		may = sub != nil && (sub.waiters.Len() > 0 || s.now()-sub.usedAt < readerTimeout)
		isOfTopic := func(x *configsyncv1.Subscription) bool { return x.GetTopic() == topic }
		for _, m := range g.members {
			may = may || len(m.subscriptions) == 0 || len(m.subscriptions) >= limits.MaxSubscriptions ||
				slices.ContainsFunc(m.subscriptions, isOfTopic)
		}
		some = len(g.members) > 0
	})
	return some, may
}

// ClassicTopics returns the topics that classic members subscribe to, for each group that does not broadcast.
func (c *Coordinator) ClassicTopics() map[string][]string {
	if s := c.session.Load(); s != nil {
		return s.classic.Topics()
	}
	return nil
}
