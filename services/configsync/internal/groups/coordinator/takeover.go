package coordinator

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/lite"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/position"
)

// pollInterval is the pause between two questions whether a storage or a peer has caught up.
const pollInterval = 10 * time.Millisecond

// foundSnapshots holds the snapshots that a session starts from.
type foundSnapshots struct {
	newest        *snapshot.Snapshot   // the snapshot that knows most of what leaders have done
	othersOfEpoch []*snapshot.Snapshot // its epoch's other snapshots, which may come from acting masters
	all           []*snapshot.Snapshot // the snapshots of all epochs
	silentPeers   []string             // the peers that can hide a newer snapshot, or a divergent master's
	// mayBeOutdated says that a master may have served consumers after the newest snapshot.
	mayBeOutdated bool
}

// takeoverState says how a session has begun.
type takeoverState struct {
	inheritedStamp    int64    // the stamp of the snapshot that the session began with
	replayFromVersion int64    // the version from which on that snapshot may lack settlements
	afterCrash        bool     // that snapshot was not the last state of its coordinator
	leaderOverlapMs   int64    // milliseconds by which the waits after a crash begin later; see oldLeaderOverlap
	standbyNeverLed   bool     // the other site has had a generation since, and has given it back unused
	replayedCallers   sync.Map // the callers that have repeated their settlements since then
}

// setStampsFrom records the snapshot of a session. If the last master may have gone on without this node, an acting
// master's snapshot lacks the settlements that this master has applied meanwhile, however new its stamp is.
func (t *takeoverState) setStampsFrom(from *snapshot.Snapshot, role storageclient.Role) {
	t.inheritedStamp, t.replayFromVersion = from.SettledUpToStamp(), from.SettledUpToStamp()
	if !role.HasAllOfEpoch(from.Epoch()) {
		t.replayFromVersion = from.Version
	}
}

// startFromSnapshots applies snapshots as far as they count in the present log. s.epochHistory must be set.
func (s *session) startFromSnapshots(ctx context.Context, role storageclient.Role, found foundSnapshots) error {
	from := found.newest
	hasOffsets := s.opts.Tables.Snapshot(entry.ConsumerOffsets).Len() > 0
	s.identity.EpochId = s.epochHistory.Last().ID
	s.truncations.last = s.truncationAtTakeover(from, role, hasOffsets)
	s.saver.markDirty()
	shared := s.sharedLogEnd(from)
	for _, e := range s.epochHistory {
		s.receipts.issuers[e.Epoch] = snapshot.ReceiptIssuer{
			SigningKey:   s.receiptSigningKey(e),
			SharedLogEnd: min(s.epochHistory.SharedPrefixEnd(e.Epoch, nil), role.TrustedLogEnd(e.Epoch)),
		}
	}
	if from.Data == nil {
		s.startWithoutSnapshot(hasOffsets)
		return nil
	}
	s.inheritReceiptIssuers(from, shared)
	s.inheritTruncations(from, shared)
	s.recordDivergences(found.all)
	// A promotion skips an epoch. A coordinator that led in between has saved a newer snapshot before its first call, so
	// only a silent peer can hide one.
	missedGeneration := s.hasMissedGeneration(from)
	s.takeover.afterCrash = !from.IsFinal || found.mayBeOutdated || missedGeneration ||
		s.epoch > from.Epoch()+1 && len(found.silentPeers) > 0
	state := s.decodeForLocalLog(from, shared, role)
	s.groupMeta.Inherit(&state.Meta)
	s.mergeBroadcasterRewinds(found.all, from.Epochs)
	s.mergeSnapshots(state, found.othersOfEpoch, shared, role)
	s.distrustOldIdleTimes(found, missedGeneration)
	s.clock.lastReading.Store(from.TakenAt)
	if err := s.markInheritedRangesLost(ctx, from); err != nil {
		return err
	}
	if err := s.truncateQueues(ctx, state.Subscriptions, shared); err != nil {
		return err
	}
	// An acting master applies no expiry, so its snapshot knows only as much of them as the version that it began with.
	if err := s.dropExpiredLite(ctx, state, min(from.TakenAt, from.Version)); err != nil {
		return err
	}
	s.startedAt = time.Now() // the grace of restored leases counts from when acknowledgements are taken
	s.takeover.setStampsFrom(from, role)
	s.saver.latestStamp.Store(from.SettledUpToStamp())
	s.restoreLocks(from.Locks, !s.takeover.afterCrash && from.Locks != nil, time.Now().UnixMilli()-from.TakenAt)
	if s.hasMissedOtherSite(from) {
		s.classic.IgnoreRosters()
	}
	s.lite.inheritedSnapshot = s.describeInheritedSnapshot(found)
	s.resumeSubscriptions(state, missedGeneration)
	s.resumeLiteGroups(&state.Lite)
	if slices.ContainsFunc(found.othersOfEpoch, (*snapshot.Snapshot).IsFromActingMaster) {
		s.doubtLiteLeases()
	}
	if from.LastDeliveryID > 0 { // Skip the numbers that a crash has lost, or that other sessions may use.
		s.receipts.lastDeliveryID.Store(from.LastDeliveryID + 1<<32 + rand.Uint64N(1<<40))
	}
	return nil
}

func (s *session) startWithoutSnapshot(hasOffsets bool) {
	// A group's start is saved before it gets a message, so without offsets no member can hold one.
	s.takeover.afterCrash = hasOffsets
	if s.truncations.last.ID != 0 {
		s.truncations.chain = position.TruncationChain{{LogOffset: s.truncations.last.LogOffset}}
	}
	s.restoreLocks(nil, !s.takeover.afterCrash, 0)
}

func (s *session) restoreLocks(saved *snapshot.Locks, exact bool, age int64) {
	s.classic.RestoreLocks(saved, exact, age)
	if !exact {
		s.classic.ExtendUnknownLockWait(s.takeover.leaderOverlapMs)
	}
}

func (s *session) resumeSubscriptions(from *snapshot.State, missedGeneration bool) {
	for _, x := range from.Subscriptions {
		if missedGeneration { // The members of the other site may still work in ordered queues.
			x.OrderedCallerIDs = append(x.OrderedCallerIDs, otherSiteCaller)
		}
		s.resumeSubscription(x, from.Members[x.Group])
	}
}

// mergeSnapshots adds the progress in the other snapshots of an epoch to the state of its newest one.
func (s *session) mergeSnapshots(
	newest *snapshot.State, others []*snapshot.Snapshot, shared int64, role storageclient.Role,
) {
	for _, from := range others {
		other := s.decodeForLocalLog(from, shared, role)
		s.groupMeta.StartTimes.Merge(&other.Meta.StartTimes)
		if from.IsFromActingMaster() {
			s.mergeClassicState(other)
		}
		// No acting master leases lite topics, and what an older snapshot has of one may be of its earlier incarnation.
		other.Subscriptions = slices.DeleteFunc(other.Subscriptions, isOfLiteTopic)
		newest.Merge(other, s.hasOffsets)
	}
}

// mergeClassicState adds what an acting master knows of classic consumers, which would otherwise seem to come from an
// unknown log, and which groups it has served.
func (s *session) mergeClassicState(acting *snapshot.State) {
	s.groupMeta.Activities.Merge(&acting.Meta.Activities)
	s.groupMeta.Delivered.Merge(&acting.Meta.Delivered)
	s.groupMeta.Broadcasters.MergeMissing(&acting.Meta.Broadcasters)
}

// sharedLogEnd returns the offset below which the log of a snapshot is the present one.
func (s *session) sharedLogEnd(other *snapshot.Snapshot) int64 {
	shared := s.epochHistory.SharedPrefixEnd(other.Epoch(), []epochs.History{other.Epochs})
	return min(shared, s.opts.StorageRole().TrustedLogEnd(other.Epoch()))
}

// inheritTruncations takes over what a snapshot knows of truncations, and adds the one with which the session begins.
// That one may lie before the last epoch, if no snapshot has come from the epochs in between.
func (s *session) inheritTruncations(from *snapshot.Snapshot, shared int64) {
	s.truncations.chain = from.TruncationChain
	if s.truncations.beganWithTruncation = s.truncations.last != from.LastTruncation; s.truncations.beganWithTruncation {
		at := min(s.truncations.last.LogOffset, shared)
		s.truncations.chain = s.truncations.chain.Extend(position.TruncationLink{
			PreviousID: from.LastTruncation.ID, LogOffset: at,
		})
	}
}

// decodeSnapshot decodes a snapshot. One that cannot be read counts as empty.
func (s *session) decodeSnapshot(from *snapshot.Snapshot) *snapshot.State {
	st, err := from.Decode(1, time.Now().UnixMilli(), s.takeover.afterCrash)
	if err != nil {
		s.saver.file.WarnUnreadable(err)
	}
	return st
}

// decodeForLocalLog decodes a snapshot without the progress that may rely on retries which this node's log lacks.
func (s *session) decodeForLocalLog(from *snapshot.Snapshot, shared int64, role storageclient.Role) *snapshot.State {
	st := s.decodeSnapshot(from)
	if s.isOfLostSite(from, role) {
		s.rewindToSavedOffsets(st, from.TakenAt)
	}
	s.rewindForLostRetries(st, shared, role)
	return st
}

// rewindForLostRetries takes subscriptions back to their saved offsets if this node's log lacks a retry or dead letter
// that has finished one of their messages. Holds guard the offsets, but a snapshot can be newer than the table.
func (s *session) rewindForLostRetries(st *snapshot.State, shared int64, role storageclient.Role) {
	for i := range st.Subscriptions {
		x := &st.Subscriptions[i]
		// With elections a quorum has each retry, so the next master has it even if this acting master does not.
		if x.LastRetryLogEnd <= shared &&
			(role.HasFailover && !isSlaveOfOtherSite(role) || !s.owner.lacksLogUpTo(x.LastRetryLogEnd)) {
			continue
		}
		x.LastRetryLogEnd = 0
		for _, q := range x.Queues {
			q.RewindTo(s.savedOffset(*x, q))
		}
	}
}

// savedOffset returns the group's offset in a queue of a snapshot, or 0 if it has none.
func (s *session) savedOffset(x snapshot.Subscription, q snapshot.Queue) int64 {
	at, _ := s.groupOffset(groupQueue{x.Group, q.Source.Topic(x.Group, x.Topic), q.ID})
	return max(at.Offset, 0)
}

// hasOffsets reports whether a group has an offset in any queue of a topic.
func (s *session) hasOffsets(group, topic string) bool {
	return entry.NewOffsets(s.opts.Tables.Offsets(topic, group)...).HasAnyOffset()
}

// maxUnlisted bounds the epochs without a message whose receipts still count.
const maxUnlisted = 64

// inheritReceiptIssuers keeps the receipts valid whose epochs the epoch history lacks. That history drops each epoch
// without messages, and a member may hold a batch over several such epochs.
func (s *session) inheritReceiptIssuers(from *snapshot.Snapshot, shared int64) {
	s.receipts.issuersNotInHistory = map[int64]snapshot.ReceiptIssuer{}
	if _, listed := s.receipts.issuers[from.Epoch()]; !listed {
		s.receipts.issuersNotInHistory[from.Epoch()] = snapshot.ReceiptIssuer{
			SigningKey: s.receiptSigningKey(from.Epochs.Last()), SharedLogEnd: shared,
		}
	}
	for epoch, by := range from.EmptyEpochIssuers {
		if _, listed := s.receipts.issuers[epoch]; !listed {
			s.receipts.issuersNotInHistory[epoch] = snapshot.ReceiptIssuer{SigningKey: by.SigningKey, SharedLogEnd: min(by.SharedLogEnd, shared)}
		}
	}
	epochs := slices.Sorted(maps.Keys(s.receipts.issuersNotInHistory))
	for _, epoch := range epochs[:max(0, len(epochs)-maxUnlisted)] {
		delete(s.receipts.issuersNotInHistory, epoch)
	}
	maps.Copy(s.receipts.issuers, s.receipts.issuersNotInHistory)
}

// resumeSubscription goes on with a subscription of a snapshot, and with the members of its group. The limits only
// refuse new ones: the snapshots of several nodes can exceed them together.
func (s *session) resumeSubscription(x snapshot.Subscription, members map[string]*inflight.Member) {
	s.mu.Lock()
	g := s.ensureGroup(x.Group)
	s.mu.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.members == nil {
		g.members = make(map[string]*member, len(members))
		for id, m := range members {
			g.members[id] = &member{Member: m}
		}
		s.usage.members.Add(int64(len(members)))
	}
	s.quotaOf(x.Topic).Add(1)
	if parent, name, isLite := lite.SplitQueueName(x.Topic); isLite && name == "" {
		g.bindLite(parent, x.OrderedCallerIDs)
	} else {
		g.addSubscription(x)
	}
}

// receiptSigningKey derives from an epoch's random id, which later masters know and a proxy's clients do not.
func (s *session) receiptSigningKey(e epochs.Entry) uint64 {
	return xxhash.Sum64(fmt.Appendln(nil, s.opts.Cluster, s.opts.BrokerName, e.Epoch, e.ID))
}

// truncateQueues forgets the messages from an offset of the log on. It waits up to LogReadableWait for those before it
// to become readable; what it forgets needlessly is delivered again.
func (s *session) truncateQueues(ctx context.Context, all []snapshot.Subscription, offset int64) error {
	if offset == math.MaxInt64 || len(all) == 0 {
		return nil
	}
	var ends storageclient.BoundsByTopic
	end := func(x snapshot.Subscription, q snapshot.Queue) int64 {
		return ends.Max(q.Source.Topic(x.Group, x.Topic), q.ID)
	}
	exceeds := func(x snapshot.Subscription) bool {
		return slices.ContainsFunc(x.Queues, func(q snapshot.Queue) bool { return q.NextNew() > end(x, q) })
	}
	for deadline := time.Now().Add(s.opts.LogReadableWait); ; {
		below, final, err := s.opts.Storage.EndsAtLogOffset(ctx, offset)
		if err != nil {
			return err
		}
		ends = below
		if final || !slices.ContainsFunc(all, exceeds) || !time.Now().Before(deadline) {
			break
		}
		if !backoff.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	for _, x := range all {
		for _, q := range x.Queues {
			q.Truncate(end(x, q))
		}
	}
	return nil
}
