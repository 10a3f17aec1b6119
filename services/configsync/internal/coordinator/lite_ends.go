package coordinator

import (
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
)

// liteParent is what the session knows of the lite topics in a parent topic. The session's lock guards it.
type liteParent struct {
	ends   shrinking[storage.Bounds] // by lite topic
	groups []*group                  // that have an anchor here; the slice is not changed in place
}

// changeParent calls change with the session locked. A parent topic is known while it has a lite topic or a group.
func (s *session) changeParent(parent string, change func(*liteParent)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.parents[parent]
	if p == nil {
		p = &liteParent{}
		s.parents[parent] = p
	}
	if change(p); len(p.ends.all)+len(p.groups) == 0 {
		delete(s.parents, parent)
	}
}

// liteBounds returns the bounds of a lite topic, which are zero if it has never had a message.
func (s *session) liteBounds(parent, name string) storage.Bounds {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if p := s.parents[parent]; p != nil {
		return p.ends.all[name]
	}
	return storage.Bounds{}
}

// withLiteGroups calls f for each lite group of a parent topic, with the group locked.
func (s *session) withLiteGroups(parent string, f func(*liteGroup)) {
	var groups []*group
	s.mu.RLock()
	if p := s.parents[parent]; p != nil {
		groups = p.groups
	}
	s.mu.RUnlock()
	for _, g := range groups {
		g.mu.Lock()
		if lg := g.liteOf(parent); lg != nil {
			f(lg)
		}
		g.mu.Unlock()
	}
}

// liteReaders returns the groups in which a member has subscribed to a lite topic.
func (s *session) liteReaders(parent, name string) (groups []string) {
	s.withLiteGroups(parent, func(lg *liteGroup) {
		if len(lg.holders.all[name]) > 0 {
			groups = append(groups, lg.g.name)
		}
	})
	return groups
}

func (lg *liteGroup) isRead(name string) bool {
	return len(lg.holders.all[name]) > 0 || lg.terms.Wildcard && len(lg.members.all) > 0
}

// liteNews is a change in the bounds of a lite topic.
type liteNews struct {
	topic, name string // of the light queue, and of the lite topic
	storage.Bounds
}

// arrivedLite takes the lite topics out of what a watch has reported, and serves their members.
func (s *session) arrivedLite(ends storage.Ends) {
	var byParent map[string][]liteNews
	var gone []string
	for topic, queues := range ends {
		parent, name, isLite := splitLite(topic)
		if !isLite {
			continue
		}
		delete(ends, topic)
		switch b, known := queues[0]; {
		case !known || rocketmq.CheckLiteTopic(name) != nil: // no offset can be committed for it
		case b.Max == 0:
			gone = append(gone, topic)
		case byParent == nil:
			byParent = map[string][]liteNews{parent: {{topic, name, b}}}
		default:
			byParent[parent] = append(byParent[parent], liteNews{topic, name, b})
		}
	}
	s.forgetLite(gone...)
	for parent, all := range byParent {
		s.changeParent(parent, func(p *liteParent) {
			for _, news := range all {
				p.ends.put(news.name, news.Bounds)
			}
		})
		s.withLiteGroups(parent, func(lg *liteGroup) { lg.arrived(s.now(), all) })
	}
}

func (lg *liteGroup) arrived(now int64, all []liteNews) {
	for _, news := range all {
		if sub := lg.g.topics[news.topic]; sub != nil {
			if sub.setLiteBounds(news.Bounds); !sub.schedule(now) {
				continue
			}
		}
		lg.offer(news.name)
	}
	lg.serve(now)
}

// forgetLite drops all that the session knows of the light queues of lite topics that are deleted. It comes before the
// removal of their offsets, which a subscription would commit again. Members keep the names that they subscribe to.
func (s *session) forgetLite(topics ...string) {
	gone := make(map[string]bool, len(topics))
	for _, topic := range topics {
		if parent, name, isLite := rocketmq.SplitLiteQueue(topic); isLite && s.liteBounds(parent, name).Max > 0 {
			s.changeParent(parent, func(p *liteParent) { p.ends.remove(name) })
		}
		gone[topic] = true
	}
	if len(gone) == 0 {
		return
	}
	for _, g := range s.allGroups() {
		g.mu.Lock()
		for topic, sub := range g.topics {
			if sub.liteTopic != "" && gone[topic] {
				sub.drop()
			}
		}
		g.mu.Unlock()
	}
	s.notes.Losses.ForgetTopics(gone)
}

// liteMoved offers a lite topic in which a group's offset was reset or removed.
func (s *session) liteMoved(name, topic string) {
	parent, liteTopic, isLite := rocketmq.SplitLiteQueue(topic)
	if !isLite || s.liteBounds(parent, liteTopic).Max == 0 {
		return
	}
	s.withGroup(name, func(g *group) {
		if lg := g.liteOf(parent); lg != nil {
			lg.offer(liteTopic)
			lg.serve(s.now())
		}
	})
}
