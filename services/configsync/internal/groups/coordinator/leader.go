package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// leader serves consumers while the node leads in one epoch. Only a leader writes to the log, creates topics and resets
// offsets: see forward.go, stranded_retries.go, resend.go, resets.go and holds.go.
type leader struct {
	*session
	coordinator        *Coordinator
	offsetHolds        offsetHoldState
	lastReadableOffset int64 // how far the log was readable at the last sweep

	snapshotPoll              *replica.Poll // knows which peers have not shown their snapshots yet.
	inheritedSnapshotVersions []int64       // the versions of the snapshots with which the session began

	expiryRoundLock syncx.Lock      // held while lite topics are chosen for an expiry
	liteExpiryCount *watermark.Mark // how many expiries the storage has reported
	deferredLite    deferredLiteBounds

	unread unreadMemory
}

// lead serves until ctx ends, which it does after the end of the epoch, or until it finds a divergent master: the next
// session begins a new log version then. An error is a failure of the disk.
func (c *Coordinator) lead(ctx context.Context, epoch int64, over <-chan struct{}) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	starting := c.traceStartup(ctx)
	var failure loglevel.FailureTracker
	for pause := newBackoff(); ; {
		ld := &leader{
			coordinator: c, expiryRoundLock: syncx.NewLock(), liteExpiryCount: watermark.New(0),
			offsetHolds: offsetHoldState{lock: syncx.NewLock(), awaitedLogEnds: map[groupTopic]int64{}},
			unread:      unreadMemory{lock: syncx.NewLock()},
		}
		ld.deferredLite.wakeup = syncx.NewWakeup()
		ld.session = newSession(c, ld, epoch, over, ctx.Done())
		err := ld.takeOver(ctx)
		if err == nil {
			return ld.serve(ctx, end, starting)
		}
		if !pause.Wait(ctx) {
			tracing.End(starting, err)
			return nil
		}
		c.opts.Log.Log(ctx, failure.Failed(""), "the coordinator cannot start yet", slog.Any("error", err))
	}
}

// oldLeaderOverlap returns for how much longer the last leader may serve, if it is among the silent peers. A master
// that was wrongly taken for dead notices that only after the timeout and one heartbeat.
func (ld *leader) oldLeaderOverlap(failoverTimeout time.Duration, silent []string) time.Duration {
	if len(silent) == 0 {
		return 0
	}
	return max(0, time.Until(ld.opts.MasterLastSeen().Add(failoverTimeout*9/8)))
}

// takeOver starts from the snapshots of all nodes.
func (ld *leader) takeOver(ctx context.Context) error {
	role := ld.opts.StorageRole()
	ld.epochHistory = role.HistoryIfMaster
	if ld.epochHistory.Last().Epoch != ld.epoch {
		return errStartingOrStopping
	}
	found := ld.coordinator.gatherSnapshots(ctx)
	ld.takeover.standbyNeverLed = ld.standbyNeverLed(ctx, found.newest)
	ld.takeover.leaderOverlapMs = ld.oldLeaderOverlap(role.FailoverTimeout, found.silentPeers).Milliseconds()
	ld.snapshotPoll = replica.NewPoll(found.silentPeers)
	for _, s := range found.all {
		ld.inheritedSnapshotVersions = append(ld.inheritedSnapshotVersions, s.Version)
	}
	if err := ld.startFromSnapshots(ctx, role, found); err != nil {
		return err
	}
	return ld.adoptRestore(ctx, found.newest)
}

// mergeActingSnapshots adds what slaves have done in this leader's place while it hung or was unreachable.
func (ld *leader) mergeActingSnapshots(ctx context.Context) {
	found := ld.coordinator.gatherSnapshots(ctx)
	for _, other := range append(found.othersOfEpoch, found.newest) {
		if !other.IsFromActingMaster() || other.Epochs.Last() != ld.epochHistory.Last() {
			continue
		}
		st, err := other.Decode(ld.now(), time.Now().UnixMilli(), false)
		if err != nil {
			ld.saver.file.WarnUnreadable(err)
		}
		ld.groupMeta.StartTimes.Merge(&st.Meta.StartTimes)
		ld.mergeClassicState(st)
		ld.doubtLiteLeases()
		for _, x := range slices.DeleteFunc(st.Subscriptions, isOfLiteTopic) {
			ld.mergeSubscription(x)
		}
	}
	ld.saver.sweepSoon()
}

func (ld *leader) mergeSubscription(x snapshot.Subscription) {
	ld.withSubscription(x.Group, x.Topic, ld.hasOffsets(x.Group, x.Topic), func(sub *subscription) {
		sub.lastRetryLogEnd = max(sub.lastRetryLogEnd, x.LastRetryLogEnd)
		for _, other := range x.Queues {
			sub.ensureQueue(other.Source, other.ID).Merge(ld.now(), other.Queue)
		}
		clear(sub.appliedTables[:]) // so that the queues follow the group's offsets again
		sub.serveWaiters(ld.now())
	})
}

// serve runs the session and the leader's own tasks until ctx ends, which end brings about. It ends the span
// starting when consumers can be served.
func (ld *leader) serve(ctx context.Context, end context.CancelFunc, starting trace.Span) error {
	var children sync.WaitGroup
	defer children.Wait()
	defer end()
	children.Go(func() { ld.findDivergentMaster(ctx, end) })
	children.Go(func() { ld.watchQueueBounds(ctx) })
	children.Go(func() { ld.runRetryForwarding(ctx) })
	children.Go(func() { ld.runResentIndexer(ctx) })
	children.Go(func() { ld.maintainResetsAndHolds(ctx) })
	children.Go(func() { ld.runLiteExpiry(ctx) })
	children.Go(func() { ld.runExpiryApplier(ctx) })
	err := ld.sweep(ctx)
	tracing.End(starting, err)
	if err != nil {
		return err
	}
	ld.coordinator.session.Store(ld.session)
	defer ld.coordinator.session.Store(nil)
	if err := ld.run(ctx); err != nil {
		return err
	}
	// The process may be ending. If no peer gets the last snapshot, the change of the master is like a crash.
	_ = ld.opts.Confirmer.Await(context.WithoutCancel(ctx), replica.Handover)
	return nil
}

func (*leader) isSoleCoordinator() bool     { return true }
func (*leader) countsRetentionLosses() bool { return true }
func (*leader) lacksLogUpTo(int64) bool     { return false }

// whileLeading runs f while the node leads in this epoch.
func (ld *leader) whileLeading(f func() error) error {
	if err := ld.opts.Role.BeginWrite(); err != nil {
		return err
	}
	defer ld.opts.Role.EndWrite()
	if syncx.IsClosed(ld.epochEnded) {
		return errStartingOrStopping
	}
	return f()
}

func (ld *leader) commit(ctx context.Context, cs []table.Commit, wait bool) error {
	return ld.whileLeading(func() error {
		result, err := ld.opts.Tables.CommitOffsets(ctx, cs, wait)
		if err == nil && result.OlderThanReset > 0 {
			return errStartingOrStopping.WithMsg("an offset has just been reset")
		}
		return err
	})
}

// stampSnapshot takes the time as the version, which keeps versions growing where a restart has lost the file.
func (ld *leader) stampSnapshot(next, previous *snapshot.Snapshot) {
	next.TakenAt = time.Now().UnixMilli()
	next.Version = max(previous.Version+1, ld.takeover.inheritedStamp+1, next.TakenAt)
	next.IsFinal = ld.saver.finalBegun.Load()
	// The version tells an acting master which messages are older than every group that it does not know.
	if readable := ld.opts.StorageRole().ReadableOffset; readable != ld.lastReadableOffset && len(ld.opts.Peers) > 0 {
		ld.lastReadableOffset = readable
		ld.saver.markDirty()
	}
}

// adjustGroupStart moves a new group's start back if a restore or a forced change of the site may have lost an earlier
// one.
func (ld *leader) adjustGroupStart(_ context.Context, group, topic string, asked groupStart) (groupStart, error) {
	if since, ok := ld.earliestLostStartTime(group, topic); ok {
		return asked.noLaterThan(since), nil
	}
	return asked, nil
}

func (*leader) newGroupNeedsMaster(string, map[int32]int64, map[int32]int64) bool { return false }

func (ld *leader) maxSafeStartOffset(ctx context.Context, q groupQueue) (int64, error) {
	if since, ok := ld.earliestLostStartTime(q.group, q.topic); ok {
		return ld.firstOffsetSince(ctx, q, since)
	}
	return math.MaxInt64, nil
}

// saveStartOffsets commits a group's first offsets, and waits a moment for the peers: a master without them would
// choose later ones.
func (ld *leader) saveStartOffsets(ctx context.Context, cs []table.Commit) error {
	if err := ld.commit(ctx, cs, true); err != nil {
		return err
	}
	_ = ld.opts.Confirmer.Await(ctx, replica.GroupStart) // A slow peer must not stop the group.
	return nil
}

// prepareClassicRead forwards the failed messages of sharing members, and holds offsets for the client's last retry.
func (ld *leader) prepareClassicRead(ctx context.Context, q groupQueue, report *configsyncv1.PositionClaim) error {
	if report == nil {
		ld.forwardToClassic(ctx, q.group, q.topic, q.id)
		return ctx.Err()
	}
	retry := storedRetry{groupTopic{q.group, q.topic}, report.GetCopyEnd()} // ConfirmCopy may not have arrived here.
	if retry.logEnd <= ld.opts.StorageRole().ReadableOffset {
		return ld.holdOffsets(ctx, retry)
	}
	_, err := ld.awaitSlaveAndHoldOffsets(ctx, retry, 0)
	return err
}

// lastResetRecord writes the record of the reset if it is missing.
func (ld *leader) lastResetRecord(ctx context.Context, q groupQueue, resets uint32) *position.ResetRecord {
	if record := ld.resetRecord(q, resets); record != nil {
		return record
	}
	ld.recordResets(ctx, q.group, q.topic)
	return ld.resetRecord(q, resets)
}

func (*leader) actingMasterFacts(context.Context, groupQueue) (*position.ActingMaster, error) {
	return nil, nil
}

// prepareRetryOrDLQ creates the retry or dead-letter topic. Without enough slaves, it refuses unless holds can protect
// the copy.
func (ld *leader) prepareRetryOrDLQ(ctx context.Context, topic string) (*configsyncv1.PrepareCopyResponse, error) {
	acks, err := ld.acksForRetryOrDLQ(ctx)
	confirm := errors.Is(err, errNoSlaves) && ld.mayPassUnconfirmedRetry()
	if err == nil || confirm {
		err = ld.ensureTopic(ctx, topic)
	}
	if err != nil {
		return nil, err
	}
	return &configsyncv1.PrepareCopyResponse{
		Topic: topic, Acks: acks, Epoch: ld.epoch, EpochId: ld.identity.GetEpochId(), Confirm: confirm,
	}, nil
}

// acksForRetryOrDLQ returns how many slaves must confirm a retry or dead letter. That is at least one wherever another
// node may become master: its log could lack the copy while its snapshot has the message as finished.
//
// A pair with a witness can change between one and two replicas until the put, so only its storage knows what to wait
// for. The result is then storageclient.DefaultAcks.
func (ld *leader) acksForRetryOrDLQ(ctx context.Context) (int32, error) {
	log, err := ld.opts.Storage.LogState(ctx)
	if err != nil {
		return 0, storageError(err)
	}
	if log.HasWitness && (log.ConfirmsAlone || log.InSyncSlaves > 0) {
		return storageclient.DefaultAcks, nil
	}
	acks := log.RequiredAcks
	if len(ld.opts.Peers) > 0 || log.InSyncSlaves > 0 {
		acks = max(acks, 1)
	} else if log.IsAsyncMaster { // a master by itself, which reports ha.required all the same
		acks = 0
	}
	if log.InSyncSlaves < acks {
		return 0, errNoSlaves.With("in_sync", log.InSyncSlaves).With("required", acks)
	}
	return acks, nil
}

func (ld *leader) ensureTopic(ctx context.Context, name string) error {
	if ld.opts.Tables.Snapshot(entry.Topics).Topic(name) != nil {
		return nil
	}
	t := entry.NewTopic(name)
	t.ReadQueues, t.WriteQueues = 1, 1
	return ld.whileLeading(func() error {
		_, err := ld.opts.Tables.PutTopic(ctx, t, registry.Precondition{MustNotExist: true})
		if !errors.Is(err, registry.ErrExists) {
			return err
		}
		return nil
	})
}
