package epoch

import (
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// SlaveState is the state of a slave at the time of its FollowRequest.
type SlaveState struct {
	Lineage          Lineage
	End, FirstOffset int64
	FileSize         int64 // It is 0 if the log has no files.
	EqualUpTo        int64
	// CopiesToLead says that the node is a starting master that fetches the rest of a better-ranked log.
	CopiesToLead bool
	// CopySource is the state that the upstream has reported with its promise. Only an elected candidate sets it.
	CopySource *PeerState
	// PathToMaster has the node ids from the previous upstream to the master. A change disconnects this node's own
	// slaves.
	PathToMaster []int64
	// FullResync says that the slave gives up its log, because it needs older bytes that only the upstream has.
	FullResync bool
}

// ReportedFirstOffset returns the first offset that the slave names to its upstream. A slave that starts anew offers an
// empty log, which an upstream of any release answers with ActionReset.
func (o SlaveState) ReportedFirstOffset() int64 {
	if o.FullResync {
		return o.End
	}
	return o.FirstOffset
}

// FollowPlan is what a slave does about a first answer, in the order of the fields.
type FollowPlan struct {
	// Refused means that the slave does nothing, and Reason and Remedy say why. CompareLogs means that it finds out how
	// far the logs are equal in [CompareFrom, CompareTo), and then asks again.
	Refused, CompareLogs bool
	Reason, Remedy       string
	CompareFrom          int64
	CompareTo            int64
	// DropSlaveLinks disconnects this node's own slaves before anything is changed.
	DropSlaveLinks bool
	// SaveRollback asks for a durable copy of [RollbackFrom, end) first, as no other node may have those bytes.
	SaveRollback bool
	RollbackFrom int64
	// Truncate truncates the log to NewEnd. Reset empties the log, which then begins at NewEnd.
	Truncate, Reset bool
	NewEnd          int64
	// NewFileSize is the new size of the log's files, or 0 if the size stays.
	NewFileSize int64
	// NextLineage is saved before the first byte is appended.
	NextLineage Lineage
	// CatchUpEnd is the offset at which the slave has caught up, or -1 if the upstream is no writable master.
	CatchUpEnd int64
}

// LineageForCopying returns the lineage that a starting master sends when it copies a better-ranked log. It omits empty
// epochs and the node's promises, which do not matter for a copy that only extends the log.
func LineageForCopying(l Lineage, end int64) Lineage {
	l.Epochs = l.Epochs.StartedBelow(end)
	l.Promised, l.CandidateEpoch = epochs.Key{}, epochs.Key{}
	return l
}

// DecideFollowPlan checks a first answer against what the slave knows itself, so that a faulty upstream cannot make it
// truncate more than the epochs ask for, and plans what to do.
func DecideFollowPlan(o SlaveState, a FollowAnswer) FollowPlan {
	return allEnabled.decideFollowPlan(o, a)
}

func (w disabledRules) decideFollowPlan(o SlaveState, a FollowAnswer) FollowPlan {
	l := o.Lineage
	if o.CopiesToLead {
		l = LineageForCopying(l, o.End)
	}
	if p, bad := w.checkFollowAnswer(l, o, a); bad {
		return p
	}
	at, p := w.checkDivergence(l, o, a)
	if p.Refused || p.CompareLogs {
		return p
	}
	p.CatchUpEnd = -1
	if a.Action == ActionTruncate {
		p.Truncate, p.NewEnd = true, a.Offset
		p.SaveRollback, p.RollbackFrom = true, a.Offset
	}
	if a.Action == ActionReset {
		p.Reset, p.NewEnd = true, a.Offset
		p.RollbackFrom = max(at, o.FirstOffset)
		p.SaveRollback = p.RollbackFrom < o.End
	}
	if o.CopiesToLead && p.SaveRollback && (o.CopySource == nil || !w.enabled(ruleAdopt)) {
		return FollowPlan{Refused: true, Reason: ReasonLogDiverges, Remedy: "promote the node whose log is to be kept"}
	}
	if p.SaveRollback && o.isRestoredPastUpstream(a) {
		return refusedPlan(ReasonUnrelated, remedyRestoredSlave)
	}
	if a.WritableMaster {
		p.CatchUpEnd = a.End
	}
	if o.FileSize != a.FileSize {
		p.NewFileSize = a.FileSize
	}
	p.NextLineage = o.Lineage
	if a.Epochs.IsOfOtherGroup(a.End, o.Lineage.Epochs.First()) {
		p.NextLineage = AfterLogReset(p.NextLineage) // The node's log belonged to another group.
	}
	p.DropSlaveLinks = p.Truncate || p.Reset || !slices.Equal(o.Lineage.Epochs, a.Epochs) ||
		!slices.Equal(o.PathToMaster, a.PathToMaster)
	// Another node is master of the last epoch.
	p.NextLineage.Epochs, p.NextLineage.WasWritable = slices.Clone(a.Epochs), false
	p.NextLineage.DurableEnd = o.durableEndAfter(a, p)
	p.NextLineage.Promised = higherEpoch(a.Epochs.Last().Key(), p.NextLineage.Promised)
	p.NextLineage.GroupAcks = o.Lineage.GroupAcks.WithUpstream(a.GroupAcks, a.WritableMaster && !o.CopiesToLead)
	p.NextLineage.EpochHasMajority = a.EpochHasMajority
	return p
}

// durableEndAfter returns Lineage.DurableEnd of a node that has carried out a plan.
func (o SlaveState) durableEndAfter(a FollowAnswer, p FollowPlan) int64 {
	held := o.Lineage.DurableEnd
	if p.Truncate || p.Reset {
		held = min(held, p.NewEnd)
	}
	if o.CopiesToLead {
		return held
	}
	if a.WritableMaster { // the group has gone on without what this node has lost
		return min(held, o.End)
	}
	// Bytes that the upstream's epochs have replaced are not missing, and would pass for bytes of those epochs. The
	// node may have truncated them itself, and have crashed before it could save that.
	if at, common := epochs.Divergence(o.Lineage.Epochs, held, a.Epochs, held); common > 0 {
		return at
	}
	return held
}

func refusedPlan(reason, remedy string) FollowPlan {
	return FollowPlan{Refused: true, Reason: reason, Remedy: remedy}
}

// checkFollowAnswer handles refusals, and answers that no correct upstream gives.
func (w disabledRules) checkFollowAnswer(l Lineage, o SlaveState, a FollowAnswer) (FollowPlan, bool) {
	switch a.Action {
	case ActionRefuse, ActionRevoke:
		return refusedPlan(a.Reason, a.Remedy), true
	case ActionStream, ActionTruncate, ActionReset, ActionCompare:
	default:
		return refusedPlan(ReasonBadAnswer, "the upstream's first answer decides nothing: run the same version on both nodes"), true
	}
	if CheckHistory(a.Epochs) != nil || a.FirstOffset < 0 || a.End < a.FirstOffset {
		return refusedPlan(ReasonBadAnswer, "the upstream's offsets or epochs contradict themselves: check its tandem/lineage file"), true
	}
	if l.Epochs.IsOfOtherGroup(o.End, a.Epochs.First()) && o.EqualUpTo != NothingEqual {
		return refusedPlan(ReasonUnrelated, refuseUnrelated(a.Epochs, l.Epochs).Remedy), true
	}
	if a.FileSize <= 0 || o.FileSize != 0 && o.FileSize != a.FileSize {
		return refusedPlan(ReasonFileSize, "the upstream's log files have another size: rebuild this slave in an empty folder"), true
	}
	if known, last := l.HighestEpoch(), a.Epochs.Last().Key(); w.enabled(rulePromise) && w.enabled(ruleStaleEpoch) &&
		(known.Number > last.Number || known.Number == last.Number && known.ID != last.ID && !w.isConflictOutvoted(a.EpochHasMajority, a.Epochs, l.Epochs)) {
		return refusedPlan(ReasonStaleEpoch, "this node has promised a newer epoch than the upstream serves: follow the newer master, or promote again"), true
	}
	if h := o.CopySource; h != nil && (!slices.Equal(h.Epochs, a.Epochs) || a.End < h.End) && w.enabled(ruleSource) {
		return refusedPlan(ReasonSourceChanged, "none is needed: the group elects again"), true
	}
	return FollowPlan{}, false
}

// checkDivergence recomputes where the logs diverge. Only the upstream can find that their last bytes differ, which
// then shows in COMPARE and in EqualUpTo.
func (w disabledRules) checkDivergence(l Lineage, o SlaveState, a FollowAnswer) (int64, FollowPlan) {
	m := findDivergence(a.Epochs, a.FirstOffset, a.End, l.Epochs, o.FirstOffset, o.End, TailUnknown, o.EqualUpTo)
	if a.Action == ActionCompare {
		from := max(a.FirstOffset, o.FirstOffset)
		if o.EqualUpTo != 0 || a.Offset <= from || a.Offset > m.at {
			return 0, refusedPlan(ReasonBadAnswer, "the logs were compared already: run tandemctl verify on both nodes, one of them has bad bytes")
		}
		return 0, FollowPlan{CompareLogs: true, CompareFrom: from, CompareTo: a.Offset}
	}
	act, off := m.slaveAction(a.FirstOffset, o.ReportedFirstOffset(), o.End)
	if m.needsChecksums || act != a.Action || off != a.Offset {
		return 0, refusedPlan(ReasonBadAnswer, "the upstream asks for a truncation that the epochs do not: run the same version on both nodes")
	}
	ahead := w.slaveIsAhead(m, a.Epochs, a.End, l.Epochs, o.End)
	if ahead && !a.WritableMaster && w.enabled(ruleChainAhead) && w.enabled(ruleNotWritable) {
		return 0, refusedPlan(ReasonAhead, "this node is ahead of the slave that it is to follow: wait, or follow the master")
	}
	return m.at, FollowPlan{}
}
