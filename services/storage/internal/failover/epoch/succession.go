package epoch

import "github.com/tandemlog/tandem/services/internal/epochs"

// Succession says how the log of a new epoch relates to the log before it. Consumers that have read messages which the
// new log lacks must be moved back, but only if the new log may really lack some.
type Succession struct {
	PreviousEpoch int64 // the number of the previous epoch, or 0
	// Lossless says that the log has every message that was readable in PreviousEpoch. SameNode says that this node was
	// its master.
	Lossless, SameNode bool
	// OldCopyFrom is Takeover.OldCopyFrom.
	OldCopyFrom *int64
}

// Takeover describes the circumstances in which a node begins an epoch.
type Takeover struct {
	Lineage      Lineage    // the node's state before the epoch begins
	LastLedEpoch epochs.Key // the last epoch of which the node is known to have been master
	// Forced says that no rule has checked the node's log, and HandedOver that it has all of the old master's log. With
	// Failover, only confirmed messages are readable. AllComplete is the result of the function of that name.
	Forced, HandedOver, Failover, AllComplete bool
	// HasAllConfirmed is LeadDecision.HasAllConfirmed.
	HasAllConfirmed bool
	// OldCopyFrom is the offset from which an old copy has served other messages under the epochs of this log, or nil.
	OldCopyFrom *int64
}

// AllComplete reports whether all nodes have responded, and each has all that it ever confirmed.
func AllComplete(s LeadFacts) bool {
	all := len(s.Peers) == s.NumNodes-1 && s.Lineage.Complete()
	for _, h := range s.Peers {
		all = all && h.Complete
	}
	return all
}

// SuccessionOf returns what is known of the log of a new epoch.
func SuccessionOf(t Takeover) Succession {
	last := t.Lineage.Epochs.Last().Key()
	if last.Number == 0 {
		return Succession{}
	}
	same := t.LastLedEpoch == last && !t.Lineage.LacksHistory
	ranksBest := !t.Forced && (t.Failover && t.HasAllConfirmed || t.AllComplete)
	// A former master that is forced cannot know whether a silent peer has served an epoch in between.
	continues := same && t.Lineage.Complete() && (!t.Forced || t.AllComplete)
	return Succession{
		PreviousEpoch: last.Number, Lossless: (continues || t.HandedOver || ranksBest) && t.OldCopyFrom == nil,
		SameNode: same, OldCopyFrom: t.OldCopyFrom,
	}
}
