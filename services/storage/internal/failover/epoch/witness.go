package epoch

import (
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// WitnessRecord is what a witness keeps for a pair. The zero value is none.
type WitnessRecord struct {
	// ID is chosen by the witness, so that no request from before a loss of the file fits a new record.
	ID uint64
	// First is the first epoch of the pair's log.
	First epochs.Entry
	// Epoch and Number order the requests. Number counts the requests of one master.
	Epoch  epochs.Key
	Number int64
	// Nodes are the ascending ids of the nodes that have received every confirmed message. A new record has none.
	Nodes []int64
	// SharedEnd is an offset up to which both nodes have had the log, or 0 if none is known.
	SharedEnd int64
}

// Valid reports whether the record's numbers are in range, and it lists at most two nodes in ascending order.
func (r WitnessRecord) Valid() bool {
	distinct := len(r.Nodes) < 2 || len(r.Nodes) == 2 && r.Nodes[0] < r.Nodes[1]
	return distinct && r.Number >= 0 && r.SharedEnd >= 0 && r.Epoch.Number >= 0 && r.Epoch.Number <= maxEpoch
}

// isNewerThan reports whether r is the result of a later request than old.
func (r WitnessRecord) isNewerThan(old WitnessRecord) bool {
	return r.Epoch.Number > old.Epoch.Number || r.Epoch == old.Epoch && r.Number > old.Number
}

// WitnessAction is the change that a node asks its witness for. The numbers match the numbers on the wire.
type WitnessAction int32

// The requests that a witness knows.
const (
	WitnessRead  WitnessAction = iota // a node only reads the record
	WitnessRenew                      // a master asks for a record with a new id and without nodes
	WitnessSave                       // a master asks to save the record
	WitnessElect                      // a candidate asks to be the only node of a new epoch
)

// WitnessRequest is a node's heartbeat to its witness. It may arrive late, or twice.
type WitnessRequest struct {
	Cluster, BrokerName string
	NodeID              int64
	// Serves says that the caller is a master that can confirm puts. Timeout is its ha.failoverTimeout.
	Serves  bool
	Timeout time.Duration
	Action  WitnessAction
	Record  WitnessRecord
	// Process, Address and From are as in a PromiseRequest. Reached says that the peer has called this process.
	Process       uint64
	Address, From string
	Reached       bool
	// MasterDead asks the witness to probe the master, which the caller has found dead.
	MasterDead bool
}

// WitnessAnswer is the state of a witness after a request.
type WitnessAnswer struct {
	Record WitnessRecord
	// Votes says that no other master has served for the caller's timeout, or that master is dead.
	Votes bool
	// Machine identifies the machine of the witness, if that is known.
	Machine string
	// Process is the random number of the witness's process, or 0.
	Process uint64
}

// Witness decides for one pair. It has no clock and no disk, and is not safe for concurrent use.
type Witness struct {
	// Record is what the disk holds. The caller sets it after each save.
	Record WitnessRecord

	rules   disabledRules
	master  int64
	address string // the master's address
	// The master has last served, has last called, and was last found dead at these times.
	served, called, died time.Time
}

// NewWitness makes the Witness of a process that has run since started. It counts a master's silence from then on.
func NewWitness(saved WitnessRecord, started time.Time) *Witness {
	return &Witness{Record: saved, master: None, served: started}
}

// ServesOtherPair reports whether the record belongs to another pair than the caller's, which has the same name.
func (w *Witness) ServesOtherPair(r WitnessRequest) bool {
	return w.Record.ID != 0 && r.Record.First.ID != 0 && r.Record.First != w.Record.First
}

// Decide takes a request of the record's own pair, and returns the record to save before the answer. newID is random.
func (w *Witness) Decide(now time.Time, r WitnessRequest, newID uint64) (next WitnessRecord, changed bool) {
	old, next := w.Record, r.Record
	if r.Serves && next.Epoch.Number >= old.Epoch.Number {
		w.master, w.address, w.served = r.NodeID, r.Address, now
	}
	if r.NodeID == w.master {
		w.called = now
	}
	if next.ID != old.ID && w.rules.enabled(ruleRecordID) {
		return old, false
	}
	switch r.Action {
	case WitnessRenew: // a record without nodes elects no node, so this is always safe
		next.ID, next.Nodes, changed = newID, nil, true
	case WitnessSave:
		filled := len(old.Nodes) > 0 && len(next.Nodes) > 0 || len(next.Nodes) == 2 || !w.rules.enabled(ruleBothFirst)
		changed = next.ID != 0 && filled && w.rules.supersedes(next, old)
	case WitnessElect:
		member := slices.Contains(old.Nodes, r.NodeID) || !w.rules.enabled(ruleMember)
		changed = member && next.Epoch.Number > old.Epoch.Number && w.votes(now, r)
		next.Number, next.Nodes = 0, []int64{r.NodeID}
		if !w.rules.enabled(ruleShrink) {
			next.Nodes = old.Nodes
		}
	case WitnessRead:
	}
	if !changed {
		return old, false
	}
	return next, true
}

// supersedes is WitnessRecord.isNewerThan, with the rules that the simulation can disable.
func (w disabledRules) supersedes(next, old WitnessRecord) bool {
	if next.Epoch == old.Epoch {
		return next.Number > old.Number || !w.enabled(ruleNumber)
	}
	return next.Epoch.Number > old.Epoch.Number || !w.enabled(ruleNewerEpoch)
}

func (w *Witness) votes(now time.Time, r WitnessRequest) bool {
	isDead := r.MasterDead && w.died.After(w.called)
	return w.master == r.NodeID || now.Sub(w.served) > r.Timeout || isDead || !w.rules.enabled(ruleWitnessWaits)
}

// Answer returns the answer to r.
func (w *Witness) Answer(now time.Time, r WitnessRequest) WitnessAnswer {
	return WitnessAnswer{Record: w.Record, Votes: w.votes(now, r)}
}
