package epoch

import (
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Reasons why a pair with a witness would not survive the loss of a node.
const (
	ReasonOneCopy           = "ONE_COPY"
	ReasonNoWitness         = "NO_WITNESS"
	ReasonWitnessNew        = "WITNESS_NEW"
	ReasonWitnessTaken      = "WITNESS_TAKEN"
	ReasonWitnessRefuses    = "WITNESS_REFUSES_KEY"
	ReasonWitnessDiskFull   = "WITNESS_DISK_FULL"
	ReasonWitnessCannotSave = "WITNESS_CANNOT_SAVE"
)

// witnessContact is the last answer of the witness to a node of a pair.
type witnessContact struct {
	WitnessAnswer
	askedAt, answeredAt   time.Time // when the request was sent, and when the answer came
	failureReason, remedy string    // why a later request has failed
}

// ObserveWitness takes the answer of the witness to a request that was sent at sent.
func (e *Elector) ObserveWitness(s LocalState, sent time.Time, a WitnessAnswer) {
	if !a.Record.Valid() || epochOutOfRange(a.Record.Epoch.Number, HighestKnownEpoch(s.Lineage, nil)) {
		e.OnWitnessFailure(ReasonNoWitness, "its record contradicts itself: start the witness on an empty folder")
		return
	}
	e.recordResponse(s)
	// An older record is a late answer, or the witness's disk was rolled back. A master then has it save the request
	// again.
	rolledBack := s.Writable && sent.After(e.witness.answeredAt)
	if known := e.witness.Record; known.ID == a.Record.ID && known.isNewerThan(a.Record) && !rolledBack {
		a.Record = known
	}
	e.witness = witnessContact{WitnessAnswer: a, askedAt: latest(sent, e.witness.askedAt), answeredAt: s.Now}
}

// OnWitnessFailure records why a request to the witness has failed.
func (e *Elector) OnWitnessFailure(reason, remedy string) {
	e.witness.failureReason, e.witness.remedy = reason, remedy
}

func (e *Elector) witnessResponds(s LocalState) bool {
	return s.isRecent(e.RoundTimeout(), e.witness.askedAt)
}

// witnessRecord returns the witness's last known record if this node has saved its id, or else the zero value.
func (e *Elector) witnessRecord(s LocalState) WitnessRecord {
	if r := e.witness.Record; r.ID == s.Lineage.GroupAcks.WitnessRecordID || !e.rules.enabled(ruleOwnRecord) {
		return r
	}
	return WitnessRecord{}
}

// witnessFault returns why the witness could neither elect this node nor let it go on alone, or "".
func (e *Elector) witnessFault(s LocalState) string {
	switch {
	case e.WitnessAddress == "":
		return ""
	case e.witness.failureReason != "":
		return e.witness.failureReason
	case !e.witnessResponds(s):
		return ReasonNoWitness
	case len(e.witnessRecord(s).InSync) == 0:
		return ReasonWitnessNew
	}
	return ""
}

// usesWitness reports whether the node may act on the answers of its witness. A node that has promised a master with
// other members may not: that master's puts can be confirmed by other nodes.
func (e *Elector) usesWitness(s LocalState) bool {
	return e.witnessRecord(s).ID != 0 && (e.MembersAgreed(s) || !e.rules.enabled(ruleAgreedPair))
}

// witnessElects reports whether the witness has elected this node for the epoch asked, or would now for the zero key.
func (e *Elector) witnessElects(s LocalState, asked epochs.Key) bool {
	r := e.witnessRecord(s)
	switch {
	case !e.usesWitness(s), !e.rules.complete(s.Lineage):
		return false
	case asked.Number > 0:
		return r.Epoch == asked
	}
	// A node whose log ends below SharedEnd runs on an older folder, or has replaced another node with its id.
	member := slices.Contains(r.InSync, e.NodeID) && s.End >= r.SharedEnd || !e.rules.enabled(ruleMember)
	return member && e.witness.GrantsVote && e.witnessFault(s) == ""
}

// LeadFactsWithWitness adds the witness's vote and record to state.
func (e *Elector) LeadFactsWithWitness(s LocalState, state LeadFacts) LeadFacts {
	state.WitnessElects, state.WitnessEpoch = e.witnessElects(s, state.ProposedEpoch), e.witnessRecord(s).Epoch.Number
	state.NodeID, state.WitnessSilent = e.NodeID, e.WitnessAddress != "" && !e.witnessResponds(s)
	if r := e.witness.Record; r.ID == state.groupAcks().WitnessRecordID { // An empty node learns this id from its peer.
		state.WitnessRecord = r
	}
	return state
}

// WitnessElectRequest returns what a candidate for an epoch asks the witness when its peer has not promised. It returns
// false if the witness would not elect it, or it could not serve alone.
func (e *Elector) WitnessElectRequest(s LocalState, candidate epochs.Key) (WitnessRequest, bool) {
	r := e.witnessReadRequest(s)
	r.Action, r.Record.Epoch, r.Record.SharedEnd = WitnessElect, candidate, e.initialSharedEnd(s)
	return r, e.witnessElects(s, epochs.Key{}) && e.couldServeAlone(s)
}

// witnessReadRequest returns a request that changes nothing. A master that gets no answers could not go on alone, and
// does not hold up its successor.
func (e *Elector) witnessReadRequest(s LocalState) WitnessRequest {
	history := s.Lineage.Epochs
	return WitnessRequest{
		NodeID: e.NodeID, IsServingMaster: e.isServingMaster(s) && e.witnessResponds(s), Timeout: e.Timeout,
		MasterDead: !s.Writable && !e.masterDiedAt(s).IsZero(),
		Record:     WitnessRecord{ID: e.witnessRecord(s).ID, FirstEpoch: history.First(), Epoch: history.Last().Key()},
	}
}

// WitnessHasNewerEpoch reports whether the witness has saved another epoch in place of this master's epoch. The master
// could never go on alone, and steps down.
func (e *Elector) WitnessHasNewerEpoch(s LocalState) bool {
	saved, own := e.witnessRecord(s).Epoch, s.Lineage.Epochs.Last().Key()
	return s.Writable && saved.Number >= own.Number && saved != own
}

// PairStatus is what a node of a pair knows of its witness, for an operator.
type PairStatus struct {
	// WitnessFault is "" while the witness responds and has the pair's record.
	WitnessFault, Remedy string
	// The nodes in InSyncNodeIDs have every confirmed message. With ConfirmsAlone, this master awaits no slave.
	InSyncNodeIDs []int64
	ConfirmsAlone bool
	// WitnessMachine identifies the machine of the witness.
	WitnessMachine string
}

// PairStatus returns the zero value without a witness.
func (e *Elector) PairStatus(s LocalState) PairStatus {
	reason := e.witnessFault(s)
	return PairStatus{reason, e.witnessRemedy(reason), e.witnessRecord(s).InSync, e.IsSolo(s), e.witness.MachineID}
}

// witnessRemedy returns what to do about a reason of witnessFault, which may be a peer's.
func (e *Elector) witnessRemedy(reason string) string {
	if reason != "" && reason == e.witness.failureReason {
		return "the witness " + e.WitnessAddress + ": " + e.witness.remedy
	}
	return obstacleRemedies[reason]
}

const remedyOtherNode = "start the other node. If that is lost for good, `tandemctl promote NODE --force` gives up " +
	"what only that node has; sends then need the witness with the pair's record, or a second node, which may be empty"

// pairRemedy is witnessRemedy with the ways out for a pair that takes no puts.
func (e *Elector) pairRemedy(s LocalState, reason string) string {
	fault := e.witnessFault(s)
	switch {
	case !e.peerAbsent(s, 0) || e.IsSolo(s):
	case s.Writable && fault != "":
		return "start the other node, also on an empty folder; or " + e.witnessRemedy(fault)
	case reason == ReasonNotComplete:
		return "this node may lack messages, as after a loss of power, so the witness does not elect it: " + remedyOtherNode
	case fault != "":
		return e.witnessRemedy(fault) + "; or " + remedyOtherNode
	}
	return e.witnessRemedy(reason)
}
