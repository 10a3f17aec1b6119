package syncer

import (
	"sync"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// kindState is the state of one kind.
type kindState struct {
	ProgressTracker
	apply sync.Mutex // held while an answer is merged

	mu sync.Mutex // guards the following
	// Where offsets of this version were other than the master's, and the whole of its table was joined already.
	differed    entry.Version
	differedSum uint64
}

// differedAt notes that offsets are other than the master's, and reports whether that was known.
func (k *kindState) differedAt(v entry.Version, sum uint64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	known := k.differed == v && k.differedSum == sum
	k.differed, k.differedSum = v, sum
	return known
}

// State returns how the sync of one kind goes.
func (s *Syncer) State(k entry.Kind) Progress { return s.kinds[k].State() }
