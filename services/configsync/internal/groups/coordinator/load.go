package coordinator

import (
	"sync/atomic"

	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
)

const (
	// maxCount bounds each of groups, subscriptions, members and waiting calls.
	maxCount = 100_000
	// maxOpen bounds the unfinished messages of a group in a queue. While all together have more than half of
	// maxOpenInAll the bound is fairOpen, and beyond maxOpenInAll it is scarceOpen.
	maxOpen, maxOpenInAll, fairOpen, scarceOpen = 500_000, 2_000_000, 10_000, 64
)

// resourceUsage counts what all groups of a session use, so that the limits hold.
type resourceUsage struct {
	members       cappedCounter
	subscriptions cappedCounter
	waiters       cappedCounter
	openMessages  atomic.Int64 // the unfinished messages at the last sweep
}

// maxOpenPerQueue returns how many unfinished messages a group may now have in a queue.
func (l *resourceUsage) maxOpenPerQueue() int32 {
	switch open := l.openMessages.Load(); {
	case open > maxOpenInAll:
		return scarceOpen
	case open > maxOpenInAll/2:
		return fairOpen
	}
	return maxOpen
}

// cappedCounter counts up to maxCount.
type cappedCounter struct{ atomic.Int64 }

func (q *cappedCounter) take(what string) error {
	if q.Add(1) > maxCount {
		q.Add(-1)
		return limits.ErrFull.With(what, maxCount)
	}
	return nil
}
