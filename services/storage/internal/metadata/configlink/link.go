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

// Role is a snapshot of the storage's role in its broker group.
type Role struct {
	// Epoch is the epoch in which the storage accepts writes, or 0.
	Epoch int64
	// IsConnectedSlave says that the storage is a connected slave, in a broker group with ha.peers.
	IsConnectedSlave bool
	// LogID identifies the log. It is 0 while the log has no message.
	LogID uint64
	// Generation belongs to the highest epoch which the storage has followed or promised.
	Generation int64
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
	// Address is configsync.address. If it is empty, Run is not called.
	Address string
	// FetchStatus returns the status of the node at Address.
	FetchStatus func(context.Context) (*configsyncv1.StatusResponse, error)
	Role        func() Role
	TopicTable  TopicTable
	// FS and Root are the storage's folder, which keeps the committed versions.
	FS   vfs.FS
	Root string
	// Failover and Timeout are ha.failover and ha.configSyncTimeout.
	Failover bool
	Timeout  time.Duration
	Log      *slog.Logger
	Meter    metric.Meter
}

// Link watches one config sync node. Its methods may be called concurrently.
type Link struct {
	opts     Options
	probeNow syncx.Wakeup

	failureLog loglevel.Failure

	saveLock    syncx.Lock    // guards the next three fields
	file        *versionsFile // It is nil without an Address.
	savedAt     time.Time
	saveFailing bool

	mu           sync.Mutex // guards the following
	syncWatch    *epoch.ConfigSyncWatch
	versions     versionTracker
	report       Report
	actingMaster *configsyncv1.StandIn
	failingSince time.Time // is zero unless the probes find something wrong
	fixedRole    bool      // the node's role is configured, so its tables carry no epoch of the storage
	epoch        int64     // the storage's epoch at the last check
	epochBegan   time.Time
}

// New makes a link.
func New(o Options) (*Link, error) {
	o.Log = o.Log.With("component", "configsync")
	l := &Link{opts: o, probeNow: syncx.NewWakeup(), saveLock: syncx.NewLock(), syncWatch: epoch.NewConfigSyncWatch(o.Timeout)}
	l.report.Address = o.Address
	if o.Address == "" {
		return l, nil
	}
	l.file = openVersionsFile(o.FS, o.Root, o.Log)
	l.versions.committed, l.versions.leaderTimeout = l.file.Saved, leaderTimeoutFactor*o.Timeout
	set := instrument.New(o.Meter)
	set.Gauge("storage.configsync.up", "{node}", "1 while the config sync node beside this storage does its work.",
		func() int64 { return instrument.OneIf(l.Report().Reason == "") })
	return l, set.Err()
}

// ConfigSync returns the state of the config sync node, for elections.
func (l *Link) ConfigSync() epoch.ConfigSync {
	if l.opts.Address == "" {
		return epoch.ConfigSync{State: epoch.SyncNotConfigured}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.syncWatch.State()
	if l.fixedRole { // A node with a fixed role has no part in elections.
		s.State = epoch.SyncNotConfigured
		return s
	}
	return l.versions.addVersionsTo(s)
}

// Report returns what Status shows; the zero value where no config sync node is known.
func (l *Link) Report() Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.report
}

// ActingMaster describes the config sync node while it coordinates in place of a lost master. Otherwise it is nil.
func (l *Link) ActingMaster() *configsyncv1.StandIn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.actingMaster
}

// OnWatcherChange records that the config sync node at addr starts or stops taking its role from this storage.
func (l *Link) OnWatcherChange(addr string) {
	if l.opts.Address == "" {
		l.publishReport(tableNotUsedReport(addr))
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
		call, cancel := context.WithTimeout(ctx, min(probeTimeout, l.opts.Timeout/2))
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
	role, now := l.opts.Role(), time.Now()
	f := l.opts.interpretProbe(role, l.opts.TopicTable.State(), st, err)
	l.mu.Lock()
	l.setEpoch(role.Epoch)
	l.syncWatch.Observe(now, role.Epoch, f.probe)
	l.versions.observe(now, role, f)
	l.actingMaster = st.GetStandIn()
	if f.probe.Answers {
		l.fixedRole = f.fixedRole
	}
	if f.report.Reason == "" {
		l.failingSince = time.Time{}
	} else if l.failingSince.IsZero() {
		l.failingSince = now
	}
	shown := f.report
	if f.probe.Answers && now.Sub(l.failingSince) < min(roleGrace, l.opts.Timeout) {
		shown = Report{Address: l.opts.Address}
	}
	isBehind := !l.fixedRole && l.versions.blocksLeading() // A committed version can arrive before its change.
	l.mu.Unlock()
	l.publishReport(shown)
	return f.report.Reason == "" && !isBehind
}

// setEpoch records the storage's epoch. l.mu is held.
func (l *Link) setEpoch(number int64) {
	if number != l.epoch {
		l.epoch, l.epochBegan, l.failingSince = number, time.Now(), time.Time{}
	}
}

func (l *Link) publishReport(r Report) {
	l.mu.Lock()
	l.report = r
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
	for again := l.opts.Address != ""; again; again = backoff.Sleep(ctx, probeSoon) {
		st, err := l.opts.FetchStatus(tracing.Untraced(ctx))
		probe := l.opts.interpretProbe(Role{Epoch: number}, l.opts.TopicTable.State(), st, err).probe
		if !probe.CanLead || probe.ServesConsumers && !st.GetCoordinatorStarting() {
			return
		}
	}
}

// DeliveryQueue returns the queue for a delayed or transactional message that was sent to queueID. Early in an epoch it
// waits for the topic table. Without the table it returns 0, which every topic has. It fails when ctx ends.
func (l *Link) DeliveryQueue(ctx context.Context, topic string, queueID int32) (int32, error) {
	for queueID > 0 {
		current, waited := l.tableIsCurrent()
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

// tableIsCurrent reports whether the view has all changes of earlier epochs, and whether the wait for that is over.
// Later changes are made by this node's config sync, so the view stays right while that is away.
func (l *Link) tableIsCurrent() (current, waited bool) {
	if l.opts.Address == "" {
		return true, false
	}
	role, table := l.opts.Role(), l.opts.TopicTable.State()
	l.mu.Lock()
	defer l.mu.Unlock()
	if role.Epoch > 0 { // else puts are held back or refused, and so is the message
		l.setEpoch(role.Epoch)
	}
	current = table.HasTable && (l.fixedRole || role.Epoch > 0 && table.Version.State >= role.Epoch)
	return current, time.Since(l.epochBegan) >= roleGrace
}
