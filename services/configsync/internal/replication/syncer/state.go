package syncer

import (
	"sync"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// kindState is the state of the replication of one table.
type kindState struct {
	ProgressTracker
	apply sync.Mutex // held while an answer is merged

	mu sync.Mutex // guards the following
	// The local offsets had this version and sum when they last differed from the master's, whose full table was then
	// fetched.
	differed    entry.Version
	differedSum uint64
}

// differedAt records that the offsets differ from the master's, and reports whether that was known for this version and
// sum.
func (k *kindState) differedAt(v entry.Version, sum uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	known := k.differed == v && k.differedSum == sum
	k.differed, k.differedSum = v, sum
	return known
}

// State returns how the replication of one table goes.
func (s *Syncer) State(k entry.Kind) Progress { return s.kinds[k].State() }
