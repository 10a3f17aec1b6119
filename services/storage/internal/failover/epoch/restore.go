package epoch

// share notes an end of the master's log if both nodes keep it for as long as they are complete. A master that confirms
// only what it has flushed stays complete after a loss of power.
func (c *copies) share(s Self, end int64) {
	if s.Acked >= end && (s.Flushed >= end || !s.Lineage.SyncFlush) {
		c.shared = max(c.shared, end)
	}
}

// sharedBefore returns the Record.Shared that a new epoch on this log begins with. The record's value does not hold
// for a shorter log, which was restored or forced on the pair.
func (e *Elector) sharedBefore(s Self) int64 {
	followed := min(s.UpstreamReadable, s.End)
	if shared := e.record(s).Shared; shared <= s.End {
		return max(shared, followed)
	}
	return followed
}

// restored reports whether an operator has put the pair back: one node runs on an earlier copy of its folder, and the
// other on an empty one. A node that was only away has all that it has confirmed, or knows that it is not complete.
func (r Record) restored(copied, other PeerState) bool {
	return copied.Complete && copied.End < r.Shared && other.blank()
}
