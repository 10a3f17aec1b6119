package epoch

import "github.com/tandemlog/tandem/services/internal/epochs"

// Succession says how the log of a new epoch relates to the log before it. Consumers that have read messages which
// the new log lacks must be moved back, and only a doubt justifies that.
type Succession struct {
	Previous int64 // the epoch before; 0: none
	// Complete: the log has every message that was readable in Previous. SameNode: this node was its master.
	Complete, SameNode bool
}

// Takeover is how a node comes to begin an epoch.
type Takeover struct {
	Lineage      Lineage    // before the epoch begins
	LastLedEpoch epochs.Key // the last epoch of which the node is known to have been master
	// Forced: no rule has checked its log. HandedOver: it has the end of the old master's log. Failover: ha.failover,
	// under which only confirmed messages are readable. AllComplete: see the function.
	Forced, HandedOver, Failover, AllComplete bool
	// AllConfirmed is LeadDecision.Complete.
	AllConfirmed bool
}

// AllComplete reports whether all nodes have responded, and each has all that it ever confirmed.
func AllComplete(s LeadState) bool {
	all := len(s.Peers) == s.N-1 && s.Lineage.Complete()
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
	same := t.LastLedEpoch == last && !t.Lineage.Empty
	ranksBest := !t.Forced && (t.Failover && t.AllConfirmed || t.AllComplete)
	return Succession{last.Number, same && t.Lineage.Complete() || t.HandedOver || ranksBest, same}
}
