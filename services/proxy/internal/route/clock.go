package route

import (
	"context"
	"time"
)

// clockLife is how long a reading of a master's clock is used.
const clockLife = 10 * time.Second

// clockReading is the time at a master, and when this proxy got it.
type clockReading struct{ there, here time.Time }

// MasterTime returns the time at a master, or the zero time if none has said it. A master's clock decides when a
// message is due, so a wrong clock at this proxy must not refuse one.
func (c *Cluster) MasterTime(ctx context.Context) time.Time {
	last := c.clock.Load()
	if last == nil || time.Since(last.here) >= clockLife {
		for _, b := range c.brokers {
			if there := b.masterTime(ctx); !there.IsZero() {
				c.clock.Store(&clockReading{there, time.Now()})
				return there
			}
		}
	}
	if last == nil {
		return time.Time{}
	}
	return last.there.Add(time.Since(last.here))
}

// masterTime returns the zero time unless the group's master answers promptly.
func (b *Broker) masterTime(ctx context.Context) time.Time {
	master := b.found.master.Load()
	if master == nil || !b.Up() {
		return time.Time{}
	}
	admin, err := b.storage.Admin(master.address)
	if err != nil {
		return time.Time{}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupPatience)
	defer cancel()
	there, _ := admin.Clock(ctx) // The caller then goes by its own clock.
	return there
}
