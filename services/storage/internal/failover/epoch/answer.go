package epoch

import (
	"slices"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// SlaveState is the state of a slave at the time of its FollowRequest.
type SlaveState struct {
	Lineage    Lineage
	End, First int64
	FileSize   int64 // It is 0 if the log has no files.
	ComparedTo int64
	// Copying says that the node is a starting master that fetches the rest of a better-ranked log.
	Copying bool
	// Source is the state that the upstream has reported with its promise. Only an elected candidate sets it.
	Source *PeerState
	// Path has the node ids from the previous upstream to the master. A change disconnects this node's own slaves.
	Path []int64
	// FullResync says that the slave gives up its log, because it needs older bytes that only the upstream has.
	FullResync bool
}

// OfferedFirst returns the first offset that the slave names to its upstream. A slave that starts anew offers an empty
// log, which an upstream of any release answers with ActionReset.
func (o SlaveState) OfferedFirst() int64 {
	if o.FullResync {
		return o.End
	}
	return o.First
}

// FollowPlan is what a slave does about a first answer, in the order of the fields.
type FollowPlan struct {
	// Refused means that the slave does nothing, and Reason and Remedy say why. Compare means that it finds out how far
	// the logs are equal in [CompareFrom, CompareTo), and then asks again.
	Refused, Compare bool
	Reason, Remedy   string
	CompareFrom      int64
	CompareTo        int64
	// DropLinks disconnects this node's own slaves before anything is changed.
	DropLinks bool
	// Keep asks for a durable copy of [KeepFrom, end) before the truncation, as no other node may have those bytes.
	Keep     bool
	KeepFrom int64
	// Truncate truncates the log to At. Reset empties the log, which then begins at At.
	Truncate, Reset bool
	At              int64
	// FileSize is the new size of the log's files, or 0 if the size stays.
	FileSize int64
	// Next is saved before the first byte is appended.
	Next Lineage
	// CatchUpEnd is the offset at which the slave has caught up, or -1 if the upstream is no writable master.
	CatchUpEnd int64
}

// LineageForCopying returns the lineage that a starting master sends when it copies a better-ranked log. It omits empty
// epochs and the node's promises, which do not matter for a copy that only extends the log.
func LineageForCopying(l Lineage, end int64) Lineage {
	l.Epochs = l.Epochs.StartedBelow(end)
	l.Promised, l.Candidate = epochs.Key{}, epochs.Key{}
	return l
}

// DecideAnswer checks a first answer against what the slave knows itself, so that a faulty upstream cannot make it
// truncate more than the epochs ask for, and plans what to do.
func DecideAnswer(o SlaveState, a FollowAnswer) FollowPlan {
	return disabledRules(0).decideAnswer(o, a)
}

func (w disabledRules) decideAnswer(o SlaveState, a FollowAnswer) FollowPlan {
	l := o.Lineage
	if o.Copying {
		l = LineageForCopying(l, o.End)
	}
	if p, bad := w.checkAnswer(l, o, a); bad {
		return p
	}
	at, p := w.checkDivergence(l, o, a)
	if p.Refused || p.Compare {
		return p
	}
	p.CatchUpEnd = -1
	if a.Action == ActionTruncate {
		p.Truncate, p.At = true, a.Offset
		p.Keep, p.KeepFrom = true, a.Offset
	}
	if a.Action == ActionReset {
		p.Reset, p.At = true, a.Offset
		p.KeepFrom = max(at, o.First)
		p.Keep = p.KeepFrom < o.End
	}
	if o.Copying && p.Keep && (o.Source == nil || !w.enabled(ruleAdopt)) {
		return FollowPlan{Refused: true, Reason: ReasonLogDiverges, Remedy: "promote the node whose log is to be kept"}
	}
	if p.Keep && o.isRestoredBeyond(a) {
		return refused(ReasonUnrelated, remedyRestoredSlave)
	}
	if a.WritableMaster {
		p.CatchUpEnd = a.End
	}
	if o.FileSize != a.FileSize {
		p.FileSize = a.FileSize
	}
	p.Next = o.Lineage
	if a.Epochs.IsForeignTo(a.End, o.Lineage.Epochs.First()) {
		p.Next = AfterLogReset(p.Next) // The node's log belonged to another group.
	}
	p.DropLinks = p.Truncate || p.Reset || !slices.Equal(o.Lineage.Epochs, a.Epochs) || !slices.Equal(o.Path, a.Path)
	p.Next.Epochs, p.Next.Writable = slices.Clone(a.Epochs), false // another node is master of the last epoch
	p.Next.DurableEnd = o.durableEndAfter(a, p)
	p.Next.Promised = higherEpoch(a.Epochs.Last().Key(), p.Next.Promised)
	p.Next.Required = o.Lineage.Required.WithUpstream(a.Required, a.WritableMaster && !o.Copying)
	p.Next.Elected = a.Elected
	return p
}

// durableEndAfter returns Lineage.DurableEnd of a node that has carried out a plan.
func (o SlaveState) durableEndAfter(a FollowAnswer, p FollowPlan) int64 {
	held := o.Lineage.DurableEnd
	if p.Truncate || p.Reset {
		held = min(held, p.At)
	}
	if o.Copying {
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

func refused(reason, remedy string) FollowPlan {
	return FollowPlan{Refused: true, Reason: reason, Remedy: remedy}
}

// checkAnswer handles refusals, and answers that no correct upstream gives.
func (w disabledRules) checkAnswer(l Lineage, o SlaveState, a FollowAnswer) (FollowPlan, bool) {
	switch a.Action {
	case ActionRefuse, ActionRevoke:
		return refused(a.Reason, a.Remedy), true
	case ActionStream, ActionTruncate, ActionReset, ActionCompare:
	default:
		return refused(ReasonBadAnswer, "the upstream's first answer decides nothing: run the same version on both nodes"), true
	}
	if CheckHistory(a.Epochs) != nil || a.First < 0 || a.End < a.First {
		return refused(ReasonBadAnswer, "the upstream's offsets or epochs contradict themselves: check its tandem/lineage file"), true
	}
	if l.Epochs.IsForeignTo(o.End, a.Epochs.First()) && o.ComparedTo != NothingEqual {
		return refused(ReasonUnrelated, refuseUnrelated(a.Epochs, l.Epochs).Remedy), true
	}
	if a.FileSize <= 0 || o.FileSize != 0 && o.FileSize != a.FileSize {
		return refused(ReasonFileSize, "the upstream's log files have another size: rebuild this slave in an empty folder"), true
	}
	if known, last := l.HighestEpoch(), a.Epochs.Last().Key(); w.enabled(rulePromise) && w.enabled(ruleStaleEpoch) &&
		(known.Number > last.Number || known.Number == last.Number && known.ID != last.ID && !w.outvoted(a.Elected, a.Epochs, l.Epochs)) {
		return refused(ReasonStaleEpoch, "this node has promised a newer epoch than the upstream serves: follow the newer master, or promote again"), true
	}
	if h := o.Source; h != nil && (!slices.Equal(h.Epochs, a.Epochs) || a.End < h.End) && w.enabled(ruleSource) {
		return refused(ReasonSourceChanged, "none is needed: the group elects again"), true
	}
	return FollowPlan{}, false
}

// checkDivergence recomputes where the logs diverge. Only the upstream can find that their last bytes differ, which
// then shows in COMPARE and in ComparedTo.
func (w disabledRules) checkDivergence(l Lineage, o SlaveState, a FollowAnswer) (int64, FollowPlan) {
	m := findDivergence(a.Epochs, a.First, a.End, l.Epochs, o.First, o.End, TailUnknown, o.ComparedTo)
	if a.Action == ActionCompare {
		from := max(a.First, o.First)
		if o.ComparedTo != 0 || a.Offset <= from || a.Offset > m.at {
			return 0, refused(ReasonBadAnswer, "the logs were compared already: run tandemctl verify on both nodes, one of them has bad bytes")
		}
		return 0, FollowPlan{Compare: true, CompareFrom: from, CompareTo: a.Offset}
	}
	act, off := m.slaveAction(a.First, o.OfferedFirst(), o.End)
	if m.needsChecksums || act != a.Action || off != a.Offset {
		return 0, refused(ReasonBadAnswer, "the upstream asks for a truncation that the epochs do not: run the same version on both nodes")
	}
	ahead := w.merelyAhead(m, a.Epochs, a.End, l.Epochs, o.End)
	if ahead && !a.WritableMaster && w.enabled(ruleChainAhead) && w.enabled(ruleNotWritable) {
		return 0, refused(ReasonAhead, "this node is ahead of the slave that it is to follow: wait, or follow the master")
	}
	return m.at, FollowPlan{}
}
