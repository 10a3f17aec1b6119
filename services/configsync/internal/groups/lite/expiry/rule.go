package expiry

import (
	"maps"
	"slices"
	"time"
)

// Times in minutes, as in RocketMQ.
const (
	minTTLMinutes = 15
	roundMinutes  = 2
)

// TimeToLive returns for how long a lite topic may be idle, by its parent's attribute; 0: for ever. The argument minute
// is the real length of one of the attribute's minutes.
func TimeToLive(attribute, minute time.Duration) time.Duration {
	if attribute <= 0 {
		return 0
	}
	return max(attribute/time.Minute, minTTLMinutes) * minute
}

// TopicState has the facts that decide whether a lite topic expires.
type TopicState struct {
	MinOffset, MaxOffset int64         // the bounds of its queue; both are 0 if it has none
	IdleTime             time.Duration // the time since its last message
	// GroupOffsets has the offset of each group that has one, and SubscribedGroups the groups that subscribe to it.
	GroupOffsets     map[string]int64
	SubscribedGroups []string
}

// ShouldExpire reports whether the lite topic has been idle for its time to live, and no group that has an offset or a
// subscriber in it has unread messages. Offsets without a queue go as well, unless a subscriber waits for the first
// message and they would hide none.
func (l TopicState) ShouldExpire(life time.Duration) bool {
	if life <= 0 || l.IdleTime < life {
		return false
	}
	if l.MaxOffset == 0 && len(l.SubscribedGroups) > 0 {
		offsets := slices.Collect(maps.Values(l.GroupOffsets))
		return slices.ContainsFunc(offsets, func(offset int64) bool { return offset > 0 })
	}
	for _, offset := range l.GroupOffsets {
		if max(offset, l.MinOffset) < l.MaxOffset {
			return false
		}
	}
	return !slices.ContainsFunc(l.SubscribedGroups, func(group string) bool {
		return max(l.GroupOffsets[group], l.MinOffset) < l.MaxOffset
	})
}
