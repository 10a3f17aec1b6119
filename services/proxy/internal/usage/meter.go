package usage

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

const (
	// sampleInterval is the time over which rates are measured.
	sampleInterval = 5 * time.Second
	// idleTime ends a client whose connection stays open, as a load balancer's connection does. Clients send
	// heartbeats far more often.
	idleTime = 5 * time.Minute
	// maxCounters bounds the memory for the ids that clients choose. Further clients share a counter without an id, for
	// each connection and account.
	maxCounters = 50_000
)

// Meter has the counters of a proxy. The zero value works, and its methods may be called concurrently.
type Meter struct {
	mu       sync.RWMutex // guards the following
	counters map[counterKey]*Counter
	departed map[string]amounts // It has the counts of the counters that have ended, by account.
	interval time.Duration      // between the last two samples
}

// RefusalOf returns the kind of a send that has failed with an error, although its caller has the right to it.
func RefusalOf(err error) Kind {
	if errors.Is(err, authz.ErrQuota) {
		return OverQuota
	}
	return FailedSend
}

func (m *Meter) counterOf(key counterKey, library Library) *Counter {
	m.mu.RLock()
	c := m.counters[key]
	if c == nil && len(m.counters) >= maxCounters {
		key.clientID = ""
		c = m.counters[key]
	}
	m.mu.RUnlock()
	if c != nil {
		return c
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counters == nil {
		m.counters, m.departed = map[counterKey]*Counter{}, map[string]amounts{}
	}
	if c = m.counters[key]; c == nil {
		c = newCounter(key, library)
		m.counters[c.counterKey] = c
	}
	return c
}

// Run measures the rates until ctx ends.
func (m *Meter) Run(ctx context.Context) error {
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	for last := time.Now(); ; {
		select {
		case <-tick.C:
			now := time.Now()
			m.sample(now, now.Sub(last))
			last = now
		case <-ctx.Done():
			return nil
		}
	}
}

// sample ends an interval. A counter stays until its last requests have left the rates.
func (m *Meter) sample(now time.Time, interval time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.interval = interval
	for key, c := range m.counters {
		counts := c.load()
		for k := range counts {
			c.recent[k] = counts[k] - c.sampled[k]
		}
		c.sampled = counts
		if c.active.Swap(false) || c.recent != (amounts{}) {
			c.activeAt = now
		} else if c.conn.closed.Load() || now.Sub(c.activeAt) >= idleTime {
			counts.add(m.departed[c.account])
			m.departed[c.account] = counts
			delete(m.counters, key)
			c.conn.last.CompareAndSwap(c, nil)
		}
	}
}
