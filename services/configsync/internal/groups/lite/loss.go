package lite

import (
	"slices"
)

// A client enters a lite topic in its set only when it has the answer to its subscription, and ignores a notice that
// comes before. So the notice about a subscription that is younger than answerTime is repeated after reminderDelay.
const answerTime, reminderDelay = 3000, 1000

// lostTopic is the record of a lite topic that another member has taken.
type lostTopic struct {
	takenOverAt   int64  // when the other member subscribed, or unknownTime
	announcedAt   int64  // when it was last announced
	noticeSeq     uint32 // the number of its last notice; 0: there is none
	needsReminder bool
}

// evictOthers takes a lite topic of an exclusive group from all members but one, and reports whether any had it.
func (g *Group) evictOthers(m *Member, name string, takenAt, now int64) (evicted bool) {
	all := g.subscribers.All[name]
	if !g.settings.Exclusive || len(all) == 0 || len(all) == 1 && all[0] == m {
		return false
	}
	for _, other := range slices.Clone(all) {
		if other != m {
			g.evict(other, name, takenAt, now)
		}
	}
	return true
}

// evict brings a member into the state Lost.
func (g *Group) evict(m *Member, name string, takenAt, now int64) {
	isYoung := m.subscribes(name) && now-m.topics.All[name].since < answerTime
	g.removeSubscription(m, name, now)
	g.announceLostTopic(m, name, lostTopic{takenOverAt: takenAt, needsReminder: isYoung}, now)
	g.changeLog.record(m, rowLost, name)
}

// announceLostTopic gives a loss to the member's watches, and to the answer to its next call.
func (g *Group) announceLostTopic(m *Member, name string, l lostTopic, now int64) {
	if !m.hasLostTopic(name) || !slices.Contains(m.unreportedLosses, name) {
		m.unreportedLosses = append(m.unreportedLosses, name)
	}
	l.announcedAt = now
	g.notifyWatchesOfLoss(m, name, l)
}

// notifyWatchesOfLoss gives a loss to the member's watches.
func (g *Group) notifyWatchesOfLoss(m *Member, name string, l lostTopic) {
	m.lastLossNoticeSeq++
	l.noticeSeq = m.lastLossNoticeSeq
	m.lostTopics.Put(name, l)
	g.queueToServe(m)
}

// LostTopicCursor stands for all notices so far. It differs from every cursor of another coordinator.
func (m *Member) LostTopicCursor() uint64 {
	return uint64(m.incarnationID)<<32 | uint64(m.lastLossNoticeSeq)
}

// TopicsLostSince returns the lite topics in which the member is Lost, and about which there is a notice after a
// cursor. A cursor that is not from this record is before all notices.
func (m *Member) TopicsLostSince(cursor uint64) (names []string) {
	if uint32(cursor>>32) != m.incarnationID {
		cursor = 0
	}
	for name, l := range m.lostTopics.All {
		if l.noticeSeq > uint32(cursor) {
			names = append(names, name)
		}
	}
	return names
}

func (m *Member) hasLostTopic(name string) bool {
	_, isLost := m.lostTopics.All[name]
	return isLost
}

func (m *Member) forgetLostTopic(name string) {
	if m.hasLostTopic(name) {
		m.lostTopics.Remove(name)
		m.unreportedLosses = slices.DeleteFunc(m.unreportedLosses, func(other string) bool { return other == name })
	}
}

// TakeLostTopics returns the losses for the answer to one of the member's own calls. Each is returned once. Only the
// proxy that has the member's stream has a watch, so the other proxies learn of losses in this way.
func (m *Member) TakeLostTopics() (names []string) {
	names, m.unreportedLosses = m.unreportedLosses, nil
	return names
}
