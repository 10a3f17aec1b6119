package coordinator

import (
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// liteShared is what the lite groups of a session have in common.
type liteShared struct {
	inheritedSnapshot  lite.SnapshotOrigin // set before the session serves
	inFlightTopicQuota cappedCounter       // counts the lite topics that have messages in flight
	subscriptionCount  atomic.Int64        // counts the pairs of member and lite topic
	peakUsage          [2]int64            // the highest values of these two counts, for hasShrunk
	replicatedStamp    atomic.Int64        // enough nodes have saved a snapshot after this stamp

	mu      sync.RWMutex // guards parents, and is taken after a group's lock
	parents map[string]*liteParent
}

func (x *liteShared) hasParents() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return len(x.parents) > 0
}

// minShrinkPeak is the least number of lite topics whose removal is worth a new base snapshot.
const minShrinkPeak = 256

// hasShrunk reports whether the number of lite topics in flight, or of subscriptions, has fallen sharply. Without a new
// base, an idle coordinator would keep their records for ever. Only the session's own goroutine calls it.
func (x *liteShared) hasShrunk() (ended bool) {
	for i, count := range [...]int64{x.inFlightTopicQuota.Load(), x.subscriptionCount.Load()} {
		if x.peakUsage[i] = max(x.peakUsage[i], count); x.peakUsage[i] >= max(minShrinkPeak, 4*count) {
			x.peakUsage[i], ended = count, true
		}
	}
	return ended
}

// liteParent is what the session knows of the lite topics in a parent topic.
type liteParent struct {
	topicBounds lite.ShrinkingMap[storageclient.Bounds] // by lite topic
	groups      []*group                                // the bound groups; the slice is never changed in place
}

// updateParent calls change with the index locked. A parent topic is known while it has a lite topic or a group.
func (x *liteShared) updateParent(parent string, change func(*liteParent)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.parents == nil {
		x.parents = map[string]*liteParent{}
	}
	p := x.parents[parent]
	if p == nil {
		p = &liteParent{}
		x.parents[parent] = p
	}
	if change(p); len(p.topicBounds.All)+len(p.groups) == 0 {
		delete(x.parents, parent)
	}
}

// bounds returns the bounds of a lite topic, which are zero if it has never had a message.
func (x *liteShared) bounds(parent, name string) storageclient.Bounds {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if p := x.parents[parent]; p != nil {
		return p.topicBounds.All[name]
	}
	return storageclient.Bounds{}
}

// eachGroup calls f for each lite group of a parent topic, with the group locked.
func (x *liteShared) eachGroup(parent string, f func(*liteGroup)) {
	var groups []*group
	x.mu.RLock()
	if p := x.parents[parent]; p != nil {
		groups = p.groups
	}
	x.mu.RUnlock()
	for _, g := range groups {
		g.mu.Lock()
		if lg := g.liteGroupOf(parent); lg != nil {
			f(lg)
		}
		g.mu.Unlock()
	}
}

// liteSubscriberGroups returns the groups in which a member has subscribed to a lite topic.
func (s *session) liteSubscriberGroups(parent, name string) (groups []string) {
	s.lite.eachGroup(parent, func(lg *liteGroup) {
		if lg.membership.IsSubscribed(name) {
			groups = append(groups, lg.group.name)
		}
	})
	return groups
}

// liteBoundsUpdate is a change in the bounds of a lite topic.
type liteBoundsUpdate struct {
	queueName, name string // the names of the light queue and of the lite topic
	storageclient.Bounds
	// previousMin is the first offset that the session knew before, or else Min.
	previousMin int64
}

// updateLiteBounds takes the lite topics out of what a watch has reported, and serves their members.
func (s *session) updateLiteBounds(ends storageclient.BoundsByTopic) {
	var byParent map[string][]liteBoundsUpdate
	var gone []string
	for topic, queues := range ends {
		parent, name, isLite := lite.SplitQueueName(topic)
		if !isLite {
			continue
		}
		delete(ends, topic)
		switch b, known := queues[0]; {
		case !known || rocketmq.CheckLiteTopic(name) != nil: // no offset can be committed for it
		case b.Max == 0:
			gone = append(gone, topic)
		case byParent == nil:
			byParent = map[string][]liteBoundsUpdate{parent: {{topic, name, b, b.Min}}}
		default:
			byParent[parent] = append(byParent[parent], liteBoundsUpdate{topic, name, b, b.Min})
		}
	}
	s.forgetLiteTopics(gone...)
	for parent, all := range byParent {
		s.lite.updateParent(parent, func(p *liteParent) {
			for i, update := range all {
				if before, known := p.topicBounds.All[update.name]; known {
					all[i].previousMin = before.Min
				}
				p.topicBounds.Put(update.name, update.Bounds)
			}
		})
		s.lite.eachGroup(parent, func(lg *liteGroup) { lg.updateBounds(s.now(), all) })
	}
}

func (lg *liteGroup) updateBounds(now int64, all []liteBoundsUpdate) {
	for _, update := range all {
		if update.Min > update.previousMin {
			lg.countRemovedUnread(update)
		}
		if sub := lg.group.subs[update.queueName]; sub != nil {
			if sub.setLiteBounds(update.Bounds); !sub.isDueOrSetTimer(now) {
				continue
			}
		}
		lg.membership.OfferTopic(update.name)
	}
	lg.serveWaiters(now)
}

// countRemovedUnread counts what retention has just taken from a lite topic to which the group subscribes, but of which
// it has got nothing yet. Later, these messages would look as if they were from before the group's time.
func (lg *liteGroup) countRemovedUnread(update liteBoundsUpdate) {
	s, q := lg.group.session, groupQueue{lg.group.name, update.queueName, 0}
	at, _ := s.groupOffset(q)
	sub := lg.group.subs[update.queueName]
	hasBegun := at.Offset != entry.NoOffset || sub != nil && sub.queues[0].NextNew() > 0
	if hasBegun || !lg.membership.IsSubscribedOrWildcard(update.name) {
		return
	}
	if s.countsAllRemovedAsLost(q.group, q.topic) {
		update.previousMin = 0
	}
	if s.owner.countsRetentionLosses() {
		s.countRetentionLoss(q, at.ResetEpoch, update.Min,
			func(from, to int64) int64 { return max(0, to-max(from, update.previousMin)) })
	}
}

// forgetLiteTopics drops all that the session knows of the light queues of lite topics that are deleted. It comes
// before the removal of their offsets, which a subscription would commit again. Members keep the names that they
// subscribe to.
func (s *session) forgetLiteTopics(topics ...string) {
	gone := make(map[string]bool, len(topics))
	for _, topic := range topics {
		if parent, name, isLite := rocketmq.SplitLiteQueue(topic); isLite && s.lite.bounds(parent, name).Max > 0 {
			s.lite.updateParent(parent, func(p *liteParent) { p.topicBounds.Remove(name) })
		}
		gone[topic] = true
	}
	if len(gone) == 0 {
		return
	}
	for _, g := range s.allGroups() {
		g.mu.Lock()
		for topic, sub := range g.subs {
			if sub.isLite() && gone[topic] {
				sub.drop()
			}
		}
		g.mu.Unlock()
	}
	s.groupMeta.Losses.ForgetTopics(gone)
}

// offerResetLiteTopic offers a lite topic in which a group's offset was reset or removed.
func (s *session) offerResetLiteTopic(name, topic string) {
	parent, liteTopic, isLite := rocketmq.SplitLiteQueue(topic)
	if !isLite || s.lite.bounds(parent, liteTopic).Max == 0 {
		return
	}
	s.withGroup(name, func(g *group) {
		if lg := g.liteGroupOf(parent); lg != nil {
			lg.membership.OfferTopic(liteTopic)
			lg.serveWaiters(s.now())
		}
	})
}
