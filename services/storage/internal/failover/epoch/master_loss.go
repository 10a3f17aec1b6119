package epoch

import "time"

// Causes of an election, beside the reasons why a master cannot serve.
const (
	CauseMasterCrashed     = "MASTER_CRASHED"
	CauseMasterSilent      = "MASTER_SILENT"
	CauseMasterStopped     = "MASTER_STOPPED"
	CauseMasterSteppedDown = "MASTER_STEPPED_DOWN"
)

// MasterLoss is what a node knows of the end of the last master that it has seen serve. No decision depends on it.
type MasterLoss struct {
	// Cause is "" if the node has seen no master serve since its start.
	Cause string
	// Peer is the master's index among the peers, and Epoch its epoch. Peer is None if the master was this node.
	Peer  int
	Epoch int64
	// ServedUntil is when the master was found dead, or else when it was last known to serve.
	ServedUntil time.Time
}

// MasterLoss says why this node has no master.
func (e *Elector) MasterLoss() MasterLoss {
	loss := MasterLoss{Peer: None, ServedUntil: e.servedAsMasterAt}
	for i := range e.peers {
		if c := &e.peers[i]; c.servedAsMasterAt.After(loss.ServedUntil) {
			loss = MasterLoss{Peer: i, Epoch: c.servedEpoch, ServedUntil: c.servedAsMasterAt}
		}
	}
	if loss.Peer == None {
		if !loss.ServedUntil.IsZero() {
			loss.Cause = CauseMasterSteppedDown
		}
		return loss
	}
	switch c := &e.peers[loss.Peer]; {
	case c.Ballot.CannotServeReason != "":
		loss.Cause = c.Ballot.CannotServeReason
	case !c.stopAnnouncedAt.IsZero():
		loss.Cause = CauseMasterStopped
	case !c.WritableMaster:
		loss.Cause = CauseMasterSteppedDown
	case c.diedAt.After(c.askedAt):
		loss.Cause, loss.ServedUntil = CauseMasterCrashed, c.diedAt
	default:
		loss.Cause = CauseMasterSilent
	}
	return loss
}
