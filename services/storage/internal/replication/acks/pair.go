package acks

import "github.com/tandemlog/tandem/pkg/watermark"

// Pair is a Tracker as the master of a pair with a witness sees it: while that master is alone, its own disk counts
// in place of the slave. CountAt still counts slaves only.
type Pair struct{ *Tracker }

// Acked returns the mark of what is confirmed in this epoch. The slave's reports raise it, and so does a master that
// is alone.
func (p Pair) Acked(int) *watermark.Mark { return p.epoch.Load().confirmed }

// InSync counts a master that is alone as one slave.
func (p Pair) InSync() int {
	if p.alone.Load() {
		return 1
	}
	return p.Tracker.InSync()
}

// InSyncChanged returns a mark that counts the changes of InSync.
func (p Pair) InSyncChanged() *watermark.Mark { return p.changes }

// Alone reports whether the master confirms puts without its slave.
func (p Pair) Alone() bool { return p.alone.Load() }

// SetAlone says whether the master confirms puts without its slave.
func (p Pair) SetAlone(alone bool) {
	if p.alone.Swap(alone) == alone {
		return
	}
	p.mu.Lock()
	p.changed++
	changes := p.changed
	p.mu.Unlock()
	p.changes.Advance(changes)
}

// Limit keeps the reports of the slave from confirming more than the log up to offset, in this and later epochs.
// watermark.Max ends that.
func (p Pair) Limit(offset int64) {
	p.limit.Store(offset)
	p.publish()
}

// Reported returns how much of the log the slave has, whatever the limit; 0 before it has reached this epoch.
func (p Pair) Reported() int64 {
	c := p.counting.Load()
	if ack := c.acks()[0]; c.slaves > 0 && ack >= p.epoch.Load().ownStart {
		return ack
	}
	return 0
}
