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
	// standInAfter is how long a node has had no master before it stands in; standInElecting, where its group elects
	// one.
	standInAfter, standInElecting = 3 * time.Second, 8 * time.Second
	// unknownGroupWait is how long after its start a node that has met no master hopes for one, which may know more
	// consumer groups. After that it may well be the last node.
	unknownGroupWait = 20 * time.Second
	// offsetsWait is how long a slave whose storage follows a new master waits for the offsets of that epoch. They come
	// at once, unless the master's config sync node is down. With automatic failover, that master hands over sooner.
	offsetsWait = 15 * time.Second
	// standInCheck is how often a stand-in looks whether it still is one.
	standInCheck = 50 * time.Millisecond
)

var errUnknownGroup = errdefs.New(errdefs.Unavailable, "GROUP_WAITS_FOR_MASTER",
	"the broker group has no master, and this slave does not know the consumer group, which may be newer than its tables").
	WithRemedy("start the master, or promote a slave")

// errNoUnsubscription is needed because a master that this slave cannot reach would go on delivering to the member.
var errNoUnsubscription = errdefs.New(errdefs.Unavailable, "GROUP_WAITS_FOR_MASTER",
	"the broker group has no master, and a slave cannot end a subscription to a lite topic").
	WithRemedy("try again when it has one")

// standIn serves consumers at a slave that has lost its master, from the first call of a consumer on. It may repeat
// messages and never skips one, so it needs no election. Its commits stay ahead in its own table until a master adopts
// them, and the next coordinator joins its snapshot with the master's. It gives no lock and no ordered message,
// and lets no member store a retry or a dead letter.
type standIn struct {
	*session
	dismiss func() // ends the session
	// expiries is how many expiries both the table and the log had at the start. An offset in a lite topic may be of an
	// earlier life once the table has more.
	expiries int64
	// hasLed and slaveSince are the Coordinator's values at the start.
	hasLed     bool
	slaveSince time.Time
}

// ActingMaster describes this node if it stands in, or would at the call of a consumer. Otherwise it returns nil.
func (c *Coordinator) StandIn() *configsyncv1.StandIn {
	since := c.slaveSince.Load()
	if since == nil || c.o.Storage == nil {
		return nil
	}
	role, wait := c.o.StorageRole(), standInAfter
	if role.Failover {
		wait = standInElecting
	}
	epoch := role.Log.Last().Epoch
	if role.Master || role.Site.GetFenced() || epoch == 0 || !c.canUseOffsets(role) ||
		min(time.Since(*since), time.Since(c.o.MasterLost())) < wait {
		return nil
	}
	for _, k := range [...]entry.Kind{entry.Topics, entry.Groups, entry.ConsumerOffsets} {
		if c.o.Tables.CheckComplete(k) != nil {
			return nil
		}
	}
	status := &configsyncv1.StandIn{
		NodeId: c.o.NodeID, Epoch: epoch, ReadableOffset: role.Readable, Linked: role.Upstream != "",
		CurrentAt: timestamppb.New(time.UnixMilli(c.file.Latest().Version)),
	}
	if st, standsIn := c.currentServer().(*standIn); standsIn {
		status.Since = timestamppb.New(st.began)
	}
	return status
}

// canUseOffsets reports whether a stand-in can tell how far the saved offsets count in the node's log.
func (c *Coordinator) canUseOffsets(role storageclient.Role) bool {
	saved, epoch := c.o.Tables.Snapshot(entry.ConsumerOffsets).Version().State, role.Log.Last().Epoch
	switch {
	case saved == epoch:
		return !role.Log.Conflicts(epoch, c.o.Lineages())
	case role.Upstream != "" && c.timeApartIn(epoch) < offsetsWait:
		return false
	}
	return epochs.Find(c.o.Lineages(), saved) != nil
}

// apart says since when a slave has a log of an epoch, and offsets of another one.
type apart struct {
	epoch int64
	since time.Time
}

// timeApartIn returns the time since its first call for an epoch.
func (c *Coordinator) timeApartIn(epoch int64) time.Duration {
	if known := c.apart.Load(); known != nil && known.epoch == epoch {
		return time.Since(known.since)
	}
	c.apart.Store(&apart{epoch, time.Now()})
	return 0
}

// standIn serves until there is a master or ctx ends. An error is a failure of the disk.
func (c *Coordinator) standIn(ctx context.Context) error {
	status := c.StandIn()
	if status == nil {
		return nil
	}
	var children sync.WaitGroup
	defer children.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	st := &standIn{dismiss: cancel, hasLed: c.hasLed.Load(), slaveSince: *c.slaveSince.Load()}
	st.session = newSession(c, st, status.GetEpoch(), ctx.Done(), ctx.Done())
	st.identity.StandIn = &c.o.NodeID
	children.Go(func() {
		for backoff.Sleep(ctx, standInCheck) && c.StandIn().GetEpoch() == st.epoch {
		}
		cancel()
	})
	if err := st.takeOver(ctx); err != nil {
		c.o.Log.Warn("this slave cannot serve consumers yet", slog.Any("error", err))
		return nil
	}
	c.o.Log.Warn("serves consumers in place of a master; ordered queues, retries and delayed messages wait for one")
	defer c.o.Log.Info("no longer serves consumers in place of a master")
	children.Go(func() { st.watch(ctx) })
	if err := st.sweep(ctx); err != nil {
		return err
	}
	c.session.Store(st.session)
	defer c.session.Store(nil)
	return st.run(ctx)
}

// takeOver starts from the node's own snapshot.
func (st *standIn) takeOver(ctx context.Context) error {
	role := st.o.StorageRole()
	st.lineage = role.Log
	if st.lineage.Last().Epoch != st.epoch {
		return errChanging
	}
	if obeyed := st.obeyedExpiries(); obeyed > 0 {
		records, err := st.o.Storage.List(ctx, liteexpiry.Topic, 0)
		if err != nil {
			return err
		}
		st.expiries = min(obeyed, records.Max(liteexpiry.Topic, 0))
	}
	found := inheritance{newest: st.saver.file.Latest()}
	if saved := st.o.Tables.Snapshot(entry.ConsumerOffsets); saved.Version().State != st.epoch {
		found.incomplete = true
		if err := st.capOffsets(ctx, saved); err != nil {
			return err
		}
	}
	return st.restore(ctx, role, found)
}

// capOffsets makes the session use cappedTables. Ends that are not final are too low, which only repeats messages.
func (st *standIn) capOffsets(ctx context.Context, saved *table.Table) error {
	ends, _, err := st.o.Storage.Below(ctx, st.lineage.Shared(saved.Version().State, st.o.Lineages()))
	if err != nil {
		return err
	}
	own := *st.o
	own.Tables = newCappedTables(st.o.Tables, saved, ends.Max)
	st.o = &own
	return nil
}

// CommitAhead saves valid commits at the stand-in with this number.
func (c *Coordinator) CommitAhead(ctx context.Context, id uint64, cs []table.Commit) error {
	if st, standsIn := c.currentServer().(*standIn); standsIn && st.identity.GetSession() == id {
		return st.commit(ctx, cs, true)
	}
	return ErrOtherSession
}

// keepsOrder is false, as the master or another stand-in may be serving too.
func (*standIn) keepsOrder() bool { return false }

// knowsRetention is false, as the master may have what this slave has removed, and the other way round.
func (*standIn) knowsRetention() bool { return false }

// hasSilentPeers is false, as a stand-in asks none. After a crash it doubts all who connect anew.
func (*standIn) hasSilentPeers() bool { return false }

func (st *standIn) lacksLog(end int64) bool { return end > st.o.StorageRole().Readable }

// commit always saves the offsets, and leaves the version of their table as it is.
func (st *standIn) commit(ctx context.Context, cs []table.Commit, _ bool) error {
	return st.o.Tables.CommitAhead(ctx, st.epoch, st.expiries, cs)
}

// beginSnapshot keeps the version, so that a later snapshot of the master counts for more than any of this slave.
func (st *standIn) beginSnapshot(next, previous *snapshot.Snapshot) {
	next.Version, next.Taken = previous.Version, max(previous.Stamp()+1, time.Now().UnixMilli())
	// After a crash, the master may have answered more than this slave learns.
	next.Last = st.saver.closed.Load() && !st.takeover.crashed
}

// adaptBeginning allows for what the slave has missed. The master may have started the group after the last snapshot
// that this slave has got, so the group gets all that was stored since then.
func (st *standIn) adaptBeginning(ctx context.Context, group, topic string, from beginning) (beginning, error) {
	if from.position == 0 && from.chosen == nil && !st.knowsGroup(group) {
		if err := st.admitUnknownGroup(ctx, group, topic); err != nil {
			return from, err
		}
	}
	return from.notAfter(st.unknownStartSince(group, topic)), nil
}

// unknownStartSince returns the time since which a group may have started without this node's knowledge.
func (st *standIn) unknownStartSince(group, topic string) int64 {
	since := st.saver.file.Latest().Version
	if lost, ok := st.lostStartSince(group, topic); ok {
		return min(since, lost)
	}
	return since
}

func (st *standIn) knowsGroup(name string) bool {
	return st.o.Tables.Snapshot(entry.Groups).Group(name) != nil
}

// admitUnknownGroup decides whether a group starts by the default rule, although the master may have settings for it.
func (st *standIn) admitUnknownGroup(ctx context.Context, group, topic string) error {
	firsts, starts, err := st.firstsAndStarts(ctx, group, topic)
	switch {
	case err != nil && !errors.Is(err, errNoTopic):
		return err
	case st.startNeedsMaster(group, firsts, starts):
		return errUnknownGroup.With("group", group)
	}
	return nil
}

// wasAway reports whether the node has neither led nor seen a master since its start, so its tables may be very old.
func (st *standIn) wasAway() bool { return !st.hasLed && st.o.MasterLost().IsZero() }

// startNeedsMaster is true for an unknown group if the default rule would pass over messages, which consume.from may
// ask for. At a node that was away it is also true for a while otherwise, as the group may have had the messages.
func (st *standIn) startNeedsMaster(group string, firsts, starts map[int32]int64) bool {
	awaitsMaster := st.wasAway() && time.Since(st.slaveSince) < unknownGroupWait
	return !st.knowsGroup(group) && (awaitsMaster || !maps.Equal(firsts, starts))
}

// latestSafeStart returns the first local message after the last snapshot from the master. An unknown group may have
// settings and a backlog if the node was away, so it gets all local messages.
func (st *standIn) latestSafeStart(ctx context.Context, q groupQueue) (int64, error) {
	if !st.knowsGroup(q.group) && st.wasAway() {
		firsts, err := st.starts(ctx, q.topic, localFirst)
		return firsts[q.id], err
	}
	return st.firstSince(ctx, q, st.unknownStartSince(q.group, q.topic))
}

func (st *standIn) saveStart(ctx context.Context, cs []table.Commit) error {
	return st.commit(ctx, cs, true)
}

func (*standIn) prepareCopy(context.Context, string, bool) (*configsyncv1.PrepareCopyResponse, error) {
	return nil, errNoSlaves.WithMsg("the broker group has no master to store a copy").
		WithRemedy("start the master, or promote a slave; until then failed messages stay in their queue")
}

// preparePuller does nothing: forwarded retries and held offsets wait for a master.
func (*standIn) preparePuller(context.Context, groupQueue, *configsyncv1.PositionClaim) error {
	return nil
}

func (st *standIn) lastReset(_ context.Context, q groupQueue, resets uint32) *position.ResetRecord {
	return st.resetMark(q, resets)
}

// describeQueue says how much this slave has of a queue and of the log.
func (st *standIn) describeQueue(ctx context.Context, q groupQueue) (*position.ActingMaster, error) {
	if err := st.awaitEnds(ctx); err != nil {
		return nil, err
	}
	st.mu.RLock()
	end := st.ends.Max(q.topic, q.id)
	st.mu.RUnlock()
	role := st.o.StorageRole()
	return &position.ActingMaster{
		End: end, Readable: role.Readable, AfterCrash: st.takeover.crashed, AtOtherSite: copiesOtherSite(role),
	}, nil
}
