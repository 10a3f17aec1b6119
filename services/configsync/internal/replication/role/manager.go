package role

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/metadata/tableversion"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// Source says whether the node is master or slave.
type Source interface {
	Role() storageclient.Role
	RoleChangeCount() *watermark.Mark
}

// Tables are the node's tables. A change that returns nil is saved and published.
type Tables interface {
	Snapshot(k entry.Kind) *table.Table
	CheckComplete(k entry.Kind) error
	// HasForeignEpoch reports whether a table's state version came with its file, and may be no epoch of this group.
	HasForeignEpoch(k entry.Kind) bool
	// CapForeignEpoch gives an inherited table a lower state version.
	CapForeignEpoch(ctx context.Context, k entry.Kind, state int64) error
	MergePeerTable(ctx context.Context, peer *table.Table) (table.MergeReport, error)
	// AdoptOffsets joins and limits offsets, and stamps their table with the epoch. It returns how many it has lowered.
	AdoptOffsets(
		_ context.Context, k entry.Kind, epoch int64, own table.OffsetSource, peers []table.OffsetSource,
	) (int, error)
	// BeginEpoch stamps all tables, topics first, and later changes; it fails if a table is broken. Resign ends it.
	BeginEpoch(ctx context.Context, epoch int64) error
	Resign()
	// FlushCommits saves the buffered commits.
	FlushCommits(ctx context.Context) error
	// Fault returns why nothing can be saved any more, or nil.
	Fault() error
}

// PeerClient calls the other nodes, whatever their role.
type PeerClient interface {
	AskStatus(ctx context.Context, addr string, takingOver bool) (syncer.PeerStatus, error)
	Probe(ctx context.Context, addr string) syncer.ProbeResult
	Pull(ctx context.Context, addr string, k entry.Kind) (*table.Table, error)
	// FollowedEpoch returns the epoch of the peer that this node follows, or 0.
	FollowedEpoch() int64
}

// Follower keeps the tables of a slave until ctx ends.
type Follower interface {
	Follow(ctx context.Context) error
	// Master is the address of the followed master, or "".
	Master() string
	HighestKnownEpoch() int64
}

// StorageQueues gives access to the queues of the node's storage.
type StorageQueues interface {
	// EndsAtLogOffset returns the queues' ends below an offset of the log. Ends that are not final may still grow.
	EndsAtLogOffset(ctx context.Context, offset int64) (ends storageclient.BoundsByTopic, final bool, err error)
	ClearCache()
}

// PromiseStore keeps the highest epoch that a peer reported, over restarts.
type PromiseStore interface {
	Epoch() int64
	// Save returns nil once this epoch or a higher one is saved.
	Save(epoch int64) error
}

// HistoryStore keeps the histories of the epochs that the node's offsets belong to, over restarts.
type HistoryStore interface {
	All() []epochs.History
	Save(l epochs.History) error
}

// Options of a Manager.
type Options struct {
	OwnAddress string   // this node's address
	Peers      []string // the other nodes
	// OtherSiteNodes has the nodes of the other site. A new master polls them only after a planned switch.
	OtherSiteNodes []string
	TakeoverWait   time.Duration
	Histories      HistoryStore
	// TracksLiveness has the peers probed all the time, so that a new master does not wait TakeoverWait for a dead one.
	TracksLiveness bool
	// OutdatedTables returns which committed changes of the tables this node lacks. It may be nil.
	OutdatedTables func() tableversion.OutdatedTables
	// MinBackoff and MaxBackoff bound the pause before a peer is asked again (200 ms, 30 s).
	MinBackoff, MaxBackoff time.Duration
	Log                    *slog.Logger
	Tracer                 tabletrace.Tracer
}

// Errors.
var (
	// ErrNotMaster: this node takes no changes. Metadata: reason, and master where its address is known.
	ErrNotMaster = errdefs.New(errdefs.FailedPrecondition, errdefs.ReasonNotMaster, "this node takes no changes")
	// ErrAnotherMaster: a peer leads in this node's epoch or a higher one.
	ErrAnotherMaster = errdefs.New(errdefs.FailedPrecondition, "ANOTHER_MASTER", "a peer leads already").
				WithRemedy("make one of the two a slave; without a storage: give the next master a higher epoch")
	// ErrSuperseded: there is a higher epoch. A peer is about to lead in it, or the tables carry it.
	ErrSuperseded = errdefs.New(errdefs.FailedPrecondition, "OUTLIVED", "there is a higher epoch than this node's").
			WithRemedy("nothing to do: this node follows its master. Without a storage, set a higher epoch to make it lead")
	// ErrNoTables: the node is empty beside a storage that is not, and has not polled all peers.
	ErrNoTables = errdefs.New(errdefs.Unavailable, "NO_TABLES",
		"this node has no tables although its storage has messages, and a silent peer may have them")
	// ErrEpochTooFar: no number of promotions can have led to the epoch that a caller names.
	ErrEpochTooFar = errdefs.New(errdefs.OutOfRange, "EPOCH_TOO_FAR", "the epoch is too far above the highest one that this node knows").
			WithRemedy("find out who calls in the name of this peer")
	// ErrTakingOver: the node is about to lead, and its tables may not be complete yet.
	ErrTakingOver = errdefs.New(errdefs.Unavailable, "OPENING",
		"this node is about to lead and answers nothing until it has polled its peers").
		WithRetry(200 * time.Millisecond)
)

// Reasons of a node that is not writable.
const (
	reasonStarting = storageclient.ReasonStarting
	reasonSlave    = "SLAVE"
	reasonPolling  = "HEARING_PEERS"
	reasonStopping = "STOPPING"
)

// State is the node's role, as the Status call reports it.
type State struct {
	IsMaster, Writable    bool
	Epoch                 int64 // the epoch in which it leads, or else the highest known one
	RefusalReason, Remedy string
	MasterAddress         string // the master that it follows, or its own address
	SilentPeers           []string
	NotMasterErr          error
}

// Manager holds the role. Run is called once.
type Manager struct {
	opts          Options
	roleSource    Source
	tables        Tables
	peerClient    PeerClient
	follower      Follower
	promiseStore  PromiseStore
	storageQueues StorageQueues // nil without a storage

	writeRefusal atomic.Pointer[errdefs.Error] // nil while writable
	writeGate    sync.RWMutex                  // Each change under way holds it for reading.

	mu            sync.Mutex // guards the following
	roleState     State
	epochEnded    chan struct{} // closed at the end of the epoch; nil while not writable
	takingOver    bool          // The node is about to lead.
	promisedEpoch int64         // lowest epoch in which this node may lead
	rolePeriod    *rolePeriod

	leadCount *watermark.Mark
	peerPoll  *replica.Poll // It has no silent peers unless the node leads or is about to.
	liveness  *replica.Liveness

	takeoverTraceParent atomic.Pointer[string] // See ClaimTakeoverTraceParent.
}

// rolePeriod is one period in which the node is the master of an epoch, or a slave.
type rolePeriod struct {
	role             storageclient.Role
	minEpochToFollow int64 // a slave follows no epoch below this one
	cancel           context.CancelFunc
	ended            chan struct{} // closed when the period can change nothing any more
}

// New makes a manager; queues may be nil.
func New(o Options, s Source, t Tables, p PeerClient, f Follower, epochs PromiseStore, q StorageQueues) *Manager {
	o.MinBackoff = cmp.Or(o.MinBackoff, 200*time.Millisecond)
	o.MaxBackoff = cmp.Or(o.MaxBackoff, 30*time.Second)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	m := &Manager{
		opts: o, roleSource: s, tables: t, peerClient: p, follower: f, promiseStore: epochs, storageQueues: q,
		promisedEpoch: epochs.Epoch(), roleState: State{RefusalReason: reasonStarting},
		peerPoll:  replica.NewPoll(slices.Concat(o.Peers, o.OtherSiteNodes)),
		leadCount: watermark.New(0), rolePeriod: &rolePeriod{ended: make(chan struct{})},
	}
	m.peerPoll.SetSilentPeers(nil)
	probe := m.probe
	if !o.TracksLiveness {
		probe = nil
	}
	m.liveness = replica.NewLiveness(o.TakeoverWait, probe)
	close(m.rolePeriod.ended) // No period has begun yet.
	m.refuseChanges(reasonStarting, "try again in a moment")
	return m
}

// Run leads or follows as the source says until ctx ends or the tables fail for good.
func (m *Manager) Run(ctx context.Context) error {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	probes.Go(func() { m.liveness.Run(ctx, slices.Concat(m.opts.Peers, m.opts.OtherSiteNodes)) })
	for ctx.Err() == nil {
		seen := m.roleSource.RoleChangeCount().Load()
		rctx, cancel := context.WithCancel(ctx)
		period := m.beginPeriod(cancel)
		if !period.role.IsWritableMaster {
			m.refuseAsSlave(period.role) // This comes first, as awaitRoleChange has newer reasons.
		}
		var watching sync.WaitGroup
		watching.Go(func() {
			defer cancel()
			m.awaitRoleChange(rctx, seen, period.role)
		})
		err := m.runRole(rctx, period.role)
		cancel()
		watching.Wait()
		close(period.ended)
		if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

func (m *Manager) beginPeriod(end context.CancelFunc) *rolePeriod {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rolePeriod = &rolePeriod{
		role: m.roleLocked(), minEpochToFollow: m.promisedEpoch, cancel: end, ended: make(chan struct{}),
	}
	return m.rolePeriod
}

// role returns the role that the source reports, or slave if a higher epoch was promised.
func (m *Manager) role() storageclient.Role {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.roleLocked()
}

// roleLocked returns the node's role. m.mu is held.
func (m *Manager) roleLocked() storageclient.Role {
	r := m.roleSource.Role()
	if r.IsWritableMaster && r.Epoch < m.promisedEpoch {
		return storageclient.Role{
			Epoch: m.promisedEpoch, NotMasterErr: ErrSuperseded.With("epoch", r.Epoch).With("next", m.promisedEpoch),
		}
	}
	return r
}

// awaitRoleChange returns when the node's role is not r any more, or the epoch that it follows is over.
func (m *Manager) awaitRoleChange(ctx context.Context, seen int64, r storageclient.Role) {
	for m.roleSource.RoleChangeCount().Wait(ctx, seen+1) == nil {
		seen = m.roleSource.RoleChangeCount().Load()
		now := m.role()
		if now.IsWritableMaster != r.IsWritableMaster || r.IsWritableMaster && now.Epoch != r.Epoch {
			return
		}
		if !now.IsWritableMaster {
			if followed := m.peerClient.FollowedEpoch(); followed > 0 && followed < now.Epoch {
				return // a master that is silent or cut off does not end the session itself
			}
			m.refuseAsSlave(now)
		}
	}
}

// runRole works in role r until that ends. An error stops the process.
func (m *Manager) runRole(ctx context.Context, r storageclient.Role) error {
	if m.storageQueues != nil {
		m.storageQueues.ClearCache()
	}
	if r.IsWritableMaster {
		if err := m.lead(ctx, r); err != nil {
			return err
		}
		return m.resign(ctx)
	}
	return m.follower.Follow(ctx)
}

func (m *Manager) refuseAsSlave(r storageclient.Role) {
	if r.NotMasterErr != nil {
		m.refuseChanges(reasonOf(r.NotMasterErr), remedyOf(r.NotMasterErr))
		return
	}
	m.refuseChanges(reasonSlave, "ask the master")
}

// maxEpochJump bounds how far an epoch may lie above the highest known one. Without a storage that counts epochs, the
// microseconds since 1970 may serve as one, and fit. Without the bound, a few calls could use up all numbers.
const maxEpochJump = 1 << 53

// Promise is called when a peer is about to lead in an epoch. When it returns, this node takes no changes in a lower
// epoch any more, and none from a master of a lower one. What it took before is saved and visible. The promise holds
// over restarts, unless the disk was full. Callers that are not among the configured peers are ignored. An epoch out of
// range is ErrEpochTooFar.
func (m *Manager) Promise(ctx context.Context, peer string, epoch int64) error {
	if !m.IsPeer(peer) && !slices.Contains(m.opts.OtherSiteNodes, peer) {
		return nil
	}
	m.mu.Lock()
	period := m.rolePeriod
	if known := max(m.promisedEpoch, period.minEpochToFollow, period.role.Epoch); epoch-known > maxEpochJump {
		m.mu.Unlock()
		return ErrEpochTooFar.With("epoch", epoch).With("known", known).With("peer", peer)
	}
	m.promisedEpoch = max(m.promisedEpoch, epoch)
	m.mu.Unlock()
	if err := m.promiseStore.Save(epoch); err != nil { // the peer needs this node's tables more than a promise that survives a restart
		m.opts.Log.Warn("a peer's higher epoch cannot be saved, a restart forgets it", slog.Int64("epoch", epoch), slog.Any("error", err))
	}
	if period.minEpochToFollow >= epoch || period.role.IsWritableMaster && period.role.Epoch >= epoch {
		return nil
	}
	if !syncx.IsClosed(period.ended) {
		period.cancel() // The node then follows.
	}
	select {
	case <-period.ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// State returns the node's current role.
func (m *Manager) State() State {
	master, epoch := m.follower.Master(), m.HighestKnownEpoch()
	m.mu.Lock()
	defer m.mu.Unlock()
	st, r := m.roleState, m.roleLocked()
	// The node stops a moment after its storage, and refuses changes before those under way have ended.
	st.Writable = m.writeRefusal.Load() == nil
	st.IsMaster, st.NotMasterErr = r.IsWritableMaster || st.Writable, r.NotMasterErr
	if !st.Writable {
		st.Epoch, st.MasterAddress = epoch, master
	}
	st.SilentPeers = slices.DeleteFunc(m.SilentPeers(), func(node string) bool { return !m.IsPeer(node) })
	return st
}

// hasEpochBegun reports whether this epoch began before: it has stamped topics or groups. Offsets do not count, as they
// are joined and reset, and so carry the epoch, before it begins.
func (m *Manager) hasEpochBegun(epoch int64) bool {
	return m.epochOfTable(entry.Topics) == epoch || m.epochOfTable(entry.Groups) == epoch
}

// epochOfTable returns the epoch in a table's version.
func (m *Manager) epochOfTable(k entry.Kind) int64 { return m.tables.Snapshot(k).Version().Epoch }

// HighestKnownEpoch is the highest epoch that this node knows.
func (m *Manager) HighestKnownEpoch() int64 {
	return max(m.MinEpochToFollow(), m.follower.HighestKnownEpoch())
}

// MinEpochToFollow is the lowest epoch that this node may follow. Its storage has promised it, or this node has
// promised it to a peer that is about to lead.
func (m *Manager) MinEpochToFollow() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(m.roleSource.Role().Epoch, m.promisedEpoch)
}

// CheckReadable returns nil when the node's tables may be shown: it leads, or is a slave. A node that is about to lead
// waits for its peers. A slave refuses a read that is meant for the master.
func (m *Manager) CheckReadable(ctx context.Context) error {
	forMaster := grpcx.IsForMaster(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.roleState.Writable && (m.roleState.RefusalReason == reasonStarting || m.takingOver) {
		return ErrTakingOver.With("reason", m.roleState.RefusalReason)
	}
	if e := m.writeRefusal.Load(); e != nil && forMaster {
		return e
	}
	return nil
}

// BeginWrite returns nil when this node takes changes, and keeps the epoch from ending until EndWrite. Otherwise it
// returns ErrNotMaster with the reason, the remedy and, if known, the master's address.
func (m *Manager) BeginWrite() error {
	m.writeGate.RLock()
	if e := m.writeRefusal.Load(); e != nil {
		m.writeGate.RUnlock()
		return m.withMasterAddress(e)
	}
	return nil
}

// EndWrite ends an BeginWrite that returned nil.
func (m *Manager) EndWrite() { m.writeGate.RUnlock() }

func (m *Manager) withMasterAddress(e *errdefs.Error) error {
	if master := m.follower.Master(); master != "" {
		return e.With("master", master)
	}
	return e
}

// LeadingEpoch returns the epoch that this node leads in and a channel that is closed at its end; else the error of
// BeginWrite.
func (m *Manager) LeadingEpoch() (int64, <-chan struct{}, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.writeRefusal.Load(); e != nil {
		return 0, nil, m.withMasterAddress(e)
	}
	return m.roleState.Epoch, m.epochEnded, nil
}

// refuseChanges makes the node refuse changes, with this reason and remedy.
func (m *Manager) refuseChanges(reason, remedy string) {
	m.mu.Lock()
	changed := m.roleState.RefusalReason != reason
	m.roleState.RefusalReason, m.roleState.Remedy = reason, remedy
	m.writeRefusal.Store(ErrNotMaster.With("reason", reason).WithRemedy("%s", remedy))
	m.mu.Unlock()
	if changed && reason != reasonPolling && reason != storageclient.ErrNotWritable.Reason { // These two are routine.
		m.opts.Log.Info("changes are refused", slog.String("reason", reason), slog.String("remedy", remedy))
	}
}

// acceptWrites begins to take changes, unless a peer has reported a higher epoch meanwhile.
func (m *Manager) acceptWrites(epoch int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if epoch < m.promisedEpoch {
		return false
	}
	m.takingOver = false
	m.roleState.Writable, m.roleState.Epoch, m.roleState.MasterAddress = true, epoch, m.opts.OwnAddress
	m.roleState.RefusalReason, m.roleState.Remedy = "", ""
	m.epochEnded = make(chan struct{})
	m.writeRefusal.Store(nil)
	m.liveness.RecordLeading()
	m.leadCount.Advance(m.leadCount.Load() + 1)
	m.opts.Log.Info("leads", slog.Int64("epoch", epoch))
	return true
}

// LeadCount grows each time this node begins to lead.
func (m *Manager) LeadCount() *watermark.Mark { return m.leadCount }

// drainAndEndEpoch ends the epoch. When it returns, no change is under way.
func (m *Manager) drainAndEndEpoch() {
	m.mu.Lock()
	epoch := m.roleState.Epoch
	m.mu.Unlock()
	if r := m.role(); r.IsWritableMaster && r.Epoch == epoch {
		m.refuseChanges(reasonStopping, "ask again when the node has started")
	} else {
		m.refuseAsSlave(r)
	}
	m.writeGate.Lock()
	defer m.writeGate.Unlock()
	m.mu.Lock()
	m.roleState.Writable = false
	close(m.epochEnded)
	m.epochEnded = nil
	m.peerPoll.SetSilentPeers(nil)
	m.mu.Unlock()
}

// resign ends an epoch, also one in which the node took no change yet. When it returns, buffered commits are saved, if
// the disk has room, and nothing is stamped with the epoch any more. An error stops the process.
func (m *Manager) resign(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	err := m.tables.FlushCommits(ctx)
	m.tables.Resign()
	if err != nil && m.tables.Fault() == nil {
		// The registry goes on trying, and the next master asks for offsets that are ahead of its own.
		m.opts.Log.Warn("gathered offset commits are not saved yet", slog.Any("error", err))
		_ = m.tables.FlushCommits(ctx) // waits for a save that is under way and still carries this epoch
	}
	return m.tables.Fault()
}
