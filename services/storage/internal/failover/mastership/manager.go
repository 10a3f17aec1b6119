package mastership

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/failover/clonecheck"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
)

// Manager makes a storage master or slave.
type Manager struct {
	opts        Options
	log         Log
	slaveLinks  SlaveLinks
	acks        Acks // what confirms a put: links, or in a pair also a master that is alone
	peers       peerSet
	replicator  Replicator
	stateFiles  *statefile.Files
	checksummer Checksummer
	slog        *slog.Logger
	metrics     instruments
	sites       *SiteController

	// processID is a random number. It distinguishes this node from one started on a copy of its folder and settings.
	processID         uint64
	cloneChecker      *clonecheck.Registry
	cloneStatus       ownCloneStatus
	witnessCloneCheck witnessCloneCheck
	peerClocks        peerClocks
	promoting         atomic.Bool
	stamps            stampExchange
	startedAt         time.Time

	inbox          chan actorEnvelope
	electorTickDue syncx.Wakeup   // It wakes the actor when the Elector has learned something.
	heartbeatDue   []syncx.Wakeup // Each one wakes the sender of one peer's heartbeats.
	runReturned    chan struct{}  // closed when Run has returned

	witnessHeartbeatDue syncx.Wakeup // a heartbeat to the witness is due
	soloConfirmDue      syncx.Wakeup // the master has begun to confirm puts without its slave

	appendGate sync.RWMutex // held for reading during an append
	putRefusal atomic.Pointer[errdefs.Error]
	epochID    atomic.Uint64
	// lastHandoverToSelfAt is when this node last became the master in a planned change. It is nil if it never has.
	lastHandoverToSelfAt atomic.Pointer[time.Time]

	mu          sync.Mutex // guards the following three; never held while waiting
	state       State
	roleChanged syncx.Broadcast // It fires when the role or the promise changes.
	elector     *epoch.Elector  // nil without ha.failover

	notWritableLog     loglevel.FailureTracker // how long a starting master has failed to accept writes
	lastPromiseTrace   atomic.Pointer[promiseTrace]
	tracedLinkFailures map[string]bool // owned by the task; see isNewLinkOutcome

	// Owned by the actor.
	lineage             epoch.Lineage
	lastLedEpoch        epochs.Key // the last epoch of which this node is known to have been master
	writable            bool
	writableFromOffset  int64 // end of the log when this process last began to accept writes
	cleanStop           bool  // the last stop was clean, and nothing has happened since
	roleTask            *roleTask
	nodeIDsToMaster     []int64 // node ids from this node to the master, while there is a link
	lastNodeIDsToMaster []int64 // node ids from the last upstream to the master
	followers           map[int64]*follower
	putHold             *putHold   // puts are held back though the node is a writable master
	promotion           *promotion // a promotion that is under way
	election            *election
	masterChangeSpan    trace.Span    // the span of the running election or promotion, or nil
	unrecordedChange    *MasterChange // the change that has made the node writable, until the master's task starts
	knownMaster         knownMaster
	voteRefusalLog      repeatLogLimiter
	soloModeLog         loglevel.FailureTracker
	lastPairStatus      epoch.PairStatus // the pair's status at the last tick
}

// Open reads the lineage, and saves in it how the last run ended, so that a second crash cannot hide the first. The log
// has been recovered and is not in use yet.
func Open(o Options, log Log, links SlaveLinks, replicator Replicator, calls Peers) (*Manager, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	m := &Manager{
		opts: o, log: log, slaveLinks: links, peers: o.newPeerSet(calls), checksummer: NewChecksummer(log),
		stateFiles: statefile.New(o.FS, o.Root), slog: o.Log.With("component", "role"),
		inbox: make(chan actorEnvelope), runReturned: make(chan struct{}), followers: map[int64]*follower{}, cleanStop: o.Recovery.CleanStop,
		replicator: replicator, processID: randomID(), electorTickDue: syncx.NewWakeup(),
		acks: links, witnessHeartbeatDue: syncx.NewWakeup(), soloConfirmDue: syncx.NewWakeup(),
		tracedLinkFailures: map[string]bool{}, state: State{upstreamID: epoch.None}, startedAt: time.Now(),
	}
	if o.Pair != nil {
		m.acks = o.Pair.Acks
	}
	m.peers.CheckSameLog = m.checkSameLog
	m.setUpCloneCheck(calls)
	m.sites = &SiteController{
		node: m, opts: o, log: log, slaveLinks: links, stateFiles: m.stateFiles, slog: m.slog,
		cloneChecker: m.cloneChecker, cloneStatus: &m.cloneStatus, promoting: &m.promoting, mu: &m.mu, state: &m.state,
		reconcileDue: syncx.NewWakeup(), firstRemoteCallsDone: make(chan struct{}),
	}
	m.peers.Peers = siteReportingPeers{stampingPeers{m.peers.Peers, m}, m.sites}
	m.sites.peers = m.peers
	next, err := m.loadLineage()
	if err != nil {
		return nil, err
	}
	m.setUpStamps()
	if err := m.saveBootLineage(next); err != nil {
		return nil, err
	}
	if err := m.sites.loadRecord(); err != nil {
		return nil, err
	}
	m.loadForcedPromotion()
	if o.mayBeStandby() {
		m.sites.loadPromotionEpoch()
	}
	if next.Role.IsMaster() && next.CandidateEpoch.Number == 0 { // else a promotion was under way
		m.lastLedEpoch = next.Epochs.Last().Key()
	}
	m.updateState(func(s *State) { s.Reason, s.Remedy = reasonStarting, "wait, or look at Status again" })
	if o.AutoFailover {
		m.elector = epoch.NewElector(o.electorConfig(), m.electorInput())
		for range o.Peers {
			m.heartbeatDue = append(m.heartbeatDue, syncx.NewWakeup())
		}
	}
	m.metrics, err = newInstruments(o.Meter, m)
	return m, err
}

// Sites returns the part of the node that deals with the standby.
func (m *Manager) Sites() *SiteController { return m.sites }

// loadLineage reads the lineage as it is after this start.
func (m *Manager) loadLineage() (epoch.Lineage, error) {
	boot := epoch.StartupFacts{
		Role: m.opts.ConfiguredRole, CleanStop: m.opts.Recovery.CleanStop, BootID: m.opts.BootID,
		SyncFlush:   m.opts.SyncFlush,
		FirstOffset: m.log.FirstOffset(), End: m.log.End(), LostData: m.opts.Recovery.LostBytes > 0,
		RequiredSlaves: m.opts.RequiredSlaves, PartialRecordEnd: m.opts.Recovery.PartialRecordEnd,
	}
	if m.opts.AutoFailover {
		boot.PeersHash, boot.HasWitness = epoch.PeersHash(m.opts.Peers), m.opts.Pair != nil
	}
	l, found, backup, err := m.stateFiles.ReadLineage()
	if err != nil {
		return l, err
	}
	if !found {
		return epoch.NewLineage(boot), nil
	}
	if l.Role.IsMaster() { // A promoted slave takes a changed ha.masterRole too.
		boot.Role = m.opts.MasterRole
	}
	boot.LineageFromBackup = backup
	if backup {
		m.slog.Warn("lineage restored from its backup", "promise_epoch", l.Promised.Number)
	}
	if m.opts.SyncFlush && !l.SyncFlush {
		// What was reported under the async flush has to be as durable as what follows.
		if _, err := m.log.FlushNow(context.Background()); err != nil {
			return l, fmt.Errorf("flush log: %w", err)
		}
	}
	if lost := m.opts.Recovery.LostBytes; lost > 0 {
		l.DurableEnd = max(l.DurableEnd, boot.End+lost)
	}
	l = epoch.AfterBoot(l, boot)
	if l.Role.IsMaster() != m.opts.ConfiguredRole.IsMaster() && !m.opts.AutoFailover {
		m.slog.Info("the saved role holds, not the configured one; promote or demote to change it",
			"role", l.Role.String(), "configured", m.opts.ConfiguredRole.String())
	}
	if l.Role.IsMaster() {
		l.Role = m.opts.MasterRole
	}
	return l, nil
}

// saveBootLineage saves the lineage that a start has computed. After a crash the node also starts on a full disk: the
// abort file stays until the lineage is saved, so that the next start computes the same, and before that the node
// promises nothing, accepts no writes and follows no node.
func (m *Manager) saveBootLineage(next epoch.Lineage) error {
	err := m.saveLineage(next)
	if err == nil || m.opts.Recovery.CleanStop || m.opts.Recovery.LostBytes > 0 || !m.stateFiles.CanStartUnsaved(err) {
		return err
	}
	m.slog.Warn("the disk is full: until there is space this node neither accepts writes nor follows", "error", err)
	m.setLineage(next)
	return nil
}

// saveLineage makes next durable, then current. After an error the file may hold either, and the old one stays current:
// everything that next was to allow is left undone and tried again.
func (m *Manager) saveLineage(next epoch.Lineage) error {
	next.DurableEnd = max(next.DurableEnd, m.log.Flushed().Load())
	next.Cluster, next.BrokerName, next.FileSize = m.opts.Cluster, m.opts.BrokerName, m.log.FileSize()
	if next.CandidateEpoch != m.lineage.CandidateEpoch || next.Promised != m.lineage.Promised {
		m.yieldDisk()
	}
	begun := time.Now()
	if err := m.stateFiles.WriteLineage(next); err != nil {
		return err
	}
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) { e.ObserveSaveTime(s, s.Now.Sub(begun)) })
	m.setLineage(next)
	return nil
}

// yieldDisk frees the disk for the saves of a change of the master, unless that change will wait for the flush.
func (m *Manager) yieldDisk() {
	if !m.successorWaitsForFlush() {
		m.log.YieldDisk()
	}
}

// successorWaitsForFlush reports whether a new master of this group usually confirms no put before its log is flushed.
// That holds for an async master, and in a pair, whose new master is mostly alone.
func (m *Manager) successorWaitsForFlush() bool {
	return m.opts.Pair != nil || m.opts.MasterRole != epoch.RoleSyncMaster
}

// setLineage makes next current. A master that becomes a slave refuses puts from the same moment on: setWritable comes
// only after the appends that are under way.
func (m *Manager) setLineage(next epoch.Lineage) {
	if m.lineage.Role != next.Role && m.lineage.Role != epoch.RoleUnset {
		m.slog.Info("role saved", "role", next.Role.String(), "was", m.lineage.Role.String())
	}
	m.lineage = next
	m.updateState(func(s *State) {
		s.Role, s.Lineage = next.Role, next
		if s.Writable && !s.Role.IsMaster() {
			s.Writable, s.Reason, s.Remedy, s.MasterAddress = false, ErrSteppedDown.Reason, "send to the master", ""
		}
	})
}
