package epoch

import "github.com/tandemlog/tandem/services/internal/epochs"

// Reasons why a master does not drain.
const (
	ReasonNotWritableMaster = "NOT_OPEN_MASTER"
	ReasonOtherEpoch        = "OTHER_REIGN"
)

// DrainRequest asks a writable master to hold its puts back while the caller, who is about to be promoted, fetches the
// rest.
type DrainRequest struct {
	Cluster, BrokerName string
	NodeID              int64
	// Epoch is the last epoch in the caller's history.
	Epoch epochs.Key
}

// DecideDrain says whether a node drains for the caller: it has to be the writable master of the epoch that the caller
// follows. A reason other than "" means that it does not. Draining decides nothing about who may be master: a master
// that takes puts again too early is one whose log ranks best, and is copied from.
func DecideDrain(l Lineage, writable bool, r DrainRequest) (reason, remedy string) {
	switch {
	case !l.Role.Master() || !writable:
		return ReasonNotWritableMaster, "promote again: this node is not the writable master any more"
	case l.Epochs.Last().Key() != r.Epoch:
		return ReasonOtherEpoch, "wait until the node to be promoted follows this master, or force it"
	}
	return "", ""
}
