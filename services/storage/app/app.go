package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/datapath/inprocess"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
	"github.com/tandemlog/tandem/services/internal/process/certwatch"
	"github.com/tandemlog/tandem/services/internal/shape"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/retention"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/truncation"
	"github.com/tandemlog/tandem/services/storage/internal/delivery"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
	"github.com/tandemlog/tandem/services/storage/internal/failover/statefile"
	"github.com/tandemlog/tandem/services/storage/internal/failover/witness"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/offline"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/repair"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/configlink"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
	"github.com/tandemlog/tandem/services/storage/internal/replication/slavetrace"
	"github.com/tandemlog/tandem/services/storage/internal/rpc"
	"github.com/tandemlog/tandem/services/storage/internal/store"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
	"github.com/tandemlog/tandem/services/storage/internal/tiered/archivedrange"
	"github.com/tandemlog/tandem/services/storage/internal/tiered/archiver"
	"github.com/tandemlog/tandem/services/storage/internal/tiered/catalogue"
)

// app is one storage: the parts in the order in which they are built and started.
type app struct {
	cfg *Config
	env *service.Env
	fs  vfs.FS

	slaveTracer *slavetrace.Tracer // nil: no spans are exported
	slaveLogs   slaveLogs
	stalls      stalls
	history     history

	statusWarning rate.Sometimes // The status is read many times a second.

	folder    *check.FolderWatch
	damage    *check.DamageList
	scrubs    *check.Scrubber
	inspector *check.DamageInspector
	repairer  *repair.Repairer
	log       *commitlog.Log
	recovery  *commitlog.Recovery
	queues    *queue.Set
	dispatch  *derived.Dispatcher
	master    *replication.Master
	slave     *replication.Slave
	dialer    *grpcx.Dialer
	topics    *topics.View
	peers     *rpc.Peers
	role      *mastership.Manager
	store     *store.Store
	dedup     *dedup.Filter
	delivery  *delivery.Service
	waiting   *derived.Feed
	handback  *delivery.Handback
	syncConn  *grpc.ClientConn   // to the config sync node; nil: there is none
	cleaner   *retention.Cleaner // nil: retention is off
	archiver  *archiver.Archiver // nil: there is no archive
	parents   *parents.Finder    // is nil without an archive
	rights    *authz.Guard
	certs     *certwatch.Watcher
	witness   *witness.Service
	server    *grpcx.Server
	inProcess *rpc.InProcess
	built     bool

	configLink    *configlink.Link
	archivedRange *archivedrange.Tracker
	catalogue     *catalogue.Catalogue // nil: there is no archive

	unconfirmed  unconfirmed               // belongs to retention's goroutine
	queuesBehind bool                      // the queues could not follow a truncation of the log
	stopped      atomic.Pointer[time.Time] // when the stop began
}

// build makes the service.
func build(_ context.Context, cfg *Config, env *service.Env) ([]service.Actor, error) {
	return (&app{cfg: cfg, env: env, fs: env.Machine.FS}).build()
}

// build opens the folder and the listeners and wires the parts.
func (a *app) build() ([]service.Actor, error) {
	a.statusWarning.Interval = time.Minute
	a.folder = check.NewFolderWatch(a.fs, a.cfg.StorePathRootDir)
	a.fs = a.folder
	if a.cfg.WitnessOnly() {
		return a.buildWitness()
	}
	a.prefetchNames()
	grpcLn, err := a.env.Listen("listen", a.cfg.Listen)
	if err != nil {
		return nil, err
	}
	haLn, err := a.env.Listen("haListen", a.cfg.HAListen)
	if err != nil {
		return nil, err
	}
	for _, open := range []func() error{
		a.openGuard, a.openCertificates,
		a.openArrivals, a.openLog, a.openQueues, a.openReplication, a.openDialer, a.openTopics, a.openRepeats,
		a.openConfigLink, a.openHistory, a.openRole, a.openDelivery,
		a.openArchivedRange, a.openArchive, a.openRetention, a.openWitness, a.openServer,
	} {
		if err := open(); err != nil {
			return nil, err
		}
	}
	a.env.SetReady(a.ready)
	a.built = true
	a.logIdentity()
	a.rights.WarnIfOpen(grpcLn.Addr())
	return a.actors(grpcLn, haLn), nil
}

// logIdentity logs which node this is.
func (a *app) logIdentity() {
	c := a.cfg
	a.env.Logger.Info("this node", slog.String("cluster", c.BrokerClusterName), slog.String("broker", c.BrokerName), slog.Int64("node", c.BrokerID),
		slog.String("role", a.role.State().Role.String()), slog.String("configured_role", c.BrokerRole), slog.String("folder", c.StorePathRootDir),
		slog.String("listen", c.Listen), slog.String("ha_listen", c.HAListen), slog.String("advertise", c.Advertise), slog.String("ha_advertise", c.HAAdvertise),
		slog.String("debug_listen", c.Telemetry.DebugListen), slog.Any("peers", c.HA.Peers), slog.String("master", c.Master.Address))
}

func (a *app) openLog() error {
	c := a.cfg
	err := cmp.Or(checkFolder(a.fs, "storePathRootDir", c.StorePathRootDir), a.checkParents())
	if err != nil {
		return err
	}
	found, err := inspectFolder(a.fs, c.StorePathRootDir)
	if err != nil {
		return fmt.Errorf("storePathRootDir %s: %w", c.StorePathRootDir, err)
	}
	owner := statefile.BrokerGroup{Cluster: c.BrokerClusterName, Name: c.BrokerName}
	if err := errors.Join(statefile.New(a.fs, c.StorePathRootDir).CheckOwner(owner), offline.CheckLogFileSizes(a.fs, c.StorePathRootDir)); err != nil { // before the recovery, which changes the folder
		return fmt.Errorf("storePathRootDir %s: %w", c.StorePathRootDir, err)
	}
	if err := telemetry.MeasureDisk(a.env.MeterProvider, a.fs, c.StorePathRootDir); err != nil {
		return err
	}
	if a.damage, err = check.NewDamageList(a.env.MeterProvider.Meter(scope + "damage")); err != nil {
		return err
	}
	a.log, a.recovery, err = commitlog.Open(a.fs, c.StorePathRootDir, commitlog.Options{
		FileSize: int64(c.MappedFileSizeCommitLog), SyncFlush: c.FlushDiskType == syncFlush,
		FlushInterval: c.FlushIntervalCommitLog, FlushLeastPages: int64(c.FlushCommitLogLeastPages),
		FlushThoroughInterval: c.FlushCommitLogThoroughInterval, BootID: a.bootID(), Synced: a.synced,
		MaxUnflushedTime: c.MaxUnflushedTime,
		Unreadable:       func(from, to int64) { a.damage.AddRange(check.ByDisk, from, to) },
		Log:              a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "commitlog"),
	})
	if err != nil {
		return fmt.Errorf("storePathRootDir %s: %w", c.StorePathRootDir, err)
	}
	found.Log(a.env.Logger)
	a.env.Defer("commitlog", func(cause error) error {
		// A start that fails has written nothing: a folder that was closed cleanly stays so.
		return a.log.Close(cause == nil && !a.queuesBehind || !a.built && a.recovery.Clean)
	})
	if err := a.folder.Start(); err != nil {
		return err
	}
	for _, bad := range a.recovery.Rot {
		a.damage.AddRange(check.ByRecovery, bad.Offset, bad.Next)
	}
	return a.checkLog()
}

func (a *app) bootID() string { return a.env.Machine.BootID(a.cfg.StorePathRootDir) }

// inspectFolder refuses a folder of a form that Tandem cannot keep, before anything is changed in it.
func inspectFolder(fsys vfs.FS, root string) (*shape.Folder, error) {
	found, err := shape.Store(fsys, root)
	if err != nil {
		return nil, err
	}
	return found, found.Err()
}

// checkFolder refuses a file where a folder must be.
func checkFolder(fsys vfs.FS, key, dir string) error {
	if info, err := fsys.Stat(dir); err == nil && !info.Dir {
		return errdefs.Invalid(key, "%s is a file", dir).WithRemedy("name a folder")
	}
	return nil
}

// checkLog looks for what the configuration alone cannot show.
func (a *app) checkLog() error {
	c := a.cfg
	empty := a.log.End() == a.log.FirstOffset()
	if empty && c.Master.Legacy && c.MappedFileSizeCommitLog == 0 {
		return errdefs.Invalid("mappedFileSizeCommitLog", "a RocketMQ master does not send the size of its files").
			WithRemedy("set it to the broker's mappedFileSizeCommitLog; RocketMQ's default is 1GiB")
	}
	if free, err := a.fs.FreeSpace(c.StorePathRootDir); err == nil && free < a.log.FileSize() {
		a.env.Logger.Warn("the disk has no room for another file of the log, sends will fail with DISK_FULL",
			slog.String("folder", c.StorePathRootDir), slog.Int64("free", free), slog.Int64("file_size", a.log.FileSize()))
	}
	return nil
}

// scope is the prefix of instrumentation scopes.
const scope = "github.com/tandemlog/tandem/storage/"

func (a *app) openQueues() error {
	c := a.cfg
	var err error
	a.queues, err = queue.Open(a.fs, c.StorePathRootDir, queue.Options{
		FileSize: int64(c.MappedFileSizeConsumeQueue), Clean: a.recovery.Clean,
		FromRocketMQ: a.recovery.Taken, Checkpoint: a.log.Checkpoint(),
		Light: c.EnableLmq, Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "consumequeue"),
		Deleted: a.newDeletions().deleted, MaxUnwritten: maxUnwrittenUnits,
	})
	if err != nil {
		return fmt.Errorf("storePathRootDir %s: %w", c.StorePathRootDir, err)
	}
	a.env.Defer("consumequeue", func(error) error { return a.queues.Close() })
	if err := a.openInspector(); err != nil {
		return err
	}
	a.dispatch, err = derived.New(derived.Options{
		DelayLevels: c.levels, ForeignFiles: c.Master.Legacy, Observe: a.observe,
		IndexLog: commitlog.Background{Log: a.log},
		OnDamage: a.recordSkippedDamage, OnSuspect: a.inspector.InspectLater,
		Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "dispatch"),
	}, a.log, a.queues)
	return err
}

func (a *app) openReplication() error {
	c := a.cfg
	var legacy []netip.Addr
	for _, p := range c.HA.LegacyPeers {
		addr, err := netip.ParseAddr(p)
		if err != nil {
			return err
		}
		legacy = append(legacy, addr)
	}
	accept, connect, err := c.linkTLS(a.env.Logger)
	if err != nil {
		return err
	}
	meter := a.env.MeterProvider.Meter(scope + "replication")
	a.master = replication.NewMaster(replication.MasterOptions{
		Heartbeat: c.HASendHeartbeatInterval, Housekeeping: c.HAHousekeepingInterval, BatchSize: int(c.HATransferBatchSize),
		MaxFrame: int(c.HA.FrameSize), MaxSlaves: c.HA.MaxSlaves, LegacySlaves: c.HA.LegacySlaves, LegacyPeers: legacy, LegacyOutside: len(c.HA.Peers) > 0,
		StartFromLast: c.HA.StartFrom == fromLast, FallBehindMax: int64(c.HASlaveFallbehindMax), Quota: a.quota(),
		Congestion: c.HA.CongestionControl, Log: a.env.Logger, Meter: meter, TLS: accept,
	}, commitlog.Intact{Log: a.log})
	a.slave = replication.NewSlave(replication.SlaveOptions{
		Heartbeat: c.HASendHeartbeatInterval, Housekeeping: c.HAHousekeepingInterval,
		Congestion: c.HA.CongestionControl, Log: a.env.Logger, Meter: meter, TLS: connect,
		Dial: a.env.Machine.Network.Dial,
	}, a.slaveSink())
	return nil
}

// openDialer makes what other nodes are called with.
func (a *app) openDialer() (err error) {
	c := a.cfg
	o := grpcx.ClientOptions{TLS: c.TLS.TLS(), Log: a.env.Logger, MaxMessage: c.maxReply(), Providers: a.providers()}
	o.Credentials, o.Network = a.rights.Credentials(), a.env.Machine.Network
	if t := c.HA.FailoverTimeout; c.HA.Failover { // else a link that is back would be used only seconds later
		o.MaxBackoff, o.ConnectTimeout, o.KeepaliveTimeout = min(t/8, time.Second), max(t/4, time.Second), max(t, time.Second)
	} else if len(c.HA.Standby) > 0 { // The fence must not wait for that either.
		o.MaxBackoff, o.ConnectTimeout, o.KeepaliveTimeout = time.Second, t, t
	}
	a.dialer, err = grpcx.NewDialer(o)
	return err
}

// openTopics makes the view of the topic table.
func (a *app) openTopics() (err error) {
	c, saved := a.cfg, a.savedTopics()
	if c.ConfigSync.Address == "" {
		a.topics = topics.NewStatic(c.DefaultTopicQueueNums, saved)
		return nil
	}
	a.topics, err = topics.New(topics.Options{
		Cluster: c.BrokerClusterName, BrokerName: c.BrokerName, NodeID: c.BrokerID,
		ConfigSyncAddress: c.ConfigSync.Address,
		DefaultQueues:     c.DefaultTopicQueueNums, AutoCreate: c.AutoCreateTopicEnable, FileTopics: saved,
		Dial: a.dialer.Dial, CheckWritable: func() error { return a.role.CheckWritable() },
		Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "topics"),
	})
	if err != nil {
		return err
	}
	a.env.Defer("topics", func(error) error { return a.topics.Close() })
	return nil
}

// savedTopics are those that a broker, or a config sync service, has left in the folder.
func (a *app) savedTopics() map[string]topics.FileTopic {
	all, err := shape.Topics(a.fs, a.cfg.StorePathRootDir)
	if err != nil {
		a.env.Logger.Warn("config/topics.json cannot be read: its topics have the default number of queues until a config sync service answers",
			slog.Int("queues", a.cfg.DefaultTopicQueueNums), slog.Any("error", err))
	}
	saved := make(map[string]topics.FileTopic, len(all))
	for name, t := range all {
		saved[name] = topics.FileTopic{
			ReadQueues: t.ReadQueues, WriteQueues: t.WriteQueues, Perm: t.Perm, IsBatchCQ: t.Batch,
			GraceQueues: t.GraceQueues, GraceEnd: t.GraceEnd, DedupWindow: t.DedupWindow, DedupSince: t.DedupSince,
		}
	}
	if len(saved) > 0 && a.cfg.ConfigSync.Address == "" {
		a.env.Logger.Info("topics are taken from config/topics.json; one that is not there is unknown to RocketMQ when it has the folder back, until `mqadmin updateTopic` makes it",
			slog.Int("topics", len(saved)))
	}
	return saved
}

func (a *app) openRole() error {
	c := a.cfg
	var err error
	a.peers = rpc.NewPeers(a.env.Machine.Network, a.dialer.Dial)
	a.peers.Versions = a.configLink
	a.env.Defer("peers", func(error) error { return a.peers.Close() })
	others := slices.DeleteFunc(slices.Clone(c.ownSite()), func(p string) bool { return p == c.Advertise })
	a.role, err = mastership.Open(mastership.Options{
		FS: a.fs, Root: c.StorePathRootDir, Cluster: c.BrokerClusterName, BrokerName: c.BrokerName, NodeID: c.BrokerID,
		OwnAddress: c.Advertise, HAAddress: c.HAAdvertise, ConfiguredRole: roles[c.BrokerRole], MasterRole: roles[c.HA.MasterRole], Peers: others,
		RequiredSlaves: c.HA.Required, RefuseWithoutReplicas: c.HA.RefuseWithoutReplicas, SyncFlush: c.FlushDiskType == syncFlush,
		AllowDataLoss: c.AllowDataLoss, StartPeerWait: c.HA.StartWait, MaxRollbackBytes: int64(c.HA.RollbackKeep),
		MaxFrameBytes: int32(c.HA.FrameSize), LogFileSize: int64(c.MappedFileSizeCommitLog), MasterAddress: c.Master.Address, MasterIsRocketMQ: c.Master.Legacy, RocketMQFirstOffset: c.Master.FirstOffset,
		AutoFailover: c.HA.Failover, FailoverTimeout: c.HA.FailoverTimeout, ElectionPriority: c.HA.Priority, FlushTimeout: c.SyncFlushTimeout,
		ConfigSyncState: a.configLink.StateForElection, AwaitCoordinator: a.configLink.AwaitCoordinator,
		AwaitWaitingPuts:       func(ctx context.Context) { a.store.AwaitWaitingPuts(ctx) },
		EncryptLinksIfPossible: c.HA.TLS != tlsOff, Pair: a.pair(), Sites: a.sites(), DeathDetector: a.peers,
		Recovery:   mastership.RecoveryResult{CleanStop: a.recovery.Clean, LostBytes: a.recovery.Lost, PartialRecordEnd: a.recovery.Unfinished},
		IsStopping: func() bool { return a.env.Stopping() || a.log.Err() != nil }, // a failed log ends the process
		BootID:     a.bootID(), NewEpochID: a.newEpochID,
		// Else a copy of this folder could archive other bytes in the same epoch.
		AlwaysNewEpoch: c.Archive.URL != "",
		Log:            a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "role"), Seeder: retained{a},
		Tracer: a.tracer("role"), Retention: retained{a},
		DiskNearlyFull: a.logIsNearlyFull, History: a.history.journal,
	}, roleLog{commitlog.Intact{Log: a.log}, a.dispatch, a.damage, a.dedup, a.queues},
		links{a.master, a}, a.slave, a.peers)
	if err != nil {
		return err
	}
	a.store, err = store.New(store.Options{
		StoreHost: c.storeHost(a.env.Logger, a.lookupHost, ownAddresses), SyncMaster: c.HA.MasterRole == syncMaster, SyncFlush: c.FlushDiskType == syncFlush,
		Required: c.HA.Required, MaxAcks: c.HA.MaxSlaves, SlaveTimeout: c.SlaveTimeout, FlushTimeout: c.SyncFlushTimeout,
		RefuseWithoutReplicas: c.HA.RefuseWithoutReplicas, AppendPropCRC: c.AppendPropCRC, SlaveReads: a.slaveReads(),
		Limits: record.Limits{MaxBody: int(c.MaxMessageSize)}, Confirming: a.confirming(),
		Keys: a.addKeyIndex(), LightQueues: c.EnableLmq, MaxLiteTopics: c.MaxLiteTopics, Waiting: c.waitingRules(),
		Dedup: a.dedup, Withdrawn: a.withdrawn, Inspector: a.inspector,
		Log: a.env.Logger, Meter: a.env.MeterProvider.Meter(scope + "store"), Tracer: a.tracer("store"),
		Deleted: a.deleted, SlavesAt: a.master.SlavesAt, ExpectsSlaves: a.role.ExpectsSlavesSoon,
		IgnoresCase: a.log.IgnoresCase(), NeedsWitness: c.needsWitness(),
	}, storeLog{a.log, a.queuesLackSpace}, replication.ExplicitAcks{Master: a.master}, a.queues, a.topics, a.role)
	return err
}

// roles are the names of the config.
var roles = map[string]epoch.Role{
	asyncMaster: epoch.RoleAsyncMaster, syncMaster: epoch.RoleSyncMaster, slave: epoch.RoleSlave,
}

func (a *app) providers() grpcx.Providers {
	return grpcx.Providers{TracerProvider: a.env.TracerProvider, MeterProvider: a.env.MeterProvider}
}

func (a *app) openServer() error {
	var err error
	lanes := lane.NewServer(func(conn net.Conn, why error) { a.server.RefuseOther(conn, why) })
	a.server, err = grpcx.NewServer(grpcx.ServerOptions{
		OtherProtocol: lanes.Accept, Guard: a.rights, StopTimeLeft: a.env.StopTimeLeft, Advertise: a.cfg.Advertise,
		TLS: a.cfg.TLS.TLS(), Log: a.env.Logger, MaxMessage: a.maxMessage(), Providers: a.providers(), Ready: a.ready,
		Direct: a.env.Direct(a.cfg.Advertise), Network: a.env.Machine.Network, MemoryLimit: a.env.MemoryLimit(),
		FarStreams:    true, // All sends of a distant proxy take one stream.
		PacedService:  storagev1.MessageService_ServiceDesc.ServiceName,
		LargeRequests: []string{storagev1.MessageService_Put_FullMethodName, storagev1.MessageService_PutBatch_FullMethodName},
		LargeReplies: []string{
			storagev1.MessageService_Get_FullMethodName, storagev1.MessageService_GetByOffset_FullMethodName,
			storagev1.MessageService_GetByKey_FullMethodName, storagev1.MessageService_GetMany_FullMethodName,
		},
		// The handlers bound their replies. The results of a large batch take more than any request.
		Tuning:   []grpc.ServerOption{grpc.MaxSendMsgSize(math.MaxInt32)},
		SlowCall: -1, // a put that waits for a slave is no news, one a message would flood the log
	})
	if err != nil {
		return err
	}
	a.env.Defer("local address", func(error) error { a.server.Withdraw(); return nil })
	return a.registerServices(lanes)
}

func (a *app) registerServices(lanes *lane.Server) error {
	a.rights.Register(a.server)
	messages := rpc.NewMessageServer(a.store, a.dispatch.Dispatched, a.cfg.maxReply())
	messages.Traffic, messages.FlushTimeout = a.store.Traffic(), a.store.FlushTimeout()
	messages.TopicSizes = a.store.TopicSizes
	messages.Epoch = func() int64 { return a.role.State().Lineage.Epochs.Last().Epoch }
	messages.EpochID, messages.MaxBatch = a.role.EpochID, record.MaxBatch(int(a.cfg.MaxMessageSize))
	messages.Deletions = rpc.Deletions{AwaitRemoval: a.topics.AwaitRemoval, Record: a.store.RecordDeletion}
	messages.Delivery, messages.Tracer = a.delivery, a.env.TracerProvider.Tracer(scope+"rpc")
	storagev1.RegisterMessageServiceServer(a.server, messages)
	sends := rpc.NewSends(messages, a.server, rpc.SendOptions{
		MaxRequest: a.maxMessage(), Tracer: a.env.TracerProvider, Log: a.env.Logger, AutoFailover: a.cfg.HA.Failover,
		Lanes: lanes,
	})
	storagev1.RegisterSendServiceServer(a.server, sends)
	storagev1.RegisterLaneServiceServer(a.server, rpc.NewLanes(lanes, messages, a.server))
	a.inProcess = rpc.NewInProcess(sends, a.server)
	storagev1.RegisterDeliveryServiceServer(a.server, &rpc.Delivery{Service: a.delivery})
	repairer, err := a.newRepairer()
	if err != nil {
		return err
	}
	a.repairer = repairer
	storagev1.RegisterStorageAdminServiceServer(a.server, &rpc.Admin{
		Log: commitlog.IntactBackground{Log: a.log}, Flusher: flusher{a.log, a.queues}, Repairer: repairer,
		Guard: a.rights, Operator: a.role, Sites: a.role.Sites(),
		Rollbacks: truncation.NewReader(a.fs, a.cfg.StorePathRootDir), Compose: a.status,
		Settings:     a.cfg.groupSettings(),
		Watched:      a.configLink.OnRoleWatcherChange,
		GiveUpTables: a.configLink.GiveUpMissingChanges, GiveUpArchive: a.giveUpArchive,
		NextRole: a.role.NextRoleChange,
	})
	clusterv1.RegisterDiscoveryServiceServer(a.server, discovery{a: a})
	storagev1.RegisterReplicationServiceServer(a.server,
		&rpc.Replication{
			Handler: a.role, Starts: a.queueStarts, Versions: a.configLink, Master: a.role, ArchivedRange: a.peers.ArchivedRange,
		})
	a.registerEvents()
	storagev1.RegisterWitnessServiceServer(a.server,
		&rpc.Witness{Keeper: a.witness, Certificates: a.certs.ExpiringCerts})
	return nil
}

// serve answers calls until ctx ends: over gRPC, and from the other services of this process.
func (a *app) serve(ctx context.Context, ln net.Listener) error {
	offered := rpc.NewLocalStorage(a.inProcess, &rpc.Delivery{Service: a.delivery}, a.server)
	withdraw := inprocess.RegisterStorage(a.env.Machine.Network, a.env.Direct(a.cfg.Advertise), offered)
	defer withdraw()
	defer context.AfterFunc(ctx, withdraw)()
	return a.server.Serve(ctx, ln)
}

// requestRoom is what a request has besides its bodies at most, bytes.
const requestRoom = 1 << 20

// maxMessage lets the largest put and the largest reply through.
func (a *app) maxMessage() int {
	return max(int(a.cfg.MaxMessageSize)+requestRoom, a.cfg.maxReply())
}
