package epoch

// sharedBefore returns the Record.Shared that a new epoch on this log takes over. It does not hold for a shorter log,
// which was restored or forced on the pair.
func (e *Elector) sharedBefore(s Self) int64 {
	if shared := e.record(s).Shared; shared <= s.End {
		return shared
	}
	return 0
}

// restored reports whether an operator has put the pair back: one node runs on an earlier copy of its folder, and the
// other on an empty one. A node that was only away has all that it has confirmed, or knows that it is not complete.
func (r Record) restored(copied, other PeerState) bool {
	return copied.Complete && copied.End < r.Shared && other.blank()
}
