package configlink

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
)

const (
	probeEvery, probeSoon = 500 * time.Millisecond, 20 * time.Millisecond
	probeTimeout          = 2 * time.Second
	// roleGrace is how long a config sync node may take to lead or to follow: it waits 3 s for peers that are away.
	roleGrace = 5 * time.Second
)

// StorageRole is a snapshot of the storage's role in its broker group.
type StorageRole struct {
	// WritableEpoch is the epoch in which the storage accepts writes, or 0.
	WritableEpoch int64
	// IsConnectedSlave says that the storage is a connected slave, in a broker group with ha.peers.
	IsConnectedSlave bool
	// LogID identifies the log. It is 0 while the log has no message.
	LogID uint64
	// SiteGeneration belongs to the highest epoch which the storage has followed or promised.
	SiteGeneration int64
}

// TopicTable is the storage's view of the topic table.
type TopicTable interface {
	State() topics.State
	ReadableQueue(topic string, queueID int32) int32
}

// Options of a Link.
type Options struct {
	Cluster, BrokerName string
	NodeID              int64
	// ConfigSyncAddress is configsync.address. If it is empty, Run is not called.
	ConfigSyncAddress string
	// FetchStatus returns the status of the node at ConfigSyncAddress.
	FetchStatus func(context.Context) (*configsyncv1.StatusResponse, error)
	StorageRole func() StorageRole
	TopicTable  TopicTable
	// FS and Root are the storage's folder, which keeps the committed versions.
	FS   vfs.FS
	Root string
	// AutoFailover and ConfigSyncTimeout are ha.failover and ha.configSyncTimeout.
	AutoFailover      bool
	ConfigSyncTimeout time.Duration
	Log               *slog.Logger
	Meter             metric.Meter
}

// Link watches one config sync node. Its methods may be called concurrently.
type Link struct {
	opts     Options
	probeNow syncx.Wakeup

	failureLog loglevel.FailureTracker

	saveLock        syncx.Lock    // guards the next three fields
	versionsFile    *versionsFile // It is nil without a ConfigSyncAddress.
	versionsSavedAt time.Time
	saveFailing     bool

	mu               sync.Mutex // guards the following
	healthWatch      *epoch.ConfigSyncWatch
	versions         versionTracker
	health           HealthReport
	actingMasterInfo *configsyncv1.StandIn
	failingSince     time.Time // is zero unless the probes find something wrong
	hasFixedRole     bool      // the node's role is configured, so its tables carry no epoch of the storage
	epoch            int64     // the storage's epoch at the last check
	epochBegan       time.Time
}

// New makes a link.
func New(o Options) (*Link, error) {
	o.Log = o.Log.With("component", "configsync")
	l := &Link{opts: o, probeNow: syncx.NewWakeup(), saveLock: syncx.NewLock(), healthWatch: epoch.NewConfigSyncWatch(o.ConfigSyncTimeout)}
	l.health.Address = o.ConfigSyncAddress
	if o.ConfigSyncAddress == "" {
		return l, nil
	}
	l.versionsFile = openVersionsFile(o.FS, o.Root, o.Log)
	l.versions.committed, l.versions.leaderlessTimeout = l.versionsFile.LastSaved,
		leaderlessTimeoutFactor*o.ConfigSyncTimeout
	set := instrument.New(o.Meter)
	set.Gauge("storage.configsync.up", "{node}", "1 while the config sync node beside this storage does its work.",
		func() int64 { return instrument.OneIf(l.Health().Reason == "") })
	return l, set.Err()
}

// StateForElection returns the state of the config sync node, for elections.
func (l *Link) StateForElection() epoch.ConfigSyncStatus {
	if l.opts.ConfigSyncAddress == "" {
		return epoch.ConfigSyncStatus{State: epoch.SyncNotConfigured}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.healthWatch.Status()
	if l.hasFixedRole { // A node with a fixed role has no part in elections.
		s.State = epoch.SyncNotConfigured
		return s
	}
	return l.versions.addVersionsTo(s)
}

// Health returns what Status shows; the zero value where no config sync node is known.
func (l *Link) Health() HealthReport {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.health
}

// ActingMasterInfo describes the config sync node while it coordinates in place of a lost master. Otherwise it is nil.
func (l *Link) ActingMasterInfo() *configsyncv1.StandIn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.actingMasterInfo
}

// OnRoleWatcherChange records that the config sync node at addr starts or stops taking its role from this storage.
func (l *Link) OnRoleWatcherChange(addr string) {
	if l.opts.ConfigSyncAddress == "" {
		l.publishHealth(topicTableIgnoredReport(addr))
		return
	}
	l.probeNow.Send()
}

// Run probes until ctx ends; it returns nil.
func (l *Link) Run(ctx context.Context) error {
	// A trace of each probe would bury the traces of puts.
	ctx = tracing.Untraced(ctx)
	var saving sync.WaitGroup
	defer saving.Wait()
	saving.Go(func() { l.runSaver(ctx) })
	soon := backoff.Backoff{Min: probeSoon, Max: probeEvery}
	for {
		call, cancel := context.WithTimeout(ctx, min(probeTimeout, l.opts.ConfigSyncTimeout/2))
		st, err := l.opts.FetchStatus(call)
		cancel()
		if ctx.Err() != nil {
			return nil
		}
		pause := probeEvery
		if l.observeProbe(st, err) {
			soon.Reset()
		} else {
			pause = soon.Next()
		}
		select {
		case <-time.After(pause):
		case <-l.probeNow:
			soon.Reset()
		case <-ctx.Done():
			return nil
		}
	}
}

// observeProbe takes the result of a probe, and reports whether all is well.
func (l *Link) observeProbe(st *configsyncv1.StatusResponse, err error) bool {
	role, now := l.opts.StorageRole(), time.Now()
	f := l.opts.interpretProbe(role, l.opts.TopicTable.State(), st, err)
	l.mu.Lock()
	l.setEpoch(role.WritableEpoch)
	l.healthWatch.Observe(now, role.WritableEpoch, f.nodeState)
	l.versions.observe(now, role, f)
	l.actingMasterInfo = st.GetStandIn()
	if f.nodeState.Answered {
		l.hasFixedRole = f.hasFixedRole
	}
	if f.health.Reason == "" {
		l.failingSince = time.Time{}
	} else if l.failingSince.IsZero() {
		l.failingSince = now
	}
	shown := f.health
	if f.nodeState.Answered && now.Sub(l.failingSince) < min(roleGrace, l.opts.ConfigSyncTimeout) {
		shown = HealthReport{Address: l.opts.ConfigSyncAddress}
	}
	isBehind := !l.hasFixedRole && l.versions.isTooStaleToLead() // A committed version can arrive before its change.
	l.mu.Unlock()
	l.publishHealth(shown)
	return f.health.Reason == "" && !isBehind
}

// setEpoch records the storage's epoch. l.mu is held.
func (l *Link) setEpoch(number int64) {
	if number != l.epoch {
		l.epoch, l.epochBegan, l.failingSince = number, time.Now(), time.Time{}
	}
}

func (l *Link) publishHealth(r HealthReport) {
	l.mu.Lock()
	l.health = r
	l.mu.Unlock()
	if r.Reason == "" {
		if l.failureLog.Worked() {
			l.opts.Log.Info("the config sync node does its work again", "address", r.Address)
		}
		return
	}
	var timeout time.Duration // The other reasons were delayed already, or are permanent.
	if r.Reason == ReasonDown {
		timeout = loglevel.WarnAfter
	}
	l.opts.Log.Log(context.Background(), l.failureLog.FailedWithWarnDelay(timeout, r.Reason),
		"something is wrong with the config sync node", "address", r.Address, "reason", r.Reason, "remedy", r.Remedy)
}

// AwaitCoordinator returns when the config sync node has established its coordinator in an epoch of this storage, when
// it is not going to do so, or when ctx ends.
func (l *Link) AwaitCoordinator(ctx context.Context, number int64) {
	for again := l.opts.ConfigSyncAddress != ""; again; again = backoff.Sleep(ctx, probeSoon) {
		st, err := l.opts.FetchStatus(tracing.Untraced(ctx))
		probe := l.opts.interpretProbe(StorageRole{WritableEpoch: number}, l.opts.TopicTable.State(), st, err).nodeState
		if !probe.CanLead || probe.ServesConsumers && !st.GetCoordinatorStarting() {
			return
		}
	}
}

// QueueForDueMessage returns the queue for a delayed or transactional message that was sent to queueID. Early in an
// epoch it waits for the topic table. Without the table it returns 0, which every topic has. It fails when ctx ends.
func (l *Link) QueueForDueMessage(ctx context.Context, topic string, queueID int32) (int32, error) {
	for queueID > 0 {
		current, waited := l.topicTableIsCurrent()
		switch {
		case current:
			return l.opts.TopicTable.ReadableQueue(topic, queueID), nil
		case waited:
			return 0, nil
		case !backoff.Sleep(ctx, probeSoon):
			return 0, context.Cause(ctx)
		}
	}
	return 0, nil
}

// topicTableIsCurrent reports whether the view has all changes of earlier epochs, and whether the wait for that is
// over. Later changes are made by this node's config sync, so the view stays right while that is away.
func (l *Link) topicTableIsCurrent() (current, waited bool) {
	if l.opts.ConfigSyncAddress == "" {
		return true, false
	}
	role, table := l.opts.StorageRole(), l.opts.TopicTable.State()
	l.mu.Lock()
	defer l.mu.Unlock()
	if role.WritableEpoch > 0 { // else puts are held back or refused, and so is the message
		l.setEpoch(role.WritableEpoch)
	}
	current = table.HasTable && (l.hasFixedRole || role.WritableEpoch > 0 && table.Version.Epoch >= role.WritableEpoch)
	return current, time.Since(l.epochBegan) >= roleGrace
}
