package replication

import (
	"sync"
	"time"
)

const (
	// quickReport is the longest time from a frame to its report at which a slave counts as near.
	quickReport = 500 * time.Microsecond
	// nearTime is how long one quick report counts. A busy machine delays most reports of a near slave too.
	nearTime = time.Second
)

// gatherer decides whether a small frame waits for the report of the previous one. For a near slave, that wait is short
// and saves many system calls. For any other slave it would add half a round trip to each send. A timer cannot bound
// the wait instead, because an idle Go process rounds short timers up to a millisecond.
//
// The zero value lets no frame wait. The methods may be called concurrently.
type gatherer struct {
	mu        sync.Mutex
	frameEnd  int64 // It is the end of the unconfirmed small frame whose time is measured, or 0.
	sentAt    time.Time
	nearUntil time.Time
	near      bool // The slave counted as near at sentAt.
}

// sending is called before a small frame that ends at an offset is sent.
func (g *gatherer) sending(end int64, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.frameEnd == 0 {
		g.frameEnd, g.sentAt, g.near = end, now, now.Before(g.nearUntil)
	}
}

// reported takes a report of the slave, and returns true if that ends the wait of small frames.
func (g *gatherer) reported(offset int64, now time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.frameEnd == 0 || offset < g.frameEnd {
		return false
	}
	if now.Sub(g.sentAt) <= quickReport {
		g.nearUntil = now.Add(nearTime)
	}
	g.frameEnd = 0
	return g.near
}

// holdsBack reports whether a small frame that begins at an offset has to wait. The rest of the measured frame never
// waits; there is such a rest when the end of a file has divided that frame.
func (g *gatherer) holdsBack(begin int64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.near && g.frameEnd != 0 && begin >= g.frameEnd
}
