package epoch

import (
	"slices"
	"time"
)

// soloState lets the master of a pair switch between confirming puts with its slave and alone, within one epoch.
//
//	     the slave is away:             the witness           the slave keeps up
//	both ── ask for {master} ──▶ asked ── has saved ──▶ alone ──────────────────▶ waits for the slave
//	  ▲                                                                                  │
//	  └──────────── the slave has all that was confirmed alone: ask for {both} ──────────┘
type soloState struct {
	// requestedRecord is the last request. Each heartbeat repeats it until the witness has saved it.
	requestedRecord WitnessRecord
	confirmsAlone   bool
	// confirmedAloneEnd is the highest log offset that the master may have confirmed without its slave.
	confirmedAloneEnd int64
	// tablesConfirmedAloneAt is when the master last confirmed a change of the tables without this slave.
	tablesConfirmedAloneAt time.Time
	// replicatedEnd is the last end of this log that the slave has confirmed, in bytes. It is the end of a record.
	replicatedEnd int64
	// The log ended at lagSampleEnd at the time lagSampleAt. slaveCaughtUpAt is the last such time whose end the slave has confirmed.
	lagSampleEnd                 int64
	lagSampleAt, slaveCaughtUpAt time.Time
}

// initSoloState begins the epoch of a master. One that the witness has elected is alone from the start, and one whose
// slave is far behind asks for that at once.
func (e *Elector) initSoloState(s LocalState) {
	e.solo = soloState{
		confirmedAloneEnd: s.End, replicatedEnd: e.initialSharedEnd(s), lagSampleEnd: s.End, lagSampleAt: s.Now,
	}
	if r := e.witnessRecord(s); r.Epoch == s.Lineage.Epochs.Last().Key() {
		e.solo.requestedRecord = WitnessRecord{ID: r.ID, Epoch: r.Epoch, InSync: []int64{e.NodeID}}
	} else if slave := &e.peers[0]; e.PeerResponds(s, 0) && slave.End >= slave.ownEndAtAnswer-maxLagForPriority {
		e.solo.slaveCaughtUpAt = s.Now
	}
}

// sampleSlaveLag records whether the slave keeps up. Progress is not enough, as a slave that lags confirms no put.
func (e *Elector) sampleSlaveLag(s LocalState) {
	c := &e.solo
	if !s.Writable || s.TooFewInSync || s.AckedEnd < c.lagSampleEnd {
		return
	}
	c.recordSharedEnd(s, c.lagSampleEnd)
	if c.slaveCaughtUpAt = c.lagSampleAt; s.AckedEnd >= s.End {
		c.slaveCaughtUpAt = s.Now
	}
	c.lagSampleEnd, c.lagSampleAt = s.End, s.Now
}

// slaveAway is true one heartbeat before the master would count as silent, which leaves the witness time to answer.
func (e *Elector) slaveAway(s LocalState) bool {
	timeout := e.Timeout - e.HeartbeatInterval()
	return !e.peers[0].stopAnnouncedAt.IsZero() && e.rules.enabled(ruleSlaveStops) ||
		e.isDead(s, 0) && s.TooFewInSync ||
		!s.isRecent(timeout, e.solo.slaveCaughtUpAt) || !s.isRecent(timeout, e.peers[0].askedAt)
}

func (e *Elector) slaveKeepsUp(s LocalState) bool {
	return !s.TooFewInSync && !e.slaveAway(s) && s.isRecent(2*e.HeartbeatInterval(), e.solo.slaveCaughtUpAt)
}

// couldServeAlone reports whether the node may ask to be the only one in the record, which the pair would then wait
// for. It is stricter than diskFault, because a failing disk can make the slave look absent before it counts as failed.
func (e *Elector) couldServeAlone(s LocalState) bool {
	return !s.Stopping && !e.disk.Full && e.lastTick.Sub(e.diskProgressedAt) <= min(e.RoundTimeout(), e.StallTimeout)
}

// UpdateSoloMode moves the master of a pair between confirming with its slave and alone. The caller calls it whenever
// the Elector has learned something. It reports whether there is a new request for the witness.
func (e *Elector) UpdateSoloMode(s LocalState) (asks bool) {
	c := &e.solo
	c.recordSharedEnd(s, s.End)
	switch {
	case e.WitnessAddress == "" || !s.Writable:
	case e.slaveAway(s):
		// A master that cannot append, or would not hear the answer, leaves its slave in the record to replace it. Agreed
		// members are not required here, because a new slave must first copy the whole log for that.
		if !e.NeverConfirmAlone && e.witnessRecord(s).ID != 0 && e.witnessResponds(s) && e.couldServeAlone(s) {
			asks = e.proposeInSyncNodes(s, []int64{e.NodeID})
		}
		sole := len(c.requestedRecord.InSync) == 1 && !e.NeverConfirmAlone
		c.confirmsAlone = c.confirmsAlone || sole && (e.witnessHasSaved(s) || !e.rules.enabled(ruleSaved))
	case e.slaveKeepsUp(s):
		c.confirmsAlone = c.confirmsAlone && !e.rules.enabled(ruleWaitFirst)
		// Once the witness's record lists nodes, both nodes must use that record and no other.
		knows := e.peers[0].GroupAcks.WitnessRecordID == e.witnessRecord(s).ID || !e.rules.enabled(ruleBothKnow)
		caughtUp := s.AckedEnd >= c.confirmedAloneEnd && !e.awaitsSlaveTables(s) || !e.rules.enabled(ruleCaughtUp)
		if e.usesWitness(s) && knows && caughtUp {
			asks = e.proposeInSyncNodes(s, e.members(s))
		}
	}
	return asks
}

// awaitsSlaveTables reports whether the slave stays out of the witness's record because its config sync node may lack
// topics, groups, offsets or accounts that changed while the master was alone. A ballot does not count if it is older
// than the slave's restart or the last change.
func (e *Elector) awaitsSlaveTables(s LocalState) bool {
	b := e.peers[0].Ballot
	return len(e.witnessRecord(s).InSync) < 2 && b.ConfigSync > SyncNotConfigured &&
		(e.peerAbsent(s, 0) || e.peers[0].askedAt.Before(e.solo.tablesConfirmedAloneAt) || b.ConfigSync < SyncUp ||
			lacksTables(b, s.ConfigSync))
}

// proposeInSyncNodes makes a new request, unless the last one was for the same nodes.
func (e *Elector) proposeInSyncNodes(s LocalState, nodes []int64) bool {
	last, id := e.solo.requestedRecord, e.witnessRecord(s).ID
	if last.ID == id && slices.Equal(last.InSync, nodes) {
		return false
	}
	e.solo.requestedRecord = WitnessRecord{
		ID: id, Epoch: s.Lineage.Epochs.Last().Key(), Seq: last.Seq + 1, InSync: nodes, SharedEnd: e.solo.replicatedEnd,
	}
	return true
}

func (e *Elector) witnessHasSaved(s LocalState) bool {
	r, asked := e.witnessRecord(s), e.solo.requestedRecord
	return r.ID == asked.ID && r.Epoch == asked.Epoch && r.Seq == asked.Seq
}

// IsSolo reports whether this node is a master that confirms puts without its slave.
func (e *Elector) IsSolo(s LocalState) bool { return s.Writable && e.solo.confirmsAlone }

// TryConfirmAlone reports whether the master may confirm its log up to flushed without its slave. If so, the slave has
// to have that much before it is in the record again.
func (e *Elector) TryConfirmAlone(s LocalState, flushed int64) bool {
	if !e.IsSolo(s) {
		return false
	}
	e.solo.confirmedAloneEnd = max(e.solo.confirmedAloneEnd, flushed)
	return true
}

// TryConfirmTablesAlone reports whether the master may confirm the committed table version without its slave. If so,
// the slave has to compare its tables with that version before it is in the record again.
func (e *Elector) TryConfirmTablesAlone(s LocalState) bool {
	if !e.IsSolo(s) {
		return false
	}
	e.solo.tablesConfirmedAloneAt = s.Now
	return true
}

// WitnessRequest returns the next heartbeat to the witness.
func (e *Elector) WitnessRequest(s LocalState) WitnessRequest {
	r, asked := e.witnessReadRequest(s), e.solo.requestedRecord
	switch _, renewed := e.DecideWitnessRecordID(s); {
	case !s.Writable || renewed:
	case r.Record.ID == 0:
		// The witness is new to the pair. The slave has to learn of its record, and the old witness serves until then.
		if e.MembersAgreed(s) && e.slaveKeepsUp(s) && e.witnessResponds(s) {
			r.Action, r.Record.ID = WitnessRenew, e.witness.Record.ID
		}
	case len(asked.InSync) == 1 && !e.solo.confirmsAlone && !e.couldServeAlone(s): // It has failed since it asked.
	case asked.ID == r.Record.ID && !e.witnessHasSaved(s):
		r.Action, r.Record.Seq = WitnessSave, asked.Seq
		r.Record.InSync, r.Record.SharedEnd = asked.InSync, asked.SharedEnd
	}
	return r
}

// DecideWitnessRecordID returns the id of the record that a master must save as GroupAcks.WitnessRecordID. It is one
// that the witness has made for this epoch: an older record says nothing about what was confirmed since.
func (e *Elector) DecideWitnessRecordID(s LocalState) (id uint64, changed bool) {
	r := e.witness.Record
	fresh := r.Epoch == s.Lineage.Epochs.Last().Key() && len(r.InSync) == 0 || !e.rules.enabled(ruleFreshRecord)
	return r.ID, s.Writable && fresh && r.ID != 0 && r.ID != s.Lineage.GroupAcks.WitnessRecordID
}

// AfterWitnessRemoval returns the lineage of a master without ha.witness that has polled its peers in a group of n
// nodes. The group's quorums follow ha.required again once all nodes have what was confirmed alone, and no witness can
// elect one of them.
func AfterWitnessRemoval(l Lineage, n int, peers []PeerState, everywhere bool) Lineage {
	paired := func(h PeerState) bool { return h.Ballot.MembersAgreed && len(h.Ballot.Members) == 2 }
	if everywhere && len(peers) == n-1 && !slices.ContainsFunc(peers, paired) {
		l.GroupAcks.WitnessRecordID = 0
	}
	return l
}
