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
	Min, Max int64         // the bounds of its queue; both are 0 if it has none
	Idle     time.Duration // the time since its last message
	// Offsets has the offset of each group that has one, and Subscribers the groups that subscribe to it.
	Offsets     map[string]int64
	Subscribers []string
}

// ShouldExpire reports whether the lite topic has been idle for its time to live, and no group that has an offset or a
// subscriber in it has unread messages. Offsets without a queue go as well, unless a subscriber waits for the first
// message and they would hide none.
func (l TopicState) ShouldExpire(life time.Duration) bool {
	if life <= 0 || l.Idle < life {
		return false
	}
	if l.Max == 0 && len(l.Subscribers) > 0 {
		offsets := slices.Collect(maps.Values(l.Offsets))
		return slices.ContainsFunc(offsets, func(offset int64) bool { return offset > 0 })
	}
	for _, offset := range l.Offsets {
		if max(offset, l.Min) < l.Max {
			return false
		}
	}
	for _, group := range l.Subscribers {
		if max(l.Offsets[group], l.Min) < l.Max {
			return false
		}
	}
	return true
}
