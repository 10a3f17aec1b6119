package mastership

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// These errors refuse puts, or end puts and links when the role changes.
var (
	// ErrNotMaster says that this node takes no puts. Metadata: reason, and master where its address is known.
	ErrNotMaster = errdefs.New(errdefs.FailedPrecondition, errdefs.ReasonNotMaster, "this node takes no sends")
	// ErrSteppedDown ends the puts and links of a master that has become a slave. ErrNewEpoch ends the links of a node
	// that begins an epoch, ErrPromised the links of a node that has promised, ErrReplaced a link that is made anew.
	ErrSteppedDown = errdefs.New(errdefs.Aborted, "STEPPED_DOWN", "this node is a slave from now on")
	ErrNewEpoch    = errdefs.New(errdefs.Aborted, "NEW_EPOCH", "a new epoch begins")
	ErrPromised    = errdefs.New(errdefs.Aborted, "PROMISED", "a new master is about to accept writes")
	ErrReplaced    = errdefs.New(errdefs.Aborted, "REPLACED", "the node follows again")
	// ErrDemoted ends the puts and links of a master that an operator has made a slave, ErrPromoting the link of a
	// slave that is about to become master.
	ErrDemoted   = errdefs.New(errdefs.Aborted, "DEMOTED", "an operator has made this node a slave")
	ErrPromoting = errdefs.New(errdefs.Aborted, "PROMOTING", "this node is being promoted")
	// errTooFewSlaves is NOT_MASTER, so that clients try again and look elsewhere: the slaves are about to follow this
	// master, or have elected another one.
	errTooFewSlaves = ErrNotMaster.With("reason", epoch.ReasonTooFewSlaves).
			WithRemedy("%s", DefaultRemedy(epoch.ReasonTooFewSlaves))
	// ErrStopping says that the process ends.
	ErrStopping = errdefs.New(errdefs.Unavailable, "STOPPED", "the storage is stopping")
)

// reasonStarting is shown until the first decision, ReasonSlave on every slave.
const (
	reasonStarting = "STARTING"
	ReasonSlave    = "SLAVE"
)

// State is what Status shows.
type State struct {
	Role epoch.Role
	// Writable says that the node takes puts. Otherwise Reason and Remedy say why it does not.
	Writable       bool
	Reason, Remedy string
	Lineage        epoch.Lineage
	Upstream       UpstreamLink
	// MasterAddress is the gRPC address of the writable master where it is known.
	MasterAddress string
	// DifferingPeerRequiredSlaves is ha.required of the peers that have another one than this node, by brokerId, at the
	// last poll of a master.
	DifferingPeerRequiredSlaves map[int64]int
	// UnreachableSlaveRemedies are for the slaves that follow and do not answer at their addresses, by brokerId.
	UnreachableSlaveRemedies map[int64]string
	// UnreachedPeers are the peers that a master has not reached since it resumed its epoch after a clean stop.
	UnreachedPeers []string
	// HowEpochBegan says how the last epoch began, on a writable master whose process has begun it; else nil.
	HowEpochBegan *epoch.Succession

	siteState
	isCurrentMaster   bool   // the node is master of the last epoch, whether or not it holds puts back
	cannotServeReason string // why this master cannot confirm puts, or ""
	upstreamID        int64  // the upstream's node id, or epoch.None
	refusedSlaveEpoch int64  // see epoch.LocalState.RefusedSlaveEpoch
	forcedPromotion   epoch.ForcedPromotion
	voucher           epoch.Voucher
	stopping          bool
	diskProbeFailed   bool      // The last probe of the data directory has failed.
	changeTraceParent string    // see MasterChangeTraceParent
	writableSince     time.Time // when the node last began to accept writes
	// lostMaster is set when a link or the node's own epoch ends, and drainedMaster when a master holds its puts back
	// for this node.
	lostMaster, drainedMaster formerMaster
	// The peers, and the node at master.address, that do not list this master.
	unlistedByPeers, unlistedByUpstream []string
}

// State returns a copy of the current state.
func (m *Manager) State() State {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.state
	s.Reason, s.Remedy = s.reasonAndRemedy()
	s.Writable = s.takesPuts()
	if refusal := m.cloneStatus.refusal(); refusal != nil && !s.Writable {
		s.Reason, s.Remedy = refusal.Reason, refusal.Remedy
	}
	if up := &s.Upstream; up.State == replication.LinkCatchingUp && m.log.End() >= up.End {
		up.State = replication.LinkInSync
	}
	return s
}

// EpochID returns the id of the log's last epoch, without a lock.
func (m *Manager) EpochID() uint64 { return m.epochID.Load() }

// updateState changes the state and what CheckWritable answers.
func (m *Manager) updateState(f func(s *State)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	led, promised := m.state.isCurrentMaster, m.state.Lineage.Promised
	f(&m.state)
	m.publishPutRefusal()
	if led != m.state.isCurrentMaster || promised != m.state.Lineage.Promised {
		m.roleChanged.Fire()
	}
}

// NextRoleChange returns a channel that closes when the node begins or ceases to be master, or promises another epoch.
func (m *Manager) NextRoleChange() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.roleChanged.Next()
}

// takesPuts is also true on a full disk, where puts are tried and fail with DISK_FULL until there is space again.
func (s *State) takesPuts() bool {
	return s.Writable && !s.site.Elsewhere && s.divergentMaster.address == "" &&
		(s.cannotServeReason == "" || s.cannotServeReason == epoch.ReasonDiskFull)
}

// publishPutRefusal sets what CheckWritable and EpochID answer. m.mu is held.
func (m *Manager) publishPutRefusal() {
	s := &m.state
	m.epochID.Store(s.Lineage.Epochs.Last().ID)
	if s.takesPuts() {
		m.putRefusal.Store(nil)
		return
	}
	reason, remedy := s.reasonAndRemedy()
	e := ErrNotMaster.With("reason", reason).WithRemedy("%s", remedy)
	if s.MasterAddress != "" && s.cannotServeReason == "" && !s.Writable && reason != ErrNoUpstream.Reason {
		e = e.With("master", s.MasterAddress)
	}
	m.putRefusal.Store(e)
}

// reasonAndRemedy says why the node takes no puts, or what is wrong although it does.
func (s *State) reasonAndRemedy() (reason, remedy string) {
	switch {
	case !s.Writable:
	case s.site.Elsewhere:
		return errSiteChanged.Reason, errSiteChanged.Remedy
	case s.divergentMaster.address != "":
		return epoch.ReasonOtherMaster, s.divergentMaster.remedy()
	case s.cannotServeReason != "":
		return s.cannotServeReason, DefaultRemedy(s.cannotServeReason)
	case len(s.unlistedByPeers)+len(s.unlistedByUpstream) > 0:
		return epoch.ReasonNotListed, notListedRemedy(slices.Concat(s.unlistedByPeers, s.unlistedByUpstream))
	}
	if s.Reason == ReasonSlave && (s.Upstream.Reason == ErrNoUpstream.Reason || s.Upstream.Reason == epoch.ReasonFenced) {
		return s.Upstream.Reason, s.Upstream.Remedy
	}
	return s.Reason, s.Remedy
}

// updateUpstream changes what Status says of the link. master is the writable master's address, or "" if unknown.
func (m *Manager) updateUpstream(change func(up *UpstreamLink), master string) {
	m.updateState(func(s *State) {
		change(&s.Upstream)
		if master != "" {
			s.MasterAddress = master
		}
	})
}

// markPeersReached removes peers from State.UnreachedPeers.
func (m *Manager) markPeersReached(peers ...string) {
	m.updateState(func(s *State) { s.UnreachedPeers = without(s.UnreachedPeers, peers...) })
}

func without(all []string, these ...string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(s string) bool { return slices.Contains(these, s) })
}

// reportNotWritable says why the node does not accept writes.
func (m *Manager) reportNotWritable(reason, remedy string) {
	m.updateState(func(s *State) { s.Reason, s.Remedy = reason, remedy })
	m.slog.Log(context.Background(), m.notWritableLog.Failed(reason), "puts are refused", "reason", reason, "remedy", remedy)
}

// CheckWritable returns nil on a writable master, or else ErrNotMaster with the master's address if that is known.
func (m *Manager) CheckWritable() error {
	if e := m.putRefusal.Load(); e != nil {
		return e
	}
	return nil
}

// BeginAppend is CheckWritable for a caller that is about to append: until EndAppend, a step-down waits, so that
// nothing is appended after it. EndAppend is called only after a nil.
func (m *Manager) BeginAppend() error {
	e := m.putRefusal.Load() // This comes before appendGate, which an append on a stalled disk may block.
	if e == nil && m.opts.AutoFailover && m.acks.InSync() < m.opts.RequiredSlaves {
		e = errTooFewSlaves
	}
	if e == nil {
		m.appendGate.RLock()
		if e = m.putRefusal.Load(); e == nil {
			return nil
		}
		m.appendGate.RUnlock()
	}
	m.metrics.refusedPuts.add(e.Meta["reason"])
	return e
}

// slaveConnectTime is how long the slaves may take to connect to their new master after a planned change.
const slaveConnectTime = time.Second

// ExpectsSlavesSoon reports whether a planned change has just ended, so that the slaves are about to connect.
func (m *Manager) ExpectsSlavesSoon() bool {
	at := m.lastHandoverToSelfAt.Load()
	return at != nil && time.Since(*at) < slaveConnectTime
}

// EndAppend ends a BeginAppend.
func (m *Manager) EndAppend() { m.appendGate.RUnlock() }

// setWritable lets puts in or refuses them; before it refuses them it waits for the appends under way.
func (m *Manager) setWritable(open bool, reason, remedy string) {
	m.appendGate.Lock()
	defer m.appendGate.Unlock()
	m.noteWritesAsMaster()
	m.writable = open
	if m.putHold != nil {
		close(m.putHold.released)
		m.putHold = nil
	}
	m.updateState(func(s *State) {
		s.Writable, s.Reason, s.Remedy = open, reason, remedy
		if s.isCurrentMaster && !open {
			s.lostMaster = formerMaster{m.opts.OwnAddress, time.Now()}
		}
		s.isCurrentMaster = open
		if open {
			s.MasterAddress, s.Upstream = m.opts.OwnAddress, UpstreamLink{}
			return
		}
		s.UnreachedPeers, s.unlistedByPeers, s.unlistedByUpstream = nil, nil, nil
		if s.MasterAddress == m.opts.OwnAddress {
			s.MasterAddress = ""
		}
	})
}
