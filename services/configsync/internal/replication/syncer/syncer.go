package syncer

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/epochfile"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// Tables are the local tables, which a slave updates.
type Tables interface {
	Snapshot(k entry.Kind) *table.Table
	// CheckComplete returns nil unless both copies of the table are broken.
	CheckComplete(k entry.Kind) error
	// ApplyMasterDelta merges, saves and publishes; an error of package table has changed nothing.
	ApplyMasterDelta(ctx context.Context, d *table.Delta, o table.ApplyOptions) (table.MergeReport, error)
	// Fault returns why nothing can be saved any more, or nil. Errors of calls do not say it: a peer's disk may have
	// failed.
	Fault() error
}

// Dial returns a client of the node at addr; it need not be closed.
type Dial func(addr string) (configsyncv1.ConfigSyncServiceClient, error)

// Options of a Syncer. A zero duration gets the default in parentheses.
type Options struct {
	// IsReachable reports whether there is a connection to a peer, or one comes about in a moment. It may be nil.
	IsReachable func(ctx context.Context, addr string) bool

	Cluster, BrokerName string
	NodeID              int64
	OwnAddress          string        // where peers reach this node
	Peers               []string      // the other nodes
	RoundInterval       time.Duration // the pause between two rounds (60 s)
	SilenceTimeout      time.Duration // longest silence of a node that is asked (10 s)
	LogID               *epochfile.LogID
	// UpstreamSiteNodes returns the nodes of the other site while one of them may be followed. It may be nil.
	UpstreamSiteNodes func() []string
	// StorageHasLogUpTo reports whether the storage has a master's log up to an end. It is nil without a storage.
	StorageHasLogUpTo func(ctx context.Context, master epochs.History, end int64) bool
	// MinEpochToFollow is the lowest epoch that may be followed.
	MinEpochToFollow func() int64
	// SaveHistory saves the history of a master's epoch. After epochfile.ErrConflict that master is not followed.
	SaveHistory func(epochs.History) error
	Log         *slog.Logger
	Meter       metric.Meter
	Tracer      tabletrace.Tracer
}

// Syncer keeps the tables of a slave. Follow is for one goroutine at a time; the rest may be called concurrently.
type Syncer struct {
	opts           Options
	tables         Tables
	dial           Dial
	tableStates    map[entry.Kind]*tableState
	transferTracer transferTracer

	maxFollowedEpoch atomic.Int64 // highest epoch of a master that was followed

	mu           sync.Mutex // guards the following
	masterAddr   string
	session      *session  // nil without a master
	masterLostAt time.Time // when the master of the last session was lost
	// silentSinceByPeer has, by peer, the start of the first probe since the peer's last response.
	silentSinceByPeer map[string]time.Time
}

// New makes a syncer.
func New(o Options, t Tables, dial Dial) *Syncer {
	o.RoundInterval = cmp.Or(o.RoundInterval, time.Minute)
	o.SilenceTimeout = cmp.Or(o.SilenceTimeout, 10*time.Second)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.MinEpochToFollow == nil {
		o.MinEpochToFollow = func() int64 { return 0 }
	}
	if o.UpstreamSiteNodes == nil {
		o.UpstreamSiteNodes = func() []string { return nil }
	}
	s := &Syncer{
		opts: o, tables: t, dial: dial, tableStates: map[entry.Kind]*tableState{},
		silentSinceByPeer: map[string]time.Time{}, transferTracer: transferTracer{tracer: o.Tracer},
	}
	for _, k := range entry.Kinds() {
		s.tableStates[k] = &tableState{}
	}
	s.registerMetrics(o.Meter)
	return s
}

// Errors of finding a master.
var (
	ErrNoMaster = errdefs.New(errdefs.Unavailable, "NO_MASTER", "no peer leads").
			WithRemedy("start the master and its config sync node; `tandemctl status` says which of them is missing")
	ErrStaleEpoch = errdefs.New(errdefs.FailedPrecondition, "STALE_EPOCH", "the epoch of the node that answered is over")
	errMasterGone = errdefs.New(errdefs.Aborted, "MASTER_GONE", "the master no longer leads")
)

// Follow keeps the tables as the master's are until ctx ends or the registry fails for good.
func (s *Syncer) Follow(ctx context.Context) error {
	pause := backoff.Backoff{Min: firstPause, Max: firstPause} // the pause between two sessions
	for {
		addr, a, err := s.findMaster(ctx)
		if err == nil {
			err = s.followMaster(ctx, addr, a)
		}
		if fault := s.tables.Fault(); fault != nil && ctx.Err() == nil {
			return fault
		}
		if ctx.Err() == nil && err != nil {
			for _, k := range s.tableStates {
				k.RecordFailure(err)
			}
		}
		if !pause.Wait(ctx) {
			return nil
		}
	}
}

// followMaster holds a session with one master.
func (s *Syncer) followMaster(ctx context.Context, addr string, a PeerStatus) error {
	client, err := s.dial(addr)
	if err != nil {
		return err
	}
	se := newSession(s, addr, client)
	se.epochHistory, se.isListedByMaster = epochs.HistoryEndingWith(a.Histories, a.Epoch), a.ListsUsAsPeer
	if se.isListedByMaster {
		if err := s.opts.SaveHistory(se.epochHistory); errors.Is(err, epochfile.ErrConflict) {
			return err
		} else if err != nil { // applyDelta tries again before it needs the history.
			s.opts.Log.Debug("the master's lineage is not saved yet", slog.Any("error", err))
		}
	}
	s.opts.Log.Info("follows", slog.String("master", addr), slog.Int64("epoch", a.Epoch))
	s.maxFollowedEpoch.Store(max(s.maxFollowedEpoch.Load(), a.Epoch))
	s.setSession(addr, se)
	defer s.setSession("", nil)
	err = se.run(ctx)
	s.transferTracer.endSession(ctx)
	for _, k := range s.tableStates {
		k.RecordMasterLost()
	}
	return err
}

func (s *Syncer) setSession(master string, se *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.masterLostAt = s.lastContact()
	s.masterAddr, s.session = master, se
	delete(s.silentSinceByPeer, master)
}

// LastMasterContact returns when this node last had a master: now while its master responds, the zero time if it never
// had one.
func (s *Syncer) LastMasterContact() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastContact()
}

// lastContact is LastMasterContact with s.mu held. A master that hangs closes no connection, so the session outlasts it
// by the time of the keepalive. Only the probes show its silence earlier.
func (s *Syncer) lastContact() time.Time {
	if s.session == nil {
		return s.masterLostAt
	}
	if since, silent := s.silentSinceByPeer[s.masterAddr]; silent {
		return since
	}
	return time.Now()
}

// recordProbeStart records that a probe of a peer begins.
func (s *Syncer) recordProbeStart(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, silent := s.silentSinceByPeer[addr]; !silent {
		s.silentSinceByPeer[addr] = time.Now()
	}
}

// recordProbeResponse records that a peer has responded to a probe. After a long silence of the master the tables are
// compared, as this node may have taken commits in its place.
func (s *Syncer) recordProbeResponse(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if addr == s.masterAddr && time.Since(s.lastContact()) >= longSilence {
		s.session.roundWanted.Send()
	}
	delete(s.silentSinceByPeer, addr)
}

// Master returns the address of the master that is followed, or "".
func (s *Syncer) Master() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.masterAddr
}

// MasterIfInSync is Master, but "" until this node has that master's consumer offsets. At a standby they may also be
// waiting for the log, as its coordinator allows for snapshots that are ahead of the offsets.
func (s *Syncer) MasterIfInSync() string {
	s.mu.Lock()
	awaitsLog := s.session != nil && s.session.waitsForStorage.Load()
	s.mu.Unlock()
	if !awaitsLog && !s.State(entry.ConsumerOffsets).InSync {
		return ""
	}
	return s.Master()
}

// FollowedEpoch returns the epoch of the master that is followed, or 0.
func (s *Syncer) FollowedEpoch() int64 {
	if s.Master() == "" {
		return 0
	}
	return s.maxFollowedEpoch.Load()
}

// SyncNow runs a round now and returns when it is over; ErrNoMaster without a master.
func (s *Syncer) SyncNow(ctx context.Context) error {
	s.mu.Lock()
	se := s.session
	s.mu.Unlock()
	if se == nil {
		return ErrNoMaster
	}
	return se.runRound(ctx)
}

// PeerStatus is a peer's role, and how its tables differ from the local ones.
type PeerStatus struct {
	Leading bool
	Epoch   int64
	// DifferingTables has the peer's versions of the tables that differ from the local ones. BrokenTables lists the
	// peer's broken tables.
	DifferingTables map[entry.Kind]entry.Version
	BrokenTables    []entry.Kind
	// Histories has the histories of the epochs that the peer's offsets belong to, as far as it knows them.
	Histories     []epochs.History
	ListsUsAsPeer bool // The peer has this node among its peers.
}

// AskStatus compares tables with a peer, whatever its role. takingOver says that this node is about to lead, so a peer
// in a lower epoch stops taking changes.
func (s *Syncer) AskStatus(ctx context.Context, addr string, takingOver bool) (PeerStatus, error) {
	client, err := s.dial(addr)
	if err != nil {
		return PeerStatus{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.SilenceTimeout)
	defer cancel()
	caller := s.identity(true)
	caller.Opening = takingOver
	resp, err := client.Check(ctx, &configsyncv1.CheckRequest{Caller: caller, Versions: s.localVersions(entry.Kinds())})
	if err != nil {
		return PeerStatus{}, err
	}
	a := PeerStatus{Leading: resp.GetLeading(), Epoch: resp.GetEpoch(), DifferingTables: map[entry.Kind]entry.Version{}}
	a.Histories, a.ListsUsAsPeer = historiesFromProto(resp.GetLineages()), resp.GetPollsCaller()
	for _, c := range resp.GetKinds() {
		switch k := entry.Kind(c.GetKind()); c.GetResult() {
		case configsyncv1.CheckResult_CHECK_RESULT_BROKEN:
			a.BrokenTables = append(a.BrokenTables, k)
		case configsyncv1.CheckResult_CHECK_RESULT_UNCHANGED, configsyncv1.CheckResult_CHECK_RESULT_UNSPECIFIED:
		default:
			a.DifferingTables[k] = VersionFromProto(c.GetVersion().GetDataVersion())
		}
	}
	return a, nil
}

// HighestKnownEpoch is the highest epoch that this node knows of.
func (s *Syncer) HighestKnownEpoch() int64 {
	return max(s.opts.MinEpochToFollow(), s.maxFollowedEpoch.Load())
}

// checkEpoch refuses the answers of an epoch that is over.
func (s *Syncer) checkEpoch(epoch int64) error {
	if known := s.HighestKnownEpoch(); epoch < known {
		return ErrStaleEpoch.With("epoch", epoch).With("known", known)
	}
	return nil
}

// identity returns how this node identifies itself in a request.
func (s *Syncer) identity(anyRole bool) *configsyncv1.Caller {
	return &configsyncv1.Caller{
		Cluster: s.opts.Cluster, BrokerName: s.opts.BrokerName, NodeId: s.opts.NodeID, Epoch: s.HighestKnownEpoch(),
		AnyRole: anyRole, Address: s.opts.OwnAddress, LogId: s.opts.LogID.Get(),
	}
}
