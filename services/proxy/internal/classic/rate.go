package classic

import (
	"sync"
	"time"
)

// rate counts messages in each of the last 60 seconds.
type rate struct {
	mu      sync.Mutex
	seconds [61]struct{ at, count int64 }
}

func (r *rate) add(n int) {
	now := time.Now().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	s := &r.seconds[now%int64(len(r.seconds))]
	if s.at != now {
		s.at, s.count = now, 0
	}
	s.count += int64(n)
}

// perSecond returns the mean of the last complete seconds, 60 at most.
func (r *rate) perSecond(seconds int64) float64 {
	now, sum := time.Now().Unix(), int64(0)
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.seconds {
		if now-seconds <= s.at && s.at < now {
			sum += s.count
		}
	}
	return float64(sum) / float64(seconds)
}
