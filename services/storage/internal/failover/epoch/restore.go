package epoch

// recordSharedEnd records an end of the master's log if both nodes keep it for as long as they are complete. A master
// that confirms only what it has flushed stays complete after a loss of power.
func (c *soloState) recordSharedEnd(s LocalState, end int64) {
	if s.AckedEnd >= end && (s.FlushedEnd >= end || !s.Lineage.SyncFlush) {
		c.replicatedEnd = max(c.replicatedEnd, end)
	}
}

// initialSharedEnd returns the SharedEnd that a new epoch on this log begins with. The record's value does not hold for
// a shorter log, which was restored or forced on the pair.
func (e *Elector) initialSharedEnd(s LocalState) int64 {
	followed := min(s.UpstreamReadable, s.End)
	if shared := e.witnessRecord(s).SharedEnd; shared <= s.End {
		return max(shared, followed)
	}
	return followed
}

// isPairRestored reports whether an operator has put the pair back: one node runs on an earlier copy of its folder, and
// the other on an empty one. A node that was only away has all that it has confirmed, or knows that it is not complete.
func (r WitnessRecord) isPairRestored(copied, other PeerState) bool {
	return copied.Complete && copied.End < r.SharedEnd && other.hasNoEpochs()
}
