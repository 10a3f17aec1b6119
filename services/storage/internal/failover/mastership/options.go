package mastership

import (
	"cmp"
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

const (
	callTimeout      = 3 * time.Second  // bounds a call to a peer
	maxPromiseWait   = 24 * time.Second // bounds the wait of a starting or promoted master for promises
	checksumTimeout  = 30 * time.Second // bounds a RangeChecksum call
	peerPollInterval = 5 * time.Second  // the time between a writable master's polls of its peers
	catchUpWait      = 5 * time.Second  // how long a node that is to be promoted may take to get close to the master
	drainWait        = 2 * time.Second  // how long pending puts, and the promoted node's last bytes, may take
	promoteWait      = 10 * time.Second // how long a promoted node may take to accept writes
	stallAfter       = 30 * time.Second // the time without progress after which a link counts as stalled
)

// RecoveryResult is what the recovery of the log found.
type RecoveryResult struct {
	CleanStop bool  // there was no abort file
	LostBytes int64 // durable bytes that are gone
	// PartialRecordEnd bounds the end of a partial last record, which recovery has truncated.
	PartialRecordEnd int64
}

// Options configures a Manager. Zero values get the defaults that the comments name.
type Options struct {
	FS   vfs.FS
	Root string // folder of the storage

	Cluster, BrokerName string
	NodeID              int64
	OwnAddress          string // the gRPC address at which peers reach this node
	HAAddress           string // the replication address at which slaves reach this node

	// ConfiguredRole is the configured role. The saved lineage decides whether the node is a slave or a master now.
	ConfiguredRole epoch.Role
	// MasterRole is the kind of master that the group has. It is ConfiguredRole where that is a master's role; else it
	// is a sync master, or an async master where there are no Peers.
	MasterRole epoch.Role
	// Peers are the gRPC addresses of the other nodes of the set.
	Peers []string
	// RequiredSlaves confirm a put on a sync master. RefuseWithoutReplicas stops puts and Readable with fewer.
	RequiredSlaves         int
	RefuseWithoutReplicas  bool
	SyncFlush              bool
	EncryptLinksIfPossible bool // raw links are encrypted where the other end can do that too
	AllowDataLoss          bool
	AlwaysNewEpoch         bool          // a master begins a new epoch also after a clean stop
	StartPeerWait          time.Duration // how long a starting async master waits for its peers (3 s)
	MaxRollbackBytes       int64         // how many truncated bytes rollback/ may hold
	MaxFrameBytes          int32         // largest frame granted and taken, bytes
	LogFileSize            int64         // the size of the log's files; with 0, an empty log takes its upstream's size

	// MasterAddress is followed first; without it, the node looks for the master among its peers. MasterIsRocketMQ says that it is
	// the raw address of a RocketMQ broker, whose log begins at RocketMQFirstOffset where that is known.
	MasterAddress       string
	MasterIsRocketMQ    bool
	RocketMQFirstOffset int64

	// AutoFailover says that the nodes elect a master after FailoverTimeout (3 s) without one. It implies
	// RefuseWithoutReplicas. ElectionPriority 0 is never elected. A disk that ends no write for FlushTimeout (5 s)
	// counts as stalled.
	AutoFailover                  bool
	ElectionPriority              int
	FailoverTimeout, FlushTimeout time.Duration
	// DeathDetector shows the death of a peer. If it is nil, only silence does.
	DeathDetector DeathDetector
	// Sites is zero unless the group knows its standby.
	Sites SiteOptions
	// Pair is nil unless the group is a pair with a witness. It needs AutoFailover.
	Pair *PairOptions
	// ConfigSyncState returns the state of the config sync node beside this one, without waiting. It may be nil.
	ConfigSyncState func() epoch.ConfigSyncStatus
	// AwaitCoordinator waits until that node coordinates consumers in an epoch, or until ctx ends. It may be nil.
	AwaitCoordinator func(ctx context.Context, epoch int64)
	// AwaitWaitingPuts waits until no put waits for room in the log, or until ctx ends. It may be nil.
	AwaitWaitingPuts func(ctx context.Context)
	// IsStopping reports, without waiting, whether the process is about to end. It may be nil.
	IsStopping func() bool
	// DiskNearlyFull reports whether the log is about to need a file for which there is no space. It may be nil.
	DiskNearlyFull func() bool

	Recovery  RecoveryResult
	BootID    string
	Seeder    LogStartSeeder // may be nil
	Retention Retention      // may be nil
	History   History        // may be nil

	MaxPutHoldTime time.Duration // how long a master holds puts back for a handover (30 s)

	NewEpochID func() uint64
	Log        *slog.Logger
	Meter      metric.Meter
	Tracer     trace.Tracer // If it is nil, no spans are made.

	configForbidsSolo bool // RefuseWithoutReplicas as it was configured
}

func (o Options) withDefaults() Options {
	o.StartPeerWait = cmp.Or(o.StartPeerWait, 3*time.Second)
	o.MaxPutHoldTime = cmp.Or(o.MaxPutHoldTime, 30*time.Second)
	o.MaxFrameBytes = cmp.Or(o.MaxFrameBytes, 256<<10)
	o.FailoverTimeout = cmp.Or(o.FailoverTimeout, 3*time.Second)
	o.FlushTimeout = cmp.Or(o.FlushTimeout, 5*time.Second)
	o.configForbidsSolo, o.RefuseWithoutReplicas = o.RefuseWithoutReplicas, o.RefuseWithoutReplicas || o.AutoFailover
	if o.MasterRole == epoch.RoleUnset {
		o.MasterRole = o.defaultMasterRole()
	}
	if o.ConfigSyncState == nil {
		o.ConfigSyncState = func() epoch.ConfigSyncStatus {
			return epoch.ConfigSyncStatus{State: epoch.SyncNotConfigured}
		}
	}
	if o.IsStopping == nil {
		o.IsStopping = func() bool { return false }
	}
	if o.History == nil {
		o.History = noHistory{}
	}
	if o.NewEpochID == nil {
		o.NewEpochID = randomID
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return o
}

func (o Options) defaultMasterRole() epoch.Role {
	switch {
	case o.ConfiguredRole.IsMaster():
		return o.ConfiguredRole
	case len(o.Peers) > 0:
		return epoch.RoleSyncMaster
	}
	return epoch.RoleAsyncMaster
}

func (o Options) validate() error {
	switch {
	case !o.MasterRole.IsMaster(), o.ConfiguredRole.IsMaster() && o.MasterRole != o.ConfiguredRole:
		return errdefs.Invalid("ha.masterRole", "is %s, brokerRole is %s", o.MasterRole, o.ConfiguredRole)
	case o.ConfiguredRole == epoch.RoleUnset:
		return errdefs.Invalid("brokerRole", "is not set")
	case o.ConfiguredRole == epoch.RoleSyncMaster && o.RequiredSlaves < 0, o.RequiredSlaves > 0 && len(o.Peers) > 0 && o.RequiredSlaves > len(o.Peers):
		return errdefs.Invalid("ha.required", "%d slaves are required, ha.peers has %d", o.RequiredSlaves, len(o.Peers))
	case slices.Contains(o.Peers, o.OwnAddress):
		return errdefs.Invalid("ha.peers", "%q is this node itself", o.OwnAddress)
	case o.MasterIsRocketMQ && (o.MasterAddress == "" || o.ConfiguredRole.IsMaster()):
		return errdefs.Invalid("master.legacy", "needs brokerRole SLAVE and master.address")
	}
	return nil
}

func (o Options) newPeerSet(p Peers) peerSet {
	timeout := callTimeout
	if o.AutoFailover { // a silent peer must not hold up a slave for as long as its master waits for it
		timeout = min(timeout, o.electorConfig().RoundTimeout())
	}
	return peerSet{
		Peers: p, Addresses: o.Peers, Timeout: timeout, RespondedIDs: new(sync.Map),
		BaseRequest: epoch.PromiseRequest{
			Cluster: o.Cluster, BrokerName: o.BrokerName, NodeID: o.NodeID, RequiredSlaves: o.requiredAcks(),
		},
	}
}

// requiredAcks returns how many slaves confirm a put of this node as master, which is 0 for an async master.
func (o Options) requiredAcks() int {
	if o.MasterRole == epoch.RoleSyncMaster {
		return o.RequiredSlaves
	}
	return 0
}

func (o Options) newBackoff() backoff.Backoff {
	b := backoff.Backoff{Min: 200 * time.Millisecond, Max: 5 * time.Second}
	if o.AutoFailover { // a master waits for its slaves for FailoverTimeout only
		b.Max = min(b.Max, 2*o.electorConfig().HeartbeatInterval())
	}
	return b
}

func (o Options) electorConfig() epoch.ElectorConfig {
	f := epoch.ElectorConfig{
		NodeID: o.NodeID, Peers: o.Peers, RequiredSlaves: o.RequiredSlaves, Priority: o.ElectionPriority,
		Timeout: o.FailoverTimeout, StallTimeout: o.FlushTimeout, Jitter: rand.N[time.Duration],
	}
	if o.Pair != nil {
		f.WitnessAddress, f.NeverConfirmAlone = o.Pair.WitnessAddress, o.configForbidsSolo
	}
	return f
}

// randomID returns a random id, never 0.
func randomID() uint64 { return max(1, rand.Uint64()) }
