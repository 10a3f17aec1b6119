package epoch

import "time"

// ConfigSyncState says whether a node's config sync node could lead. The numbers match the proto's ConfigSyncState.
type ConfigSyncState int32

// States of a config sync node.
const (
	// SyncUnknown is the zero value, which no node reports.
	SyncUnknown ConfigSyncState = iota
	// SyncNotConfigured says that the storage has no configsync.address, or that node takes its role from no storage.
	SyncNotConfigured
	// SyncDown says that the config sync node does not answer, or could not lead.
	SyncDown
	// SyncUp says that the node would lead if its storage were master. After the timeout it becomes SyncSteady.
	SyncUp
	SyncSteady
)

// TablesDigest identifies the topics and groups of a config sync node.
type TablesDigest struct {
	// Checksum is equal for equal content. ChangeCount grows with each change, and with each epoch.
	Checksum    uint64
	ChangeCount int64
}

// covers reports whether t has all changes of o.
func (t TablesDigest) covers(o TablesDigest) bool {
	return t.Checksum == o.Checksum || t.ChangeCount >= o.ChangeCount
}

// ConfigSyncStatus is what elections need to know of the config sync node beside a storage.
type ConfigSyncStatus struct {
	State ConfigSyncState
	// Tables come from the node's last answer. SettledTables are from a moment before, so slaves could copy them.
	Tables, SettledTables TablesDigest
	// LeaderlessEpoch is this master's epoch if its config sync node has been silent or has not led for too long, or 0.
	LeaderlessEpoch int64
	// TablesBehind says that the node lacks changes of topics, groups, offsets or accounts that a leader has had.
	TablesBehind bool
	// OffsetsEpoch is the epoch in the version of the node's consumer offsets, or 0.
	OffsetsEpoch int64
	// MayHaveUncopiedTables says that the node has led without a follower and has not answered since the storage's
	// start, so it may have changes that no other node has.
	MayHaveUncopiedTables bool
}

// lacksTables reports whether the config sync node of a slave may lack changes that the master's has had.
func lacksTables(slave Ballot, own ConfigSyncStatus) bool {
	return slave.TablesBehind || own.MayHaveUncopiedTables || !slave.Tables.covers(own.SettledTables)
}

// ConfigSyncProbe is the result of asking a config sync node for its status. The zero value is no answer.
type ConfigSyncProbe struct {
	Answered bool
	// ProcessID differs after each restart.
	ProcessID int64
	// CanLead says that the config sync node takes its role from this storage, and its tables are complete.
	CanLead bool
	// ServesConsumers says that consumers need no other master, as it leads in the storage's epoch or takes its role
	// from no storage.
	ServesConsumers bool
	// FollowsLeader says that the node is in sync with a config sync node that leads.
	FollowsLeader bool
	Tables        TablesDigest
}

const (
	// SettleTime is how long a change of the tables may take to reach the slaves: 2 s.
	SettleTime time.Duration = 2e9
	// maxDoublings bounds the exponential backoff before a config sync node that has failed counts as steady again.
	maxDoublings = 6
)

// ConfigSyncWatch turns the probes of a config sync node into a ConfigSyncStatus. Times count from the first probe that
// saw a condition, so a paused storage does not blame its config sync node. It is not safe for concurrent use.
type ConfigSyncWatch struct {
	timeout time.Duration
	rules   disabledRules
	status  ConfigSyncStatus

	writableEpoch                              int64
	canLeadSince, silentSince, notLeadingSince time.Time // Each is zero while its condition does not hold.
	processID                                  int64
	leaderlessEpochCount                       int  // epochs in which it was overdue, since the group last had a leader
	failedToLead                               bool // this process has answered for the timeout and has not led

	nextSettledTables TablesDigest
	tablesSampledAt   time.Time
}

// NewConfigSyncWatch makes a watch; timeout is ha.configSyncTimeout.
func NewConfigSyncWatch(timeout time.Duration) *ConfigSyncWatch {
	return &ConfigSyncWatch{timeout: timeout, status: ConfigSyncStatus{State: SyncDown}}
}

// Status returns the result of the probes so far.
func (w *ConfigSyncWatch) Status() ConfigSyncStatus { return w.status }

// Observe records a probe. epoch is the epoch in which the storage takes puts, or 0.
func (w *ConfigSyncWatch) Observe(now time.Time, epoch int64, p ConfigSyncProbe) {
	if epoch != w.writableEpoch {
		w.writableEpoch, w.silentSince, w.notLeadingSince, w.status.LeaderlessEpoch = epoch, time.Time{}, time.Time{}, 0
	}
	if p.Answered {
		w.recordAnswer(now, p)
	}
	steadyAfter := w.timeout << min(max(w.leaderlessEpochCount-1, 0), maxDoublings)
	steady := hasHeldFor(&w.canLeadSince, p.CanLead, now, steadyAfter) || !w.rules.enabled(ruleSyncSteady)
	// A node that has restarted needs some more seconds to lead: it polls its peers first.
	silent := hasHeldFor(&w.silentSince, epoch > 0 && !p.Answered, now, w.timeout)
	idle := hasHeldFor(&w.notLeadingSince, epoch > 0 && !p.ServesConsumers, now, 2*w.timeout)
	switch {
	case p.ServesConsumers:
		w.status.LeaderlessEpoch = 0
	case w.status.LeaderlessEpoch != 0 && p.Answered && !idle: // The node is back in time after all.
		w.status.LeaderlessEpoch = 0
	case w.status.LeaderlessEpoch == 0 && (silent || idle):
		w.status.LeaderlessEpoch = epoch
		w.leaderlessEpochCount++
	}
	w.failedToLead = w.failedToLead || idle && p.Answered && (!p.CanLead || now.Sub(w.canLeadSince) >= w.timeout)
	switch {
	case !p.CanLead || w.failedToLead && w.rules.enabled(ruleSyncFutile):
		w.status.State = SyncDown
	case steady:
		w.status.State = SyncSteady
	default:
		w.status.State = SyncUp
	}
}

// recordAnswer records the process and the tables of a config sync node that has answered.
func (w *ConfigSyncWatch) recordAnswer(now time.Time, p ConfigSyncProbe) {
	if p.ProcessID != w.processID {
		w.processID, w.canLeadSince, w.failedToLead = p.ProcessID, time.Time{}, false
	}
	if p.ServesConsumers || p.FollowsLeader {
		w.leaderlessEpochCount, w.failedToLead = 0, false
	}
	w.status.Tables = p.Tables
	if now.Sub(w.tablesSampledAt) >= SettleTime {
		w.status.SettledTables, w.nextSettledTables, w.tablesSampledAt = w.nextSettledTables, p.Tables, now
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

// DecideConfigSyncHandover returns the peers that a master asks to take over because its config sync node is overdue,
// the preferred one first. Each has a steady config sync node that lacks no change of the tables.
func (e *Elector) DecideConfigSyncHandover(s LocalState) (peers []int) {
	own := s.ConfigSync
	if own.LeaderlessEpoch == 0 || own.LeaderlessEpoch != s.Lineage.Epochs.Last().Epoch || !e.isServingMaster(s) ||
		s.Stopping || s.Now.Before(e.nextHandoverAt) {
		return nil
	}
	for _, i := range e.Successors(s) {
		c := &e.peers[i]
		current := !lacksTables(c.Ballot, own) || !e.rules.enabled(ruleSyncTables)
		if c.Ballot.ConfigSync == SyncSteady && current && c.Ballot.FollowsCaller &&
			c.End >= c.ownEndAtAnswer-maxLagForConfigSync {
			peers = append(peers, i)
		}
	}
	return peers
}

// OnHandoverAttempt records that the master has asked these peers. A handover that fails may have held puts back, so
// the next one waits.
func (e *Elector) OnHandoverAttempt(s LocalState) { e.nextHandoverAt = s.Now.Add(3 * e.Timeout) }

// slaveHasStaleTables reports whether a master that stops would leave its slave without current tables. That slave is
// not in the record, so the witness does not elect it either, and the pair waits for its master. Where both config sync
// nodes run, the new leader takes what it lacks from the old one.
func (e *Elector) slaveHasStaleTables(s LocalState) bool {
	if !s.Stopping || e.WitnessAddress == "" || len(e.witnessRecord(s).InSync) != 1 {
		return false
	}
	b := e.peers[0].Ballot
	return b.ConfigSync > SyncNotConfigured && lacksTables(b, s.ConfigSync) &&
		(b.ConfigSync == SyncDown || s.ConfigSync.State == SyncDown)
}
