package dedup

import (
	"slices"
	"time"
)

// PutGroup is a set of puts that pass a Filter together. The zero value is empty, and so is a group after UnlockGroup.
type PutGroup struct {
	hasPutIDs, hasRetry, hasWindow bool
	now                            time.Time
	unwrittenHashes                map[uint64]bool // hashes of the unwritten records that have passed FindDuplicates
}

// AddPut adds a put before LockGroup.
func (g *PutGroup) AddPut(c *PutCheck) {
	g.hasPutIDs = g.hasPutIDs || c.HasPutIDs
	g.hasRetry = g.hasRetry || c.FirstTryTime != 0
	g.hasWindow = g.hasWindow || c.Window > 0
	g.now = c.Now
}

// NeedsExclusiveLock reports whether LockGroup waits for the appends of other groups.
func (g *PutGroup) NeedsExclusiveLock() bool { return g.hasRetry || g.hasWindow }

// AddUnwritten records that a put which has passed FindDuplicates is about to be written.
func (g *PutGroup) AddUnwritten(c *PutCheck) {
	for _, hash := range c.newRecordHashes {
		if g.unwrittenHashes == nil {
			g.unwrittenHashes = map[uint64]bool{}
		}
		g.unwrittenHashes[hash] = true
	}
}

// CollidesWithUnwritten reports whether a put may duplicate an unwritten one. It is checked again after that write.
func (g *PutGroup) CollidesWithUnwritten(c *PutCheck) bool {
	return slices.ContainsFunc(c.newRecordHashes, func(hash uint64) bool { return g.unwrittenHashes[hash] })
}

// ClearUnwritten records that each put from AddUnwritten is in the log, or has failed.
func (g *PutGroup) ClearUnwritten() { clear(g.unwrittenHashes) }

// LockGroup lets no other copy of the group's puts pass until UnlockGroup.
func (f *Filter) LockGroup(g *PutGroup) {
	if g.hasRetry {
		f.putIDs.mu.Lock()
	} else if g.hasPutIDs {
		f.putIDs.mu.RLock()
	}
	if w := &f.windowIndex; g.hasWindow {
		w.mu.Lock()
		w.hadRecentPut.Store(true)
		w.applyWindows(f.currentWindows(), g.now)
	}
}

// UnlockGroup undoes LockGroup.
func (f *Filter) UnlockGroup(g *PutGroup) {
	if g.hasWindow {
		f.windowIndex.mu.Unlock()
	}
	if g.hasRetry {
		f.putIDs.mu.Unlock()
	} else if g.hasPutIDs {
		f.putIDs.mu.RUnlock()
	}
	*g = PutGroup{unwrittenHashes: g.unwrittenHashes}
}
