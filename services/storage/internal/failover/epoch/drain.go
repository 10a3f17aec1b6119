package epoch

import "github.com/tandemlog/tandem/services/internal/epochs"

// Reasons why a master does not drain.
const (
	ReasonNotWritableMaster = "NOT_OPEN_MASTER"
	ReasonOtherEpoch        = "OTHER_REIGN"
)

// DrainRequest asks a writable master to hold its puts back while its successor fetches the rest of the log.
type DrainRequest struct {
	Cluster, BrokerName string
	NodeID              int64
	// Epoch is the last epoch in the caller's history.
	Epoch epochs.Key
	// Cause is set by a master that asks a slave to take over. Only the history uses it.
	Cause string
}

// DrainRefusal returns why a node does not hold its puts back for the caller, or "" if it is the writable master of the
// epoch that the caller follows. Safety does not depend on draining: if a master takes puts again too early, its log
// ranks best, and its successor copies it.
func DrainRefusal(l Lineage, writable bool, r DrainRequest) (reason, remedy string) {
	switch {
	case !l.Role.IsMaster() || !writable:
		return ReasonNotWritableMaster, "promote again: this node is not the writable master any more"
	case l.Epochs.Last().Key() != r.Epoch:
		return ReasonOtherEpoch, "wait until the node to be promoted follows this master, or force it"
	}
	return "", ""
}
