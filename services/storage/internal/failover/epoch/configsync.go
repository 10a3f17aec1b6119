package epoch

import "time"

// SyncState says whether a node's config sync node could lead. The numbers match the proto's ConfigSyncState.
type SyncState int32

// States of a config sync node.
const (
	// SyncUnknown is the state of a peer whose version does not say.
	SyncUnknown SyncState = iota
	// SyncNotConfigured says that the storage has no configsync.address, or that node takes its role from no storage.
	SyncNotConfigured
	// SyncDown says that the config sync node does not answer, or could not lead.
	SyncDown
	// SyncUp says that the node would lead if its storage were master. After the timeout it becomes SyncSteady.
	SyncUp
	SyncSteady
)

// Tables identifies the topics and groups of a config sync node.
type Tables struct {
	// Sum is equal for equal content. Changes grows with each change, and with each epoch.
	Sum     uint64
	Changes int64
}

// covers reports whether t has all changes of other.
func (t Tables) covers(other Tables) bool { return t.Sum == other.Sum || t.Changes >= other.Changes }

// ConfigSync is what elections need to know of the config sync node beside a storage.
type ConfigSync struct {
	State SyncState
	// Tables come from the node's last answer. Settled are its tables of a moment before, which slaves could copy.
	Tables, Settled Tables
	// Overdue is this master's epoch if its config sync node has been silent or has not led for too long, or else 0.
	Overdue int64
	// Behind says that the node lacks changes of topics, groups, offsets or accounts that a leader has had.
	Behind bool
	// Unknown says that the node has led without a follower and has not answered since the storage's start, so it may have
	// changes that no other node has.
	Unknown bool
}

// lacksTables reports whether the config sync node of a slave may lack changes that the master's has had.
func lacksTables(slave Ballot, own ConfigSync) bool {
	return slave.TablesBehind || own.Unknown || !slave.Tables.covers(own.Settled)
}

// SyncProbe is the result of asking a config sync node for its status. The zero value is no answer.
type SyncProbe struct {
	Answers bool
	// Process differs after each restart.
	Process int64
	// CanLead says that the config sync node takes its role from this storage, and its tables are complete.
	CanLead bool
	// Serves says that consumers need no other master, as it leads in the storage's epoch or takes its role from no
	// storage.
	Serves bool
	// Follows says that the node is in sync with a config sync node that leads.
	Follows bool
	Tables  Tables
}

const (
	// SettleTime is how long a change of the tables may take to reach the slaves: 2 s.
	SettleTime time.Duration = 2e9
	// maxDoublings bounds the exponential backoff before a config sync node that has failed counts as steady again.
	maxDoublings = 6
)

// SyncWatch turns the probes of a config sync node into a ConfigSync. Times count from the first probe that saw a
// condition, so a paused storage does not blame its config sync node. It is not safe for concurrent use.
type SyncWatch struct {
	timeout time.Duration
	rules   disabledRules
	state   ConfigSync

	epoch                                int64
	canLeadSince, silentSince, idleSince time.Time // Each is zero while its condition does not hold.
	process                              int64
	failures                             int  // epochs in which it was overdue, since the group last had a leader
	failedToLead                         bool // this process has answered for the timeout and has not led

	settling      Tables
	settlingSince time.Time
}

// NewSyncWatch makes a watch; timeout is ha.configSyncTimeout.
func NewSyncWatch(timeout time.Duration) *SyncWatch {
	return &SyncWatch{timeout: timeout, state: ConfigSync{State: SyncDown}}
}

// State returns the result of the probes so far.
func (w *SyncWatch) State() ConfigSync { return w.state }

// Observe records a probe. epoch is the epoch in which the storage takes puts, or 0.
func (w *SyncWatch) Observe(now time.Time, epoch int64, p SyncProbe) {
	if epoch != w.epoch {
		w.epoch, w.silentSince, w.idleSince, w.state.Overdue = epoch, time.Time{}, time.Time{}, 0
	}
	if p.Answers {
		w.recordAnswer(now, p)
	}
	steadyAfter := w.timeout << min(max(w.failures-1, 0), maxDoublings)
	steady := hasHeldFor(&w.canLeadSince, p.CanLead, now, steadyAfter) || !w.rules.enabled(ruleSyncSteady)
	// A node that has restarted needs some more seconds to lead: it polls its peers first.
	silent := hasHeldFor(&w.silentSince, epoch > 0 && !p.Answers, now, w.timeout)
	idle := hasHeldFor(&w.idleSince, epoch > 0 && !p.Serves, now, 2*w.timeout)
	switch {
	case p.Serves:
		w.state.Overdue = 0
	case w.state.Overdue != 0 && p.Answers && !idle: // The node is back in time after all.
		w.state.Overdue = 0
	case w.state.Overdue == 0 && (silent || idle):
		w.state.Overdue = epoch
		w.failures++
	}
	w.failedToLead = w.failedToLead || idle && p.Answers && (!p.CanLead || now.Sub(w.canLeadSince) >= w.timeout)
	switch {
	case !p.CanLead || w.failedToLead && w.rules.enabled(ruleSyncFutile):
		w.state.State = SyncDown
	case steady:
		w.state.State = SyncSteady
	default:
		w.state.State = SyncUp
	}
}

// recordAnswer records the process and the tables of a config sync node that has answered.
func (w *SyncWatch) recordAnswer(now time.Time, p SyncProbe) {
	if p.Process != w.process {
		w.process, w.canLeadSince, w.failedToLead = p.Process, time.Time{}, false
	}
	if p.Serves || p.Follows {
		w.failures, w.failedToLead = 0, false
	}
	w.state.Tables = p.Tables
	if now.Sub(w.settlingSince) >= SettleTime {
		w.state.Settled, w.settling, w.settlingSince = w.settling, p.Tables, now
	}
}

// hasHeldFor keeps in since when a condition began to hold, and reports whether it has held for d.
func hasHeldFor(since *time.Time, holds bool, now time.Time, d time.Duration) bool {
	switch {
	case !holds:
		*since = time.Time{}
	case since.IsZero():
		*since = now
	}
	return holds && now.Sub(*since) >= d
}

// DecideHandover returns the peers that a master asks to take over because its config sync node is overdue, the
// preferred one first. Each has a steady config sync node that lacks no change of the tables.
func (e *Elector) DecideHandover(s LocalState) (peers []int) {
	own := s.ConfigSync
	if own.Overdue == 0 || own.Overdue != s.Lineage.Epochs.Last().Epoch || !e.serves(s) || s.Stopping ||
		s.Now.Before(e.nextHandover) {
		return nil
	}
	for _, i := range e.Successors(s) {
		c := &e.peers[i]
		current := !lacksTables(c.Ballot, own) || !e.rules.enabled(ruleSyncTables)
		if c.Ballot.ConfigSync == SyncSteady && current && c.Ballot.Follows && c.End >= c.localEnd-maxLagForConfigSync {
			peers = append(peers, i)
		}
	}
	return peers
}

// OnHandoverAttempt records that the master has asked these peers. A handover that fails may have held puts back, so
// the next one waits.
func (e *Elector) OnHandoverAttempt(s LocalState) { e.nextHandover = s.Now.Add(3 * e.Timeout) }

// leavesStaleTables reports whether a master that stops would leave its slave without current tables. That slave is not
// in the record, so the witness does not elect it either, and the pair waits for its master. Where both config sync
// nodes run, the new leader takes what it lacks from the old one.
func (e *Elector) leavesStaleTables(s LocalState) bool {
	if !s.Stopping || e.Witness == "" || len(e.witnessRecord(s).Nodes) != 1 {
		return false
	}
	b := e.peers[0].Ballot
	return b.ConfigSync > SyncNotConfigured && lacksTables(b, s.ConfigSync) &&
		(b.ConfigSync == SyncDown || s.ConfigSync.State == SyncDown)
}
