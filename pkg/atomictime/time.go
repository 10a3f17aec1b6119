package atomictime

import (
	"sync/atomic"
	"time"
)

// origin lies before all readings of the clock in this process, so that 0 can stand for the zero time.
var origin = time.Now().Add(-time.Nanosecond)

// Time holds a result of time.Now. The zero value holds the zero time. Its methods may be called concurrently.
type Time struct{ sinceOrigin atomic.Int64 }

// Store sets the time.
func (t *Time) Store(at time.Time) {
	var since time.Duration
	if !at.IsZero() {
		since = at.Sub(origin)
	}
	t.sinceOrigin.Store(int64(since))
}

// Load returns the time.
func (t *Time) Load() time.Time {
	if since := t.sinceOrigin.Load(); since != 0 {
		return origin.Add(time.Duration(since))
	}
	return time.Time{}
}
