package storageclient

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/statusdelta"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/epochfile"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
)

// Errors of a RoleWatcher.
var (
	ErrUnreachable = errdefs.New(errdefs.Unavailable, "STORAGE_UNREACHABLE", "the node's storage does not answer").
			WithRemedy("start it, or correct storage.address")
	ErrNotWritable  = errdefs.New(errdefs.FailedPrecondition, "STORAGE_NOT_OPEN", "the node's storage is not a master that accepts writes")
	ErrWrongStorage = errdefs.New(errdefs.FailedPrecondition, "OTHER_STORAGE", "the storage is another broker's").
			WithRemedy("give both the same brokerClusterName, brokerName and brokerId, or correct storage.address or its DNS entry")
)

// ReasonStarting is the reason of a node whose storage has not answered yet.
const ReasonStarting = "STARTING"

var errStarting = errdefs.New(errdefs.Unavailable, ReasonStarting, "the node's storage has not answered yet").
	WithRemedy("try again in a moment")

// Role is the role and the state that the storage reports.
type Role struct {
	IsWritableMaster bool  // The storage is a master that accepts writes.
	Epoch            int64 // a master's epoch, or else the highest known one
	// HistoryIfMaster lists the epochs of a master's log, ending with Epoch; empty where there is no storage to ask.
	HistoryIfMaster epochs.History
	NotMasterErr    error // why it is no master; nil for an ordinary slave
	// UpstreamStorageAddr is the address of the storage that a slave has a link to.
	UpstreamStorageAddr string
	// LogHistory is the epoch history of the storage's log in any role, and ReadableOffset how far readers see that
	// log, in bytes.
	LogHistory     epochs.History
	ReadableOffset int64
	FirstOffset    int64  // where the local log begins, bytes
	LogID          uint64 // 0: the log has never had a message
	// HowEpochBegan says how a master's epoch began. It is nil if that is unknown.
	HowEpochBegan *storagev1.Succession
	HasFailover   bool // The storage has automatic failover (ha.failover).
	// FailoverTimeout is ha.failoverTimeout, or 0 without ha.failover.
	FailoverTimeout time.Duration
	// CommitsTableVersions says that the storage has automatic failover, and commits the tables' versions on request.
	// It keeps its value while the storage is lost, so that a change under way is not taken for one that needs no
	// confirmation.
	CommitsTableVersions bool
	// RequiredAcks is how many slaves a send to a master waits for now. Without a storage it is taken to be one.
	RequiredAcks int
	// OtherSiteOffline says that a master has a standby, or is one, and that no node of the other site follows it.
	OtherSiteOffline bool
	// HasOfflineSlave says that a slave of a master has lost its link.
	HasOfflineSlave bool
	// CommittedVersions are the versions of the tables that the last leader is known to have had, or nil.
	CommittedVersions *storagev1.TableVersions
	// SiteStatus is nil unless the storage knows of a standby.
	SiteStatus *storagev1.SiteStatus
	// OldCopySeenAt is when the storage last counted as empty because it runs on an old copy of its disk. It is zero if
	// this process has not seen that, or if the storage has accepted writes since.
	OldCopySeenAt time.Time
	// EpochChangedAt is when the log's last epoch was seen to change, or zero.
	EpochChangedAt time.Time
}

// HasAllOfEpoch reports whether the log of a master has every message that was readable in an epoch.
func (r Role) HasAllOfEpoch(epoch int64) bool {
	return epoch == r.Epoch || r.HowEpochBegan.GetComplete() && r.HowEpochBegan.GetPreviousEpoch() == epoch
}

// TrustedLogEnd returns the log offset up to which the consumer offsets and snapshots of an epoch can count at most.
// An old copy that resumes its epoch gives them the same epoch history, so that history does not show this bound.
func (r Role) TrustedLogEnd(epoch int64) int64 {
	if began := r.HowEpochBegan; began != nil && began.OldCopyFrom != nil && epoch < r.Epoch {
		return began.GetOldCopyFrom()
	}
	return math.MaxInt64
}

// WatcherOptions configure a RoleWatcher. A zero duration gets the default in parentheses.
type WatcherOptions struct {
	Cluster, BrokerName string
	NodeID              int64
	OwnAddress          string           // this node's address, which is sent to the storage
	StatusInterval      time.Duration    // the pause between two answers of the storage (250 ms)
	SilenceTimeout      time.Duration    // silence after which the role is gone (3 s)
	LogIDToUpdate       *epochfile.LogID // It is set to the id that the storage reports.
	RunsDrill           bool             // This node runs a drill, so its storage must too.
	Log                 *slog.Logger
}

// RoleWatcher watches the role of one storage.
type RoleWatcher struct {
	opts           WatcherOptions
	client         storagev1.StorageAdminServiceClient
	failureTracker loglevel.FailureTracker

	mu          sync.Mutex // guards refusal, role and streamErr
	roleRefusal error      // see SetRoleRefusal
	role        Role
	streamErr   error // why the last stream ended; nil while one answers
	changeCount *watermark.Mark
}

// NewRoleWatcher makes a RoleWatcher that asks over conn.
func NewRoleWatcher(o WatcherOptions, conn grpc.ClientConnInterface) *RoleWatcher {
	o.StatusInterval = cmp.Or(o.StatusInterval, 250*time.Millisecond)
	o.SilenceTimeout = cmp.Or(o.SilenceTimeout, 3*time.Second)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return &RoleWatcher{
		opts: o, client: statusdelta.NewClient(conn), changeCount: watermark.New(0),
		role: Role{NotMasterErr: errStarting},
	}
}

// Role returns what the storage said last.
func (w *RoleWatcher) Role() Role {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.role
}

// SetRoleRefusal keeps this process from taking any role from the storage, until it is called with nil.
func (w *RoleWatcher) SetRoleRefusal(reason error) {
	w.mu.Lock()
	w.roleRefusal = reason
	w.mu.Unlock()
	if reason != nil {
		w.dropRole(reason)
	}
}

// RoleChangeCount grows with each change of the role.
func (w *RoleWatcher) RoleChangeCount() *watermark.Mark { return w.changeCount }

// Run watches until ctx ends; it returns nil.
func (w *RoleWatcher) Run(ctx context.Context) error {
	silence := time.AfterFunc(w.opts.SilenceTimeout, w.onSilence)
	defer silence.Stop()
	for ctx.Err() == nil {
		err := w.watch(ctx, silence)
		if ctx.Err() != nil {
			break
		}
		w.opts.Log.Debug("the storage's status ended", slog.Any("error", err))
		w.recordStreamError(err)
		w.logRoleError(w.Role().NotMasterErr)
		pause := time.NewTimer(w.opts.StatusInterval/2 + rand.N(w.opts.StatusInterval))
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
		}
	}
	return nil
}

// watch follows one stream. A stream that is silent for SilenceTimeout is given up.
func (w *RoleWatcher) watch(ctx context.Context, silence *time.Timer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(w.opts.SilenceTimeout, cancel)
	defer stalled.Stop()
	stream, err := w.client.WatchStatus(ctx, &storagev1.WatchStatusRequest{
		Interval: durationpb.New(w.opts.StatusInterval), ConfigSyncAddress: w.opts.OwnAddress,
	})
	if err != nil {
		return err
	}
	for {
		resp, err := stream.Recv()
		if err != nil {
			return err
		}
		stalled.Reset(w.opts.SilenceTimeout)
		silence.Reset(w.opts.SilenceTimeout)
		w.recordStreamError(nil)
		r := w.roleOf(resp.GetStatus())
		w.opts.LogIDToUpdate.Set(r.LogID)
		w.setRole(r)
	}
}

// recordStreamError records why the storage does not answer, as the cause of ErrUnreachable.
func (w *RoleWatcher) recordStreamError(err error) {
	if errors.Is(err, context.Canceled) { // The stream was given up for its silence.
		err = nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.streamErr = err
	if err != nil && errors.Is(w.role.NotMasterErr, ErrUnreachable) {
		w.role.NotMasterErr = ErrUnreachable.Wrap(err)
	}
}

// onSilence is called when there was no answer for SilenceTimeout.
func (w *RoleWatcher) onSilence() {
	w.mu.Lock()
	err := ErrUnreachable.Wrap(w.streamErr)
	w.mu.Unlock()
	w.dropRole(err)
}

func (w *RoleWatcher) roleOf(st *storagev1.StatusResponse) Role {
	if st.GetCluster() != w.opts.Cluster || st.GetBrokerName() != w.opts.BrokerName || st.GetNodeId() != w.opts.NodeID {
		return Role{NotMasterErr: ErrWrongStorage.With("cluster", st.GetCluster()).With("broker_name", st.GetBrokerName()).
			With("node_id", st.GetNodeId())}
	}
	if st.GetSite().GetDrill() != w.opts.RunsDrill {
		return Role{NotMasterErr: ErrWrongStorage.WithMsg("only one of this node and its storage runs a drill").
			WithRemedy("set both drill here and ha.drill there, or neither")}
	}
	r := Role{
		Epoch: st.GetPromisedEpoch(), ReadableOffset: st.GetWatermarks().GetReadableOffset(),
		HowEpochBegan: st.GetSuccession(), HasFailover: st.GetFailover() != nil, LogID: st.GetLogId(),
		CommittedVersions: st.GetTablesNote().GetVersions(), SiteStatus: st.GetSite(),
		CommitsTableVersions: st.GetConfirmsTables(), FailoverTimeout: st.GetFailover().GetTimeout().AsDuration(),
	}
	if up := st.GetUpstream(); up.GetState() == storagev1.LinkState_LINK_STATE_IN_SYNC ||
		up.GetState() == storagev1.LinkState_LINK_STATE_CATCHING_UP {
		r.UpstreamStorageAddr = up.GetAddress()
	}
	r.LogHistory = epochs.FromProto(st.GetEpochs())
	r.Epoch, r.FirstOffset = max(r.Epoch, r.LogHistory.Last().Epoch), st.GetWatermarks().GetFirstOffset()
	if len(r.LogHistory) > 0 && st.GetPromisedEpoch() == 0 && !st.GetWhole() { // It has forgotten its promises.
		r.OldCopySeenAt = time.Now()
	}
	isMaster := st.GetRole() == storagev1.Role_ROLE_ASYNC_MASTER || st.GetRole() == storagev1.Role_ROLE_SYNC_MASTER
	switch {
	case isMaster && st.GetOpen() && len(r.LogHistory) > 0:
		r.IsWritableMaster, r.Epoch, r.HistoryIfMaster = true, r.LogHistory.Last().Epoch, r.LogHistory
		if st.GetRole() == storagev1.Role_ROLE_SYNC_MASTER && !st.GetFailover().GetWitness().GetAlone() {
			r.RequiredAcks = int(st.GetRequiredAcks())
		}
		r.OtherSiteOffline = isOtherSiteOffline(st)
		r.HasOfflineSlave = slices.ContainsFunc(st.GetSlaves(), func(slave *storagev1.SlaveStatus) bool {
			return slave.GetState() == storagev1.LinkState_LINK_STATE_DISCONNECTED
		})
	case isMaster:
		r.NotMasterErr = ErrNotWritable.With("storage_reason", st.GetReason())
		if st.GetRemedy() != "" {
			r.NotMasterErr = ErrNotWritable.With("storage_reason", st.GetReason()).WithRemedy("%s", st.GetRemedy())
		}
	}
	return r
}

func isOtherSiteOffline(master *storagev1.StatusResponse) bool {
	others := master.GetSite().GetOtherSite()
	for _, node := range others {
		switch node.GetReason() {
		case "", "STANDBY_LATE", "STANDBY_KEY_MISSING", "STANDBY_ARCHIVE_DIFFERS": // It responds, and follows this master.
			return false
		}
	}
	return len(others) > 0
}

// dropRole makes the node a slave, and keeps what is known of epochs.
func (w *RoleWatcher) dropRole(err error) {
	r := w.Role()
	w.setRole(Role{Epoch: r.Epoch, NotMasterErr: err, CommittedVersions: r.CommittedVersions, SiteStatus: r.SiteStatus})
}

func (w *RoleWatcher) setRole(r Role) {
	w.mu.Lock()
	if w.roleRefusal != nil {
		r = Role{NotMasterErr: w.roleRefusal}
	}
	old := w.role
	r.CommitsTableVersions = r.CommitsTableVersions || r.NotMasterErr != nil && old.CommitsTableVersions
	r.EpochChangedAt = old.EpochChangedAt
	if len(old.LogHistory) > 0 && len(r.LogHistory) > 0 && old.LogHistory.Last() != r.LogHistory.Last() {
		r.EpochChangedAt = time.Now()
	}
	if r.OldCopySeenAt.IsZero() && !r.IsWritableMaster {
		r.OldCopySeenAt = old.OldCopySeenAt
	}
	w.role = r
	same := old.IsWritableMaster == r.IsWritableMaster && old.Epoch == r.Epoch &&
		old.HistoryIfMaster.Last() == r.HistoryIfMaster.Last() &&
		errdefs.ReasonOf(old.NotMasterErr) == errdefs.ReasonOf(r.NotMasterErr)
	w.mu.Unlock()
	w.logRoleError(r.NotMasterErr)
	if !same {
		w.changeCount.Advance(w.changeCount.Load() + 1)
	}
}

// logRoleError logs why the storage gives this node no role; nil says that it does.
func (w *RoleWatcher) logRoleError(err error) {
	if err == nil {
		w.failureTracker.Worked()
		return
	}
	level := w.failureTracker.Failed(errdefs.ReasonOf(err))
	w.opts.Log.Log(context.Background(), level, "the storage is not a master", slog.Any("error", err))
}

// StaticRole is the role of a node that runs without a storage.
type StaticRole struct {
	role        Role
	changeCount *watermark.Mark
}

// NewStaticRole returns the role that the configuration names.
func NewStaticRole(master bool, epoch int64) *StaticRole {
	return &StaticRole{role: Role{IsWritableMaster: master, Epoch: epoch, RequiredAcks: 1}, changeCount: watermark.New(0)}
}

// Role returns the role.
func (s *StaticRole) Role() Role { return s.role }

// RoleChangeCount never grows.
func (s *StaticRole) RoleChangeCount() *watermark.Mark { return s.changeCount }

// Run waits for the end of ctx.
func (s *StaticRole) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}
