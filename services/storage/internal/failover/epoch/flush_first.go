package epoch

// A slave confirms what it has written, not what it has flushed, and a quorum makes up for that: a node whose machine
// has gone down counts as incomplete. So where a quorum has elected it, a new master need not flush the log that it had
// as a slave. A loss of power leaves it with a prefix of that log and a history that reaches further, as it does with
// any slave, and its log then ranks by the epoch that it has reached.

// mustFlushFirst reports whether the node has to flush its log before it begins an epoch.
func (w disabledRules) mustFlushFirst(s LeadFacts) bool {
	l := s.Lineage
	switch {
	case l.SyncFlush || s.WitnessElects: // The node will count as complete after a loss of power.
		return w.enabled(ruleFlushFirst)
	case s.Force || s.NumNodes == 1 || !s.hasAllConfirmed(): // No quorum stands behind this log, or will at the next start.
		return true
	}
	// The first epoch identifies the log, and a log that falls short of it would begin another one.
	return len(l.Epochs) == 0 || l.DurableEnd < l.Epochs.First().Start
}
