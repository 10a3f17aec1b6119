package tabletrace

import (
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	// MaxChanges bounds the sampled changes of one table that a node remembers, or takes from a transfer.
	MaxChanges = 256
	// MaxAge keeps a slave that returns late from adding spans to traces that ended long ago.
	MaxAge = 15 * time.Minute
)

// SampledChange is a saved change whose trace is recorded.
type SampledChange struct {
	TraceParent string        // the span of the master's save, as a W3C traceparent
	Version     entry.Version // the version with which it was saved
	EntryKey    string        // the first entry that it has changed, if there is one
	Age         time.Duration // from the beginning of the save to the sending of the transfer
}

// RecentChanges remembers the newest sampled changes of one table. Its zero value is ready, and all methods may be
// called concurrently.
type RecentChanges struct {
	mu      sync.Mutex
	changes []datedChange
}

type datedChange struct {
	SampledChange
	addedAt time.Time
}

// Add remembers a change, and forgets the oldest one if there are too many.
func (r *RecentChanges) Add(c SampledChange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.changes) == MaxChanges {
		r.changes = r.changes[1:]
	}
	r.changes = append(r.changes, datedChange{c, time.Now()})
}

// ForgetAfter forgets the changes after a version, because their save has failed.
func (r *RecentChanges) ForgetAfter(v entry.Version) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changes = slices.DeleteFunc(r.changes, func(c datedChange) bool { return c.Version.Compare(v) > 0 })
}

// BetweenVersions returns the changes that a transfer from one version to another contains.
func (r *RecentChanges) BetweenVersions(from, to entry.Version) []SampledChange {
	r.mu.Lock()
	defer r.mu.Unlock()
	var found []SampledChange
	for _, c := range r.changes {
		c.Age = time.Since(c.addedAt)
		if c.Version.Compare(from) > 0 && c.Version.Compare(to) <= 0 && c.Age < MaxAge {
			found = append(found, c.SampledChange)
		}
	}
	return found
}
