package epoch

import (
	"cmp"
	"fmt"
)

// ReasonRequiredChanged is the reason when ha.required was changed and too few nodes know of the change.
const ReasonRequiredChanged = "REQUIRED_CHANGED"

// RequiredAcks is the range of the values of ha.required that a group uses. Min and Max differ only during a change. It
// is zero if nothing is known, as on a node that has not followed yet.
//
//	raised  1 ─▶ 2    (1, 1)  the master reports Max to all nodes    (1, 2)  all nodes have all that was confirmed by 1     (2, 2)
//	lowered 2 ─▶ 1    (2, 2)  Max + 1 nodes promise the new master   (1, 2)  no node has a Min above 1 any more             (1, 1)
type RequiredAcks struct {
	// Min says that every message that was answered PUT_OK, and that not all nodes have, was confirmed by so many slaves
	// or more. So one of N - Min complete nodes has it.
	Min int
	// Max says that no node of the group has a higher Min.
	Max int
	// WitnessRecordID is the id of the pair's record at its witness, or 0. With one, a master may have confirmed messages alone,
	// whatever Min says.
	WitnessRecordID uint64
}

func (r RequiredAcks) known() bool { return r.Min > 0 }

// merge returns the range that covers what both nodes know.
func (r RequiredAcks) merge(o RequiredAcks) RequiredAcks {
	switch {
	case !o.known():
		return r
	case !r.known():
		return o
	}
	return RequiredAcks{
		Min: min(r.Min, o.Min), Max: max(r.Max, o.Max), WitnessRecordID: cmp.Or(r.WitnessRecordID, o.WitnessRecordID),
	}
}

// withMinAtMost returns the range after a promise to a master whose ha.required is n. n is 0 if it is unknown.
func (r RequiredAcks) withMinAtMost(n int) RequiredAcks {
	if n > 0 && r.known() {
		r.Min = min(r.Min, n)
	}
	return r
}

// WithUpstream returns the range of a node whose upstream reports o. The master of its epoch decides; a slave may know
// of an older decision than this node.
func (r RequiredAcks) WithUpstream(o RequiredAcks, master bool) RequiredAcks {
	if master && o.known() {
		return o
	}
	return r.merge(o)
}

// groupAcks merges the RequiredAcks of the node and of the peers that have responded.
func (s LeadFacts) groupAcks() RequiredAcks {
	r := s.Lineage.GroupAcks
	for _, h := range s.Peers {
		r = r.merge(h.GroupAcks)
	}
	return r.merge(RequiredAcks{Min: s.RequiredSlaves, Max: s.RequiredSlaves})
}

// acksAllowResume reports whether a master may confirm puts in its old epoch by its ha.required. Where another node
// assumes a higher value, that node could become master without what this one confirms.
func (w disabledRules) acksAllowResume(s LeadFacts) bool {
	return !s.SyncMaster || s.NumNodes == 1 || s.RequiredSlaves >= s.Lineage.GroupAcks.Max || !w.enabled(ruleLowered)
}

// newRequiredAcks returns the RequiredAcks of a new master. After a forced promotion no other node counts.
func (s LeadFacts) newRequiredAcks() RequiredAcks {
	r := s.groupAcks()
	if s.Force || s.NumNodes == 1 {
		r.Max = max(r.Min, s.RequiredSlaves)
		if !s.HasFailover {
			r.WitnessRecordID = 0
		}
	}
	return r
}

// waitForLoweredAcksQuorum makes a master whose ha.required is lower than the group's value wait until so many nodes
// know the lower value that the others are too few to become master by the higher one. A node that is not complete has
// to follow a master first, and learns the value then.
func (w disabledRules) waitForLoweredAcksQuorum(s LeadFacts) (LeadDecision, bool) {
	most := min(s.groupAcks().Max, s.NumNodes-1)
	if !s.SyncMaster || s.Force || s.NumNodes == 1 || s.RequiredSlaves >= most || !w.enabled(ruleInformed) {
		return LeadDecision{}, false
	}
	informed := 1
	for _, h := range s.Peers {
		if h.GavePromise || s.ProposedEpoch.Number == 0 {
			informed++
		}
	}
	if informed > most {
		return LeadDecision{}, false
	}
	return LeadDecision{
		Action: LeadWait, Reason: ReasonRequiredChanged,
		Remedy: fmt.Sprintf("ha.required is %d here and was %d in the group: start more nodes, as %d have to know of the lower one, and %d can now; "+
			"or set it to %d again on this node. Only where the others are lost for good: `tandemctl promote NODE --force`", s.RequiredSlaves, most, most+1, informed, most),
	}, true
}

// AfterPeerPoll returns the lineage of a writable master that has polled its peers, in a group of n nodes. everywhere
// says that each peer has all that the log had when this master began to confirm puts by its own ha.required.
func AfterPeerPoll(l Lineage, required, n int, peers []PeerState, everywhere bool) Lineage {
	return allEnabled.afterPeerPoll(l, required, n, peers, everywhere)
}

func (w disabledRules) afterPeerPoll(l Lineage, required, n int, peers []PeerState, everywhere bool) Lineage {
	r, last := l.GroupAcks, l.Epochs.Last().Key()
	least, most := r.Min, r.Max // the highest Min and the lowest Max of all nodes
	promised, informed := 1, 1
	for _, h := range peers {
		if h.Promised != last {
			continue
		}
		promised++
		if h.GroupAcks.known() && h.Epochs.Last().Key() == last {
			informed++
			least, most = max(least, h.GroupAcks.Min), min(most, h.GroupAcks.Max)
		}
	}
	l.EpochHasMajority = l.EpochHasMajority || 2*promised > n
	switch {
	case l.Role != RoleSyncMaster || informed < n:
	case r.Max < required:
		l.GroupAcks.Max = required
	case r.Min < required && (everywhere || !w.enabled(ruleEverywhere)) && (most >= required || !w.enabled(ruleMaxFirst)):
		l.GroupAcks.Min = required
	case r.Max > required && least <= required:
		l.GroupAcks.Max = required
	}
	return l
}
