package epoch

import (
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Each step of an election waits for a disk. A healthy disk changes none of the times; these rules keep a slow one from
// failing every attempt.

const (
	// savesPerStep is how many disk writes a step may need, as a node may first end a candidacy or truncate its log.
	savesPerStep = 3
	// slowSaveTimeouts is for how many timeouts a slow save is remembered.
	slowSaveTimeouts = 20
)

// slowSave is the slowest recent save of a node's lineage.
type slowSave struct {
	took time.Duration
	at   time.Time
}

// ObserveSaveTime records how long a save of the lineage has taken.
func (e *Elector) ObserveSaveTime(s LocalState, took time.Duration) {
	if took >= e.slowestSaveDuration(s) {
		e.slowestSave = slowSave{took, s.Now}
	}
}

func (e *Elector) slowestSaveDuration(s LocalState) time.Duration {
	if !s.isRecent(slowSaveTimeouts*e.Timeout, e.slowestSave.at) {
		return 0
	}
	return e.slowestSave.took
}

// slowDiskDelay returns the extra time that an election step allows for the disk of peer id, or of any peer if id is
// None. Only finished saves of responding peers count, so a stalled or lost node adds no delay.
func (e *Elector) slowDiskDelay(s LocalState, id int64) (most time.Duration) {
	for i := range e.peers {
		if c := &e.peers[i]; e.PeerResponds(s, i) && (id == None || c.NodeID == id) {
			most = max(most, c.Ballot.SlowestSave)
		}
	}
	return savesPerStep * min(most, savesPerStep*e.StallTimeout)
}

// candidateWaitStart returns the time from which this node counts the silence of the candidate that has its promise.
func (e *Elector) candidateWaitStart(s LocalState) time.Time {
	if e.promisedAt.IsZero() || e.promisedTo == None {
		return e.promisedAt
	}
	return e.promisedAt.Add(e.slowDiskDelay(s, e.promisedTo))
}

// nextCandidacyEpoch returns the epoch of a new candidacy; its id is 0 where it needs one. A candidate that has lost
// asks for the same epoch again unless another one stands in its way. A peer or the witness may have saved it too late
// for the last attempt, and then answers at once. To them this is no more than a candidate that has paused.
func (e *Elector) nextCandidacyEpoch(s LocalState) epochs.Key {
	other := func(k epochs.Key) bool { return k.Number >= e.lastCandidacyEpoch.Number && k != e.lastCandidacyEpoch }
	contested := slices.ContainsFunc(e.RespondingPeers(s), func(h PeerState) bool {
		return other(h.HighestEpoch()) || h.Ballot.CandidateEpoch >= e.lastCandidacyEpoch.Number
	})
	if e.lastCandidacyEpoch.Number > max(s.Lineage.HighestEpoch().Number, s.RefusedSlaveEpoch) && !contested &&
		!other(e.witnessRecord(s).Epoch) {
		return e.lastCandidacyEpoch
	}
	return epochs.Key{Number: e.highestEpoch(s) + 1}
}
