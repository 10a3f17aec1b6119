package replica

import "sync"

// schedule decides when a replica asks for the next snapshot. Its sizes are in bytes.
type schedule struct {
	least int64 // It is Options.SnapshotAfter.

	mu       sync.Mutex
	lastMark int64 // It is the index of the last accepted mark, or 0.
	grown    int64 // It counts the commands since that mark, or since this replica has asked for the next one.
	due      int64 // The replica asks when the log has grown by so much.
	failed   bool  // This replica could not write its last snapshot.
}

// add counts an entry with commands, and reports whether the replica should ask now for the mark after lastMark.
func (s *schedule) add(size int64) (lastMark int64, due bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.grown += size; s.grown < s.due {
		return 0, false
	}
	s.grown = 0
	return s.lastMark, true
}

// accept reports whether the mark at an index counts, given the previous mark that it names.
func (s *schedule) accept(index, previous int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if previous != unconditional && previous != s.lastMark {
		return false
	}
	s.lastMark, s.grown = index, 0
	return true
}

// saved notes a snapshot of this replica. Snapshots then add no more to the log than the commands do.
func (s *schedule) saved(size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due, s.failed = max(s.least, size), false
}

// notSaved makes this replica wait longer than the others. It would otherwise win the marks, and append nothing.
func (s *schedule) notSaved() {
	const longest = 1 << 40
	s.mu.Lock()
	defer s.mu.Unlock()
	s.due, s.failed = min(2*s.due, longest), true
}

// published notes a complete snapshot in the log, which shows how long the healthy replicas wait.
func (s *schedule) published(size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed {
		s.due = 2 * max(s.least, size)
	}
}
