package failover

import (
	"slices"
	"sync"
	"time"
)

// span is a stretch of time.
type span struct{ from, to time.Time }

// timeline is the times at which a client made progress.
type timeline struct {
	mu    sync.Mutex
	times []time.Time
}

func (l *timeline) mark() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.times = append(l.times, time.Now())
}

func (l *timeline) movedSince(t time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.times) > 0 && l.times[len(l.times)-1].After(t)
}

// pause returns the longest time without progress within one of the spans. At the times of anew it counts from 0.
func (l *timeline) pause(spans []span, anew ...time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	times := slices.Concat(l.times, anew)
	slices.SortFunc(times, time.Time.Compare)
	var longest time.Duration
	for _, s := range spans {
		last := s.from
		for _, t := range times {
			if t.After(last) && t.Before(s.to) {
				longest, last = max(longest, t.Sub(last)), t
			}
		}
		longest = max(longest, s.to.Sub(last))
	}
	return longest
}
