package mastership

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// History is told what an operator may ask about later. Its methods must not wait.
type History interface {
	RecordChange(MasterChange)
	RecordTruncation(Truncation)
}

// noHistory is the History of a node that keeps none.
type noHistory struct{}

func (noHistory) RecordChange(MasterChange)   {}
func (noHistory) RecordTruncation(Truncation) {}

// ChangeKind says how a node has become the master.
type ChangeKind int

// The kinds of changes. Their numbers match tandem.storage.v1.EventKind.
const (
	ByElection ChangeKind = iota + 1
	ByHandover
	ByPromotion
	BySiteSwitch
	ByStart
)

// Causes of changes and truncations. Package epoch has further causes.
const (
	causeOperator          = "OPERATOR"
	causeForced            = "FORCED"
	causeConfigSyncDown    = "CONFIG_SYNC_DOWN"
	causeStarted           = "STARTED"
	causeStartedAfterCrash = "STARTED_AFTER_CRASH"
	causeLogReset          = "LOG_RESET"
	// CauseDiverged is the cause of a truncation of bytes that a newer epoch has replaced.
	CauseDiverged = "DIVERGED"
)

// MasterChange says that this node has become the master.
type MasterChange struct {
	Kind  ChangeKind
	Cause string
	Epoch epochs.Key
	At    time.Time // when the node has become writable
	// PreviousMaster and Voters are addresses. TraceID is "" unless a trace was recorded.
	PreviousMaster, TraceID string
	Voters                  []string
	// PausedAt is when sends have stopped, and ResumedAt when this node could confirm them. Each is zero if unknown.
	PausedAt, ResumedAt time.Time
}

// Truncation says that this node has removed bytes from its log, to follow the master of Epoch or a later one.
type Truncation struct {
	Cause string
	Epoch epochs.Key
	Bytes int64
}

// formerMaster is a master that takes no sends any more, and since when. It is zero if the node knows of none.
type formerMaster struct {
	address  string
	pausedAt time.Time
}

// describeChange returns the change that w completes. succession is nil if the node resumes its epoch.
func (m *Manager) describeChange(w leadershipWon, succession *epoch.Succession) *MasterChange {
	c := &MasterChange{Kind: ByStart, Cause: causeStarted, Epoch: w.decision.Epoch, At: time.Now(), Voters: w.voters}
	if !m.opts.Recovery.CleanStop {
		c.Cause = causeStartedAfterCrash
	}
	var former formerMaster
	lastEpoch := c.Epoch.Number
	if succession != nil {
		lastEpoch = succession.PreviousEpoch
	}
	switch el, p := m.election, m.promotion; {
	case p != nil && p.isHandover:
		c.Kind, c.Cause, former = ByHandover, causeOperator, m.State().drainedMaster
	case p != nil:
		c.Kind, c.Cause, former = ByPromotion, causeOperator, p.lostMaster
	case el != nil && el.isHandover:
		c.Kind, c.Cause, former = ByHandover, el.handoverCause, m.State().drainedMaster
	case el != nil:
		c.Kind, c.Cause, former = ByElection, cmp.Or(el.loss.Cause, c.Cause), m.masterOf(el.loss, lastEpoch)
	}
	if epochs.GenerationOf(c.Epoch.Number) > epochs.GenerationOf(lastEpoch) {
		c.Kind, c.Cause = BySiteSwitch, causeOperator
	}
	if w.forced && c.Kind != ByStart && c.Kind != ByHandover {
		c.Cause = causeForced
	}
	c.PreviousMaster, c.PausedAt = former.address, former.pausedAt
	return c
}

// masterOf returns the lost master, unless the log shows a later one that this node has not seen serve.
func (m *Manager) masterOf(loss epoch.MasterLoss, lastEpoch int64) formerMaster {
	address, number := m.opts.OwnAddress, m.lastLedEpoch.Number
	if loss.Peer != epoch.None {
		address, number = m.opts.Peers[loss.Peer], loss.Epoch
	}
	if loss.Cause == "" || number < lastEpoch {
		return formerMaster{}
	}
	return formerMaster{address, loss.ServedUntil}
}

// votersFor returns the addresses of the nodes that have promised the epoch of d, beginning with this one.
func (m *Manager) votersFor(d epoch.LeadDecision, r pollResult) []string {
	voters := []string{m.opts.OwnAddress}
	for i, h := range r.States {
		if h.Promised == d.Epoch {
			voters = append(voters, r.Addresses[i])
		}
	}
	if d.ElectedByWitness {
		voters = append(voters, m.opts.Pair.WitnessAddress)
	}
	return voters
}

// takeChange returns the change that waits for the master's task, or nil. If the node has stepped down before that task
// could start, the change is recorded here.
func (m *Manager) takeChange() *MasterChange {
	c := m.unrecordedChange
	m.unrecordedChange = nil
	if c != nil && !m.writable {
		m.opts.History.RecordChange(*c)
		return nil
	}
	return c
}

// recordTruncation records what the plan p has removed from a log that was not empty.
func (m *Manager) recordTruncation(own epoch.SlaveState, a epoch.FollowAnswer, p epoch.FollowPlan) {
	last := a.Epochs.Last().Key()
	if !p.SaveRollback {
		m.opts.History.RecordTruncation(Truncation{causeLogReset, last, own.End - own.FirstOffset})
		return
	}
	// A node that returns late follows a later epoch than the one that has replaced its bytes.
	t := Truncation{CauseDiverged, last, own.End - p.RollbackFrom}
	isReplacing := func(e epochs.Entry) bool {
		return e.Start >= p.RollbackFrom && !slices.Contains(own.Lineage.Epochs, e)
	}
	if i := slices.IndexFunc(a.Epochs, isReplacing); i >= 0 {
		t.Epoch = a.Epochs[i].Key()
	}
	m.opts.History.RecordTruncation(t)
}
