package lite

import (
	"iter"
	"maps"
	"math"
	"slices"
)

// Member is a coordinator's record of one consumer in a lite group.
type Member struct {
	id                         string
	incarnationID              uint32 // a random number for this record
	changeCount                uint32 // counts the changes that the application has asked for
	inheritedAllChanges        bool   // the record has inherited all changes
	inheritedReplicatedChanges bool   // the record has inherited all safe changes (see doc.go)
	lastSeen                   int64  // the time of its last call

	topics          ShrinkingMap[subscription] // the lite topics in which it is Holding or Waiting
	readyTopics     []string                   // the oldest first; it may have names that the member has given up
	isQueuedToServe bool                       // it is among readyState.membersToServe

	lostTopics        ShrinkingMap[lostTopic] // the lite topics in which it is Lost
	unreportedLosses  []string                // the losses that no answer to its own calls has named yet
	lastLossNoticeSeq uint32                  // the number of its last notice

	lastRemovalAt      int64  // when it last gave a lite topic up; 0: not within QuietTime
	trustedProxyCopyID uint64 // the id of the only proxy's copy that knows all removals, or anyCopy or noCopy
	noUnsubscribeAfter int64  // the latest time at which its client may have given a lite topic up

	recentAttemptIDs  [8]uint64 // the attempt ids of its last answers
	oldLeasesSearched bool      // the leases from before this coordinator were searched for an attempt id
}

// subscription is kept for each pair of member and lite topic, so it has to stay small.
type subscription struct {
	since   int64 // when the application subscribed, or unknownTime
	isReady bool  // the lite topic is in the member's ready list
}

// unknownTime stands for a time that the coordinator does not know. Each known time counts as later.
const unknownTime = math.MinInt64 / 2

// InheritedReplicatedChanges reports whether the record has inherited all safe changes, so no proxy need repeat them.
func (m *Member) InheritedReplicatedChanges() bool { return m.inheritedReplicatedChanges }

// Touch records that the member is making a call.
func (m *Member) Touch(now int64) { m.lastSeen = now }

// TopicCount returns the number of the member's subscriptions.
func (m *Member) TopicCount() int { return len(m.topics.All) }

// TopicNames returns the lite topics that the member subscribes to, in any order.
func (m *Member) TopicNames() iter.Seq[string] { return maps.Keys(m.topics.All) }

func (m *Member) subscribes(name string) bool {
	_, has := m.topics.All[name]
	return has
}

// SyncToken names this record in its upper half, and counts the application's changes in its lower half. By it a proxy
// sees that the coordinator is new, or that a change has come through another proxy.
func (m *Member) SyncToken() uint64 { return uint64(m.incarnationID)<<32 | uint64(m.changeCount) }

// AcceptsSyncToken reports whether a proxy with this token may receive without first repeating the member's topics.
func (m *Member) AcceptsSyncToken(token uint64, now int64) bool {
	const exactTime = 120_000
	return token == 0 || token == m.SyncToken() || m.inheritedAllChanges && now < exactTime
}

// RecordAttemptID remembers the attempt id of a receive that has got messages, or else the id of its call.
func (m *Member) RecordAttemptID(id uint64) {
	copy(m.recentAttemptIDs[1:], m.recentAttemptIDs[:])
	m.recentAttemptIDs[0] = id
}

// HasRecentAttemptID reports whether one of the ids that RecordAttemptID has remembered matches.
func (m *Member) HasRecentAttemptID(matches func(uint64) bool) bool {
	return slices.ContainsFunc(m.recentAttemptIDs[:], matches)
}

// MayHaveUsedAttemptID reports whether an earlier receive with this attempt id may hold messages. Snapshots lack these
// ids, so in a coordinator's first minute the answer is yes until MarkOldLeasesSearched is called.
func (m *Member) MayHaveUsedAttemptID(id uint64, now int64) bool {
	const firstMinute = 60_000
	return !m.oldLeasesSearched && now <= firstMinute || slices.Contains(m.recentAttemptIDs[:], id)
}

// MarkOldLeasesSearched records that the leases were searched for an attempt id of the member.
func (m *Member) MarkOldLeasesSearched() { m.oldLeasesSearched = true }
