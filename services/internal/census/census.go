package census

import "time"

// period is how long one that has fallen silent still counts, at least.
const period = time.Second

// Census is ready as a zero value. A lock of its owner guards it.
type Census struct {
	began       time.Time
	number      int // of the period that began then
	now, before int // active in it, and in the one before
}

// Count notes that one is active. last is what Count returned for it before; 0: it is new.
func (c *Census) Count(at time.Time, last int) int {
	if since := at.Sub(c.began); since >= period {
		c.before, c.now = c.now, 0
		if since >= 2*period {
			c.before = 0
		}
		c.number++
		c.began = at
	}
	if last != c.number {
		c.now++
	}
	return c.number
}

// Active returns how many were active lately, at least 1.
func (c *Census) Active() int { return max(1, c.now, c.before) }
