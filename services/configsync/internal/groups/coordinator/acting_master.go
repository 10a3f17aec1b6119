package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
	"github.com/tandemlog/tandem/services/internal/position"
)

const (
	// actAfter is how long a node has had no master before it acts as master; actAfterWithElections, where its group
	// elects one.
	actAfter, actAfterWithElections = 3 * time.Second, 8 * time.Second
	// unknownGroupWait is how long after its start a node that has met no master hopes for one, which may know more
	// consumer groups. After that it may well be the last node.
	unknownGroupWait = 20 * time.Second
	// offsetsWait is how long a slave whose storage follows a new master waits for the offsets of that epoch. They come
	// at once, unless the master's config sync node is down. With automatic failover, that master hands over sooner.
	offsetsWait = 15 * time.Second
	// linkWait is for how long a storage that has got a new epoch counts as following, before it reports its link.
	linkWait = time.Second
	// actingStartLimit is how long a node may take to begin acting as master before it leaves that to other nodes.
	actingStartLimit = 5 * time.Second
	// actingCheckInterval is how often an acting master checks whether a master has returned.
	actingCheckInterval = 50 * time.Millisecond
)

var errUnknownGroup = errdefs.New(errdefs.Unavailable, "GROUP_WAITS_FOR_MASTER",
	"the broker group has no master, and this slave does not know the consumer group, which may be newer than its tables").
	WithRemedy("start the master, or promote a slave")

// errNoUnsubscription is needed because a master that this slave cannot reach would go on delivering to the member.
var errNoUnsubscription = errdefs.New(errdefs.Unavailable, "GROUP_WAITS_FOR_MASTER",
	"the broker group has no master, and a slave cannot end a subscription to a lite topic").
	WithRemedy("try again when it has one")

// actingMaster serves consumers at a slave that has lost its master, from the first call of a consumer on. It may
// repeat messages and never skips one, so it needs no election. Its commits stay ahead in its own table until a master
// adopts them, and the next coordinator merges its snapshot with the master's. It gives no lock and no ordered message,
// and lets no member store a retry or a dead letter.
type actingMaster struct {
	*session
	stop func() // ends the session
	// initialExpiryCount is how many expiries both the table and the log had at the start. An offset in a lite topic
	// may be of an earlier incarnation once the table has more.
	initialExpiryCount int64
	// hasLed and slaveSince are the Coordinator's values at the start.
	hasLed     bool
	slaveSince time.Time
}

// ActingMasterStatus describes this node if it acts as master, or would at the call of a consumer. Else it returns nil.
func (c *Coordinator) ActingMasterStatus() *configsyncv1.StandIn {
	since := c.slaveSince.Load()
	if since == nil || c.opts.Storage == nil {
		return nil
	}
	role, wait := c.opts.StorageRole(), actAfter
	if role.HasFailover {
		wait = actAfterWithElections
	}
	epoch := role.LogHistory.Last().Epoch
	if role.IsWritableMaster || role.SiteStatus.GetFenced() || epoch == 0 || !c.savedOffsetsFitLog(role) ||
		min(time.Since(*since), time.Since(c.opts.MasterLastSeen())) < wait {
		return nil
	}
	if c.opts.MasterLastSeen().Before(role.OldCopySeenAt) { // The offsets are as old as the copy.
		return nil
	}
	for _, k := range [...]entry.Kind{entry.Topics, entry.Groups, entry.ConsumerOffsets} {
		if c.opts.Tables.CheckComplete(k) != nil {
			return nil
		}
	}
	status := &configsyncv1.StandIn{
		NodeId: c.opts.NodeID, Epoch: epoch, ReadableOffset: role.ReadableOffset,
		Linked:    role.UpstreamStorageAddr != "",
		CurrentAt: timestamppb.New(time.UnixMilli(c.snapshotFile.Latest().Version)),
	}
	if am, isActing := c.currentSessionOwner().(*actingMaster); isActing {
		status.Since = timestamppb.New(am.startedAt)
	}
	return status
}

// OfferAsActingMaster is ActingMasterStatus for the callers that choose among the slaves. It is nil while the node does
// not get its session started, as with a disk that hangs, so that they go to another slave.
func (c *Coordinator) OfferAsActingMaster() *configsyncv1.StandIn {
	if asked := c.askedToActAt.Load(); asked != nil && c.session.Load() == nil && time.Since(*asked) > actingStartLimit {
		return nil
	}
	return c.ActingMasterStatus()
}

// savedOffsetsFitLog reports whether an acting master can tell how far the saved offsets count in the node's log.
func (c *Coordinator) savedOffsetsFitLog(role storageclient.Role) bool {
	saved, epoch := c.opts.Tables.Snapshot(entry.ConsumerOffsets).Version().Epoch, role.LogHistory.Last().Epoch
	follows := role.UpstreamStorageAddr != "" || time.Since(role.EpochChangedAt) < linkWait
	switch {
	case saved == epoch:
		return !role.LogHistory.HasConflictingEpoch(epoch, c.opts.EpochHistories())
	case follows && c.epochMismatchAge(epoch) < offsetsWait:
		return false
	}
	return epochs.HistoryEndingWith(c.opts.EpochHistories(), saved) != nil
}

// offsetEpochMismatch says since when a slave has a log of an epoch, and offsets of another one.
type offsetEpochMismatch struct {
	epoch int64
	since time.Time
}

// epochMismatchAge returns the time since its first call for an epoch.
func (c *Coordinator) epochMismatchAge(epoch int64) time.Duration {
	if known := c.epochMismatch.Load(); known != nil && known.epoch == epoch {
		return time.Since(known.since)
	}
	c.epochMismatch.Store(&offsetEpochMismatch{epoch, time.Now()})
	return 0
}

// actAsMaster serves consumers until there is a master or ctx ends. An error is a failure of the disk.
func (c *Coordinator) actAsMaster(ctx context.Context) error {
	defer c.askedToActAt.Store(nil)
	status := c.ActingMasterStatus()
	if status == nil {
		return nil
	}
	var children sync.WaitGroup
	defer children.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	am := &actingMaster{stop: cancel, hasLed: c.hasLed.Load(), slaveSince: *c.slaveSince.Load()}
	am.session = newSession(c, am, status.GetEpoch(), ctx.Done(), ctx.Done())
	am.identity.StandIn = &c.opts.NodeID
	children.Go(func() {
		for backoff.Sleep(ctx, actingCheckInterval) && c.ActingMasterStatus().GetEpoch() == am.epoch {
		}
		cancel()
	})
	if err := am.takeOver(ctx); err != nil {
		c.opts.Log.Warn("this slave cannot serve consumers yet", slog.Any("error", err))
		return nil
	}
	c.opts.Log.Warn("serves consumers in place of a master; ordered queues, retries and delayed messages wait for one")
	defer c.opts.Log.Info("no longer serves consumers in place of a master")
	children.Go(func() { am.watchQueueBounds(ctx) })
	if err := am.sweep(ctx); err != nil {
		return err
	}
	c.session.Store(am.session)
	defer c.session.Store(nil)
	return am.run(ctx)
}

// takeOver starts from the node's own snapshot.
func (am *actingMaster) takeOver(ctx context.Context) error {
	role := am.opts.StorageRole()
	am.epochHistory = role.LogHistory
	if am.epochHistory.Last().Epoch != am.epoch {
		return errStartingOrStopping
	}
	if applied := am.appliedExpiryCount(); applied > 0 {
		records, err := am.opts.Storage.ListBounds(ctx, liteexpiry.Topic, 0)
		if err != nil {
			return err
		}
		am.initialExpiryCount = min(applied, records.Max(liteexpiry.Topic, 0))
	}
	found := foundSnapshots{newest: am.saver.file.Latest()}
	if saved := am.opts.Tables.Snapshot(entry.ConsumerOffsets); saved.Version().Epoch != am.epoch {
		found.mayBeOutdated = true
		if err := am.capOffsetsToSharedLog(ctx, saved); err != nil {
			return err
		}
	}
	return am.startFromSnapshots(ctx, role, found)
}

// capOffsetsToSharedLog makes the session use cappedOffsetTables.
// Ends that are not final are too low, which only repeats messages.
func (am *actingMaster) capOffsetsToSharedLog(ctx context.Context, saved *table.Table) error {
	shared := am.epochHistory.SharedPrefixEnd(saved.Version().Epoch, am.opts.EpochHistories())
	ends, _, err := am.opts.Storage.EndsAtLogOffset(ctx, shared)
	if err != nil {
		return err
	}
	if ends.HasUnknownMax() { // That would repeat all archived messages.
		return storageclient.ErrArchiveUnavailable
	}
	own := *am.opts
	own.Tables = newCappedTables(am.opts.Tables, saved, ends.Max)
	am.opts = &own
	return nil
}

// CommitAsActingMaster saves valid commits if this node acts as master in the session with this id.
func (c *Coordinator) CommitAsActingMaster(ctx context.Context, id uint64, cs []table.Commit) error {
	if am, isActing := c.currentSessionOwner().(*actingMaster); isActing && am.identity.GetSession() == id {
		return am.commit(ctx, cs, true)
	}
	return ErrOtherSession
}

// isSoleCoordinator is false, as the master or another acting master may be serving too.
func (*actingMaster) isSoleCoordinator() bool { return false }

// countsRetentionLosses is false, as the master may have what this slave has removed, and the other way round.
func (*actingMaster) countsRetentionLosses() bool { return false }

// hasSilentPeers is false, as an acting master polls no peer.
func (*actingMaster) hasSilentPeers() bool { return false }

func (am *actingMaster) lacksLogUpTo(end int64) bool {
	return end > am.opts.StorageRole().ReadableOffset
}

// commit always saves the offsets, and leaves the version of their table as it is.
func (am *actingMaster) commit(ctx context.Context, cs []table.Commit, _ bool) error {
	return am.opts.Tables.CommitAsActingMaster(ctx, am.epoch, am.initialExpiryCount, cs)
}

// stampSnapshot keeps the version, so that a later snapshot of the master counts for more than any of this slave.
func (am *actingMaster) stampSnapshot(next, previous *snapshot.Snapshot) {
	next.Version, next.TakenAt = previous.Version, max(previous.SettledUpToStamp()+1, time.Now().UnixMilli())
	// After a crash, the master may have answered more than this slave learns.
	next.IsFinal = am.saver.finalBegun.Load() && !am.takeover.afterCrash
}

// adjustGroupStart allows for what the slave has missed. The master may have started the group after the last snapshot
// that this slave has got, so the group gets all that was stored since then.
func (am *actingMaster) adjustGroupStart(ctx context.Context, group, topic string, from groupStart) (groupStart, error) {
	if from.position == 0 && from.classicOffsets == nil && !am.knowsGroup(group) {
		if err := am.admitUnknownGroup(ctx, group, topic); err != nil {
			return from, err
		}
	}
	return from.noLaterThan(am.earliestUnseenStartTime(group, topic)), nil
}

// earliestUnseenStartTime returns the time since which a group may have started without this node's knowledge.
func (am *actingMaster) earliestUnseenStartTime(group, topic string) int64 {
	since := am.saver.file.Latest().Version
	if lost, ok := am.earliestLostStartTime(group, topic); ok {
		return min(since, lost)
	}
	return since
}

func (am *actingMaster) knowsGroup(name string) bool {
	return am.opts.Tables.Snapshot(entry.Groups).Group(name) != nil
}

// admitUnknownGroup decides whether a group starts by the default rule, although the master may have settings for it.
func (am *actingMaster) admitUnknownGroup(ctx context.Context, group, topic string) error {
	firsts, starts, err := am.firstAndStartOffsets(ctx, groupQueue{group, topic, allQueues})
	switch {
	case err != nil && !errors.Is(err, errNoTopic):
		return err
	case am.newGroupNeedsMaster(group, firsts, starts):
		return errUnknownGroup.With("group", group)
	}
	return nil
}

// hasSeenNoMaster reports whether the node has neither led nor seen a master since its start, so its tables may be old.
func (am *actingMaster) hasSeenNoMaster() bool {
	return !am.hasLed && am.opts.MasterLastSeen().IsZero()
}

// newGroupNeedsMaster is true for an unknown group if the default rule would pass over messages, which consume.from may
// ask for. At a node that was away it is also true for a while otherwise, as the group may have had the messages.
func (am *actingMaster) newGroupNeedsMaster(group string, firsts, starts map[int32]int64) bool {
	awaitsMaster := am.hasSeenNoMaster() && time.Since(am.slaveSince) < unknownGroupWait
	return !am.knowsGroup(group) && (awaitsMaster || !maps.Equal(firsts, starts))
}

// maxSafeStartOffset returns the first local message after the last snapshot from the master. An unknown group may have
// settings and a backlog if the node was away, so it gets all local messages.
func (am *actingMaster) maxSafeStartOffset(ctx context.Context, q groupQueue) (int64, error) {
	if !am.knowsGroup(q.group) && am.hasSeenNoMaster() {
		firsts, err := am.startOffsets(ctx, q.topic, q.id, localFirst)
		return firsts[q.id], err
	}
	return am.firstOffsetSince(ctx, q, am.earliestUnseenStartTime(q.group, q.topic))
}

func (am *actingMaster) saveStartOffsets(ctx context.Context, cs []table.Commit) error {
	return am.commit(ctx, cs, true)
}

func (*actingMaster) prepareRetryOrDLQ(context.Context, string) (*configsyncv1.PrepareCopyResponse, error) {
	return nil, errNoSlaves.WithMsg("the broker group has no master to store a copy").
		WithRemedy("start the master, or promote a slave; until then failed messages stay in their queue")
}

// prepareClassicRead holds offsets for the client's last retry. If this slave lacks it, the client is moved back
// instead. Forwarded retries wait for a master.
func (am *actingMaster) prepareClassicRead(ctx context.Context, q groupQueue, c *configsyncv1.PositionClaim) error {
	if end := c.GetCopyEnd(); end > 0 && !am.lacksLogUpTo(end) {
		return am.holdOffsets(ctx, storedRetry{groupTopic{q.group, q.topic}, end})
	}
	return nil
}

func (am *actingMaster) lastResetRecord(_ context.Context, q groupQueue, resets uint32) *position.ResetRecord {
	return am.resetRecord(q, resets)
}

// actingMasterFacts says how much this slave has of a queue and of the log.
func (am *actingMaster) actingMasterFacts(ctx context.Context, q groupQueue) (*position.ActingMaster, error) {
	if err := am.awaitQueueEnds(ctx); err != nil {
		return nil, err
	}
	am.mu.RLock()
	end := am.queueBounds.Max(q.topic, q.id)
	am.mu.RUnlock()
	role := am.opts.StorageRole()
	return &position.ActingMaster{
		QueueEnd: end, ReadableLogEnd: role.ReadableOffset, AfterCrash: am.takeover.afterCrash,
		MasterWasAtOtherSite: isSlaveOfOtherSite(role),
	}, nil
}
