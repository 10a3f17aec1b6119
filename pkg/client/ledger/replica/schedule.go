package replica

// schedule decides when a replica asks for the next snapshot. Its sizes are in bytes.
type schedule struct {
	least    int64 // It is Options.SnapshotAfter.
	lastMark int64 // It is the index of the last accepted mark, or 0.
	grown    int64 // It counts the commands since that mark, or since this replica has asked for the next one.
	due      int64 // The replica asks when the log has grown by so much.
	failed   bool  // This replica could not write its last snapshot.
}

// add counts a command, and reports whether the replica should ask now.
func (s *schedule) add(size int64) bool {
	if s.grown += size; s.grown < s.due {
		return false
	}
	s.grown = 0
	return true
}

// saved notes a snapshot of this replica. Snapshots then add no more to the log than the commands do.
func (s *schedule) saved(mark, size int64) {
	s.lastMark, s.grown, s.due, s.failed = mark, 0, max(s.least, size), false
}

// notSaved makes this replica wait longer than the others. It would otherwise win the marks, and append nothing.
func (s *schedule) notSaved(mark int64) {
	const longest = 1 << 40
	s.lastMark, s.grown, s.due, s.failed = mark, 0, min(2*s.due, longest), true
}

// published notes a complete snapshot in the log, which shows how long the healthy replicas wait.
func (s *schedule) published(size int64) {
	if s.failed {
		s.due = 2 * max(s.least, size)
	}
}
