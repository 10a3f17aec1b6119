package syncer

import (
	"sync"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// tableState is the state of the replication of one table.
type tableState struct {
	ProgressTracker
	mergeMu sync.Mutex // held while an answer is merged

	mu sync.Mutex // guards the following
	// The local offsets had this version and sum when they last differed from the master's, whose full table was then
	// fetched.
	mismatchVersion entry.Version
	mismatchSum     uint64
}

// recordMismatch records that the offsets differ from the master's, and reports whether that was known for this version
// and sum.
func (k *tableState) recordMismatch(v entry.Version, sum uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	known := k.mismatchVersion == v && k.mismatchSum == sum
	k.mismatchVersion, k.mismatchSum = v, sum
	return known
}

// State returns how the replication of one table goes.
func (s *Syncer) State(k entry.Kind) Progress { return s.kinds[k].State() }
