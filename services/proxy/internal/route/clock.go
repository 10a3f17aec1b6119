package route

import (
	"context"
	"time"
)

// clockCacheTime is how long a reading of a master's clock is used.
const clockCacheTime = 2 * time.Second

// clockReading is the time at a master, and when this proxy got it.
type clockReading struct{ masterTime, receivedAt time.Time }

// MasterTime returns the time at a master, or the zero time if none has said it. A master's clock decides when a
// message is due, so a wrong clock at this proxy must not refuse one.
func (c *Cluster) MasterTime(ctx context.Context) time.Time {
	last := c.masterClock.Load()
	if last == nil || time.Since(last.receivedAt) >= clockCacheTime {
		for _, b := range c.brokers {
			if answer := b.fetchMasterTime(ctx); !answer.IsZero() {
				c.masterClock.Store(&clockReading{answer, time.Now()})
				return answer
			}
		}
		// The old reading goes on, unless another caller has got a new one, and the next message does not ask again.
		c.masterClock.CompareAndSwap(last, &clockReading{last.now(), time.Now()})
	}
	return c.masterClock.Load().now()
}

// now estimates the master's present time. It returns the zero time without a reading.
func (r *clockReading) now() time.Time {
	if r == nil || r.masterTime.IsZero() {
		return time.Time{}
	}
	return r.masterTime.Add(time.Since(r.receivedAt))
}

// fetchMasterTime reads the master's clock. It returns the zero time unless the master answers promptly.
func (b *Broker) fetchMasterTime(ctx context.Context) time.Time {
	master := b.health.lastMaster.Load()
	if master == nil || !b.Up() {
		return time.Time{}
	}
	admin, err := b.storage.Admin(master.Address)
	if err != nil {
		return time.Time{}
	}
	// Other callers use the reading too, so it must not fail because this one has left.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ShortTimeout)
	defer cancel()
	there, _ := admin.Clock(ctx) // The caller then goes by its own clock.
	return there
}
