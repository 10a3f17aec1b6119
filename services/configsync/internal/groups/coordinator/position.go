package coordinator

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/classic"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/position"
)

// Package position has the rules by which a classic consumer's position is judged. This file gathers the facts for
// them, and says where a group without an offset begins.

// backlogRecordLife is how long the record of a new group's skipped backlog also counts for its further first pulls.
const backlogRecordLife = time.Second

type positionResponse = configsyncv1.QueryPositionResponse

// truncationState is what a session knows of other logs in which its classic consumers may have read.
type truncationState struct {
	// These fields do not change once the session serves.
	last                position.LastTruncation  // the last truncation
	chain               position.TruncationChain // the truncations that have led to it
	beganWithTruncation bool                     // the session has begun with a truncation

	cachedQueueEnds atomic.Pointer[storageclient.BoundsByTopic] // the queues at the last truncation; nil: not known yet

	peerReturnedAt atomic.Int64 // when the last silent peer responded, in ms since 1970; 0: none has
}

const (
	// maxFurtherClaims is the bound of QueryPositionRequest.further_claims.
	maxFurtherClaims = 63
	// furtherClaimsTime is how long a call goes on to further claims. Claims that wait for a disk or for the storage must
	// overlap, so they are left to calls of their own.
	furtherClaimsTime = 200 * time.Millisecond
)

// QueryPosition implements CoordinatorService.
func (c *Coordinator) QueryPosition(
	ctx context.Context, req *configsyncv1.QueryPositionRequest,
) (*positionResponse, error) {
	if err := limits.CheckRange("further_claims", len(req.GetFurtherClaims()), 0, maxFurtherClaims); err != nil {
		return nil, err
	}
	began := time.Now()
	resp, err := c.queryOnePosition(ctx, req)
	if err != nil {
		return resp, err
	}
	for _, further := range req.GetFurtherClaims() {
		if time.Since(began) > furtherClaimsTime {
			break
		}
		queue := &configsyncv1.TopicQueue{Topic: req.GetQueue().GetTopic(), QueueId: further.GetQueueId()}
		answer, failure := c.queryOnePosition(ctx,
			&configsyncv1.QueryPositionRequest{Group: req.GetGroup(), Queue: queue, Claim: further.GetClaim()})
		if failure != nil {
			break
		}
		resp.FurtherAnswers = append(resp.FurtherAnswers, answer)
	}
	return resp, nil //nolint:nilerr // The caller repeats a failed further claim, and then gets its error.
}

func (c *Coordinator) queryOnePosition(
	ctx context.Context, req *configsyncv1.QueryPositionRequest,
) (*positionResponse, error) {
	s, err := c.servingSession(ctx)
	if err = cmp.Or(err, entry.ValidateGroupName(req.GetGroup()), classic.CheckQueue(req.GetQueue()),
		classic.CheckClientID(req.GetClaim().GetBroadcaster(), false)); err != nil {
		return nil, err
	}
	q, report := groupQueue{req.GetGroup(), req.GetQueue().GetTopic(), req.GetQueue().GetQueueId()}, req.GetClaim()
	if gap := req.GetGap(); gap != nil {
		return &positionResponse{}, s.countGapAsLoss(q, gap)
	}
	if err := s.owner.prepareClassicRead(ctx, q, report); err != nil {
		return nil, err
	}
	if report != nil {
		if err := s.initClassicOffsets(ctx, q, report); err != nil {
			return nil, err
		}
	}
	at, started := s.groupOffset(q)
	resp := &positionResponse{ResetEpoch: at.ResetEpoch, Serving: s.identity, History: s.truncations.last.ID}
	if at.Offset != entry.NoOffset {
		resp.Offset = &at.Offset
	}
	group := s.groupPosition(ctx, q, at) // also for a query, so that a reset is recorded before a commit follows it
	switch {
	case report != nil:
		resp.FirstOffset = s.endOfHiddenMessages(q, at.Offset)
		err = s.judgePosition(ctx, q, group, position.ReportFromProto(report), resp)
		if err == nil && resp.GetVerdict() == position.Stay.Proto() {
			s.recordFirstRead(ctx, q, at, position.ReportFromProto(report))
		}
	case resp.Offset == nil:
		err = s.fillStartPosition(ctx, q, started, resp)
	}
	return resp, err
}

// initClassicOffsets fixes the start of a group that is new to a topic, as its first classic consumer has chosen it.
func (s *session) initClassicOffsets(ctx context.Context, q groupQueue, report *configsyncv1.PositionClaim) error {
	if _, started := s.groupOffset(q); started || isRetryTopic(q.topic) || report.GetBroadcaster() != "" {
		return nil
	}
	if report.GetStart() == nil {
		s.recordSkippedBacklog(ctx, q.group, q.topic)
		return nil
	}
	first := max(report.GetCommitted(), 0)
	from := groupStart{sinceTime: report.GetStart().Timestamp, classicOffsets: map[int32]int64{q.id: first}}
	if from.sinceTime != nil {
		from.position = latest
	}
	return s.withStartOffsetLock(ctx, q.group, func(g *group) error { return g.initOffsets(ctx, q.topic, from) })
}

// recordSkippedBacklog records the queues that a new group would not read from their start. Its first consumer has
// chosen an offset in one queue only, and the others may come after its first commit. If this fails, they read all.
func (s *session) recordSkippedBacklog(ctx context.Context, group, topic string) {
	err := s.backlogRecords.Do(ctx, groupQueue{group, topic, allQueues}, func() (time.Duration, error) {
		return backlogRecordLife, s.commitSkippedBacklog(ctx, group, topic)
	})
	if err != nil {
		s.opts.Log.Debug("the history of a new group is not marked",
			slog.String("group", group), slog.Any("error", err))
	}
}

func (s *session) commitSkippedBacklog(ctx context.Context, group, topic string) error {
	firsts, starts, err := s.firstAndStartOffsets(ctx, groupQueue{group, topic, allQueues})
	var commits []table.Commit
	for id, start := range starts {
		skipped := table.SkippedBacklogEndKey(topic, group).NewCommit(id, start)
		if start > firsts[id] && !s.hasSkippedBacklog(groupQueue{group, topic, id}, firsts[id]) && skipped.Validate() == nil {
			commits = append(commits, skipped)
		}
	}
	if len(commits) > 0 {
		err = s.owner.commit(ctx, commits, false) // the group's first commit is saved with them, or later
	}
	return err
}

// hasSkippedBacklog reports whether a queue that begins at first still has messages from before the group has started.
func (s *session) hasSkippedBacklog(q groupQueue, first int64) bool {
	q.topic, q.group = table.SkippedBacklogEndKey(q.topic, q.group).TopicAndGroup()
	skipped, exists := s.opts.Tables.Offset(q.topic, q.group, q.id)
	return exists && skipped.Offset > first
}

// firstAndStartOffsets returns the first offsets of a queue or of allQueues, and where a new group would start there.
func (s *session) firstAndStartOffsets(ctx context.Context, q groupQueue) (firsts, starts map[int32]int64, err error) {
	ends, err := s.listBounds(ctx, q.topic, q.id, 0)
	if err != nil {
		return nil, nil, storageError(err)
	}
	return s.firstAndStartOffsetsIn(ctx, ends, q)
}

// firstAndStartOffsetsIn is firstAndStartOffsets for a caller that has just listed the bounds.
func (s *session) firstAndStartOffsetsIn(
	ctx context.Context, ends storageclient.BoundsByTopic, q groupQueue,
) (firsts, starts map[int32]int64, err error) {
	firsts, err = s.startOffsetsIn(ctx, ends, q.topic, q.id, earliest)
	if err != nil || isRetryTopic(q.topic) { // no retry is skipped
		return firsts, firsts, err
	}
	starts, err = s.startOffsetsIn(ctx, ends, q.topic, q.id, s.startPosition(q.group, 0))
	return firsts, starts, err
}

func isRetryTopic(topic string) bool { return strings.HasPrefix(topic, rocketmq.RetryPrefix) }

// groupOffset returns a group's offset in a queue, and whether it has one in any queue of the topic.
func (s *session) groupOffset(q groupQueue) (at entry.QueueOffset, started bool) {
	if at, exists := s.opts.Tables.Offset(q.topic, q.group, q.id); exists && at.Offset != entry.NoOffset {
		return at, true
	}
	at = entry.QueueOffset{Queue: q.id, Offset: entry.NoOffset}
	for _, other := range s.opts.Tables.Offsets(q.topic, q.group) {
		started = started || other.Offset != entry.NoOffset
		if other.Queue == q.id {
			at = other
		}
	}
	return at, started
}

// fillStartPosition completes the position of a group that has no offset in the queue. With started, it has an offset
// in another queue.
func (s *session) fillStartPosition(ctx context.Context, q groupQueue, started bool, resp *positionResponse) error {
	asked := q
	if !started && !s.owner.isSoleCoordinator() { // Whether a new group needs a master depends on all queues.
		asked.id = allQueues
	}
	ends, err := s.listBounds(ctx, q.topic, asked.id, 0)
	if err != nil {
		return storageError(err)
	}
	firsts, starts, err := s.firstAndStartOffsetsIn(ctx, ends, asked)
	if err != nil && !errors.Is(err, errNoTopic) {
		return err
	}
	resp.FirstOffset = firsts[q.id]
	resp.FirstOffsetUnknown = ends[q.topic][q.id].IsUnknownStart(firsts[q.id])
	resp.Started = started && !s.hasSkippedBacklog(q, firsts[q.id])
	resp.BeginsAtFirst = resp.GetStarted() || starts[q.id] <= firsts[q.id]
	resp.StartNeedsMaster = !started && !isRetryTopic(q.topic) && s.owner.newGroupNeedsMaster(q.group, firsts, starts)
	if resp.GetBeginsAtFirst() {
		return nil
	}
	safe, err := s.owner.maxSafeStartOffset(ctx, q)
	isOwed := safe < starts[q.id]
	if created := s.creationAsStart(q.group, 0); err == nil && created > 0 {
		var first int64
		first, err = s.firstOffsetSince(ctx, q, created)
		safe, isOwed = min(safe, first, starts[q.id]), true
	}
	if err == nil && isOwed {
		resp.BeginsAtFirst, resp.InsteadOfEnd = safe <= firsts[q.id], new(max(safe, firsts[q.id]))
	}
	return err
}

// newGroupStartOffset returns where a group without offset would begin in a queue; math.MaxInt64 stands for the end.
func (s *session) newGroupStartOffset(ctx context.Context, q groupQueue) (int64, error) {
	_, started := s.groupOffset(q)
	var at positionResponse
	switch err := s.fillStartPosition(ctx, q, started, &at); {
	case at.GetBeginsAtFirst():
		return at.GetFirstOffset(), err
	case at.InsteadOfEnd != nil:
		return at.GetInsteadOfEnd(), err
	default:
		return math.MaxInt64, err
	}
}

// judgePosition completes a response with the verdict on a position report.
func (s *session) judgePosition(
	ctx context.Context, q groupQueue, group position.GroupPosition, report position.Report, resp *positionResponse,
) (err error) {
	if report.Validated, err = s.validationInPresentLog(ctx, q, report); err != nil {
		return err
	}
	now := position.Situation{
		Group: group, AllBroadcast: s.classic.HasOnlyBroadcasters(q.group), OtherLog: s.otherLogSuspicion(q.group),
	}
	role := s.opts.StorageRole()
	now.AllReplicasFollow = !role.HasOfflineSlave && !role.OtherSiteOffline
	_, now.GroupStartMayBeLost = s.earliestLostStartTime(q.group, q.topic)
	if now.ActingMaster, err = s.owner.actingMasterFacts(ctx, q); err != nil {
		return err
	}
	if now.Truncation, err = s.describeTruncation(ctx, q, group, report); err != nil {
		return err
	}
	if err := s.loadConsumerState(ctx, q, report, &now); err != nil {
		return err
	}
	s.loadFollowedReset(q, report, &now)
	if now.RestartsAsNewGroup(report) {
		if now.NewGroupOffset, err = s.newGroupStartOffset(ctx, q); err != nil {
			return err
		}
	}
	if offset, needed := now.InitialGroupOffset(report); needed {
		first := table.Commit{
			Topic: q.topic, Group: q.group, QueueID: q.id, Offset: offset,
			RefuseIfReset: true, ResetEpoch: group.ResetEpoch,
		}
		if err := s.owner.commit(ctx, []table.Commit{first}, true); err != nil {
			return err
		}
		now.Group.Offset, resp.Offset = offset, &offset
	}
	verdict := now.Judge(report)
	s.updateBroadcasterState(q, now, report, verdict)
	s.recordDeliveredRange(q, now, report, verdict)
	resp.Verdict, resp.RewindTo = verdict.Proto(), now.RewindTo(report)
	return nil
}

// updateBroadcasterState records which truncations and which reset a verdict shows a classic consumer to have followed.
func (s *session) updateBroadcasterState(
	q groupQueue, now position.Situation, report position.Report, verdict position.Verdict,
) {
	broadcasters, reset := &s.groupMeta.Broadcasters, now.Group.ResetID()
	changed := broadcasters.Set(q.metaKey(), report.BroadcasterID, now.BroadcasterStateAfter(report, verdict))
	if verdict == position.Rewind && report.BroadcasterID != "" {
		changed = broadcasters.AddRewind(q.metaKey(), report.SharedStateKey(),
			report.NextOffset, now.RewindTo(report)) || changed
	}
	if now.ShowsFollowed(report, verdict) {
		changed = broadcasters.SetFollowedReset(q.metaKey(), report.BroadcasterID, reset) || changed
		if report.BroadcasterID != "" {
			changed = broadcasters.SetFollowedReset(q.metaKey(), position.AllBroadcasters, reset) || changed
			s.classic.ResetFollowers.Add(q.metaKey(), now.Group.ResetEpoch, report.BroadcasterID, s.now())
		}
	}
	if changed {
		s.saver.markDirty()
	}
}

// loadFollowedReset completes a situation with who has followed the group's last reset.
func (s *session) loadFollowedReset(q groupQueue, report position.Report, now *position.Situation) {
	if !now.Group.WasEverReset() {
		return
	}
	followed := func(client string) bool {
		return s.groupMeta.Broadcasters.HasFollowedReset(q.metaKey(), client, now.Group.ResetID())
	}
	succeeds := func(client string) bool {
		return now.MayBeSameBroadcaster(report, s.groupMeta.Delivered.Get(q.metaKey(), client))
	}
	now.HasFollowedReset = followed(report.BroadcasterID) || !report.Validated.Known &&
		s.classic.ResetFollowers.HasFollowedOrReplacesFollower(q.metaKey(), now.Group.ResetEpoch,
			report.BroadcasterID, succeeds)
	// After a restart of the servers, no heartbeat has shown yet that the group broadcasts.
	now.AllBroadcast = now.AllBroadcast || report.IsNewcomer && followed(position.AllBroadcasters)
}

// loadConsumerState completes a situation with what the session remembers of truncations and of the consumer.
func (s *session) loadConsumerState(
	ctx context.Context, q groupQueue, report position.Report, now *position.Situation,
) error {
	now.Saved = position.SavedState{
		Truncations: s.truncations.chain, QueueEndAt: map[int64]int64{},
		Broadcaster:        s.groupMeta.Broadcasters.Get(q.metaKey(), report.BroadcasterID),
		UnnamedBroadcaster: s.groupMeta.Broadcasters.Get(q.metaKey(), ""),
		Delivered:          s.groupMeta.Delivered.Get(q.metaKey(), report.BroadcasterID),
		UnnamedDelivered:   s.groupMeta.Delivered.Get(q.metaKey(), ""),
		AllMembersRewinds:  s.groupMeta.Broadcasters.Get(q.metaKey(), report.SharedStateKey()),
		SharedDelivered:    s.groupMeta.Delivered.Get(q.metaKey(), report.SharedStateKey()),
	}
	for _, logOffset := range now.LogEndsOfLostRanges(report) {
		end, err := s.queueEndAtLogOffset(ctx, q, logOffset, report.NextOffset)
		if err != nil {
			return storageError(err)
		}
		now.Saved.QueueEndAt[logOffset] = end
	}
	for _, logOffset := range now.NeededLogOffsets(report) {
		ends, err := s.queueEndsAtLogOffset(ctx, q, logOffset)
		if err != nil {
			return err
		}
		if now.Saved.QueueEndAt[logOffset], err = ends.KnownMax(q.topic, q.id); err != nil {
			return storageError(err)
		}
	}
	return nil
}

func (s *session) queueEndsAtLogOffset(
	ctx context.Context, q groupQueue, logOffset int64,
) (storageclient.BoundsByTopic, error) {
	switch logOffset {
	case 0: // To List, 0 means the complete log.
		return storageclient.BoundsByTopic{}, nil
	case s.truncations.last.LogOffset:
		return s.queueEndsAtTruncation(ctx)
	}
	ends, err := s.opts.Storage.ListQueueBounds(ctx, q.topic, q.id, logOffset)
	if err != nil {
		return nil, storageError(err)
	}
	return ends, nil
}

// describeTruncation says what the last truncation has done to a queue. It asks the storage only where the verdict on
// the position report can depend on the answer.
func (s *session) describeTruncation(
	ctx context.Context, q groupQueue, group position.GroupPosition, report position.Report,
) (position.QueueTruncation, error) {
	t := position.QueueTruncation{ID: s.truncations.last.ID}
	if !t.Affects(report) {
		return t, nil
	}
	ends, err := s.queueEndsAtTruncation(ctx)
	if err != nil {
		return t, err
	}
	// While the archive cannot say where the queue ended, the highest possible end only sends more classic consumers to
	// their group's offset. So only a classic consumer that may be rewound to that end waits.
	bounds := ends[q.topic][q.id]
	var unknownEnd error
	if t.QueueEnd, unknownEnd = ends.KnownMax(q.topic, q.id); unknownEnd != nil {
		t.QueueEnd = bounds.Max + bounds.ArchivedAfterMax
	}
	since := time.Now().Add(-position.MaxAbsence).UnixMilli()
	if s.truncations.last.Time < since {
		return t, nil
	}
	firstRecent, err := s.opts.Storage.LocalOffsetAtTime(ctx, q.topic, q.id, since)
	if err != nil && !errors.Is(err, storageclient.ErrNoQueue) {
		return t, storageError(err)
	}
	// Archived messages count as recent if all local ones are.
	t.Recent = firstRecent <= bounds.Max+bounds.ArchivedAfterMax
	if unknownEnd != nil && t.Recent && (group.Offset == position.NoOffset || report.BroadcasterID != "") {
		return t, storageError(unknownEnd)
	}
	return t, nil
}

// truncationAtTakeover returns the last truncation with which the session starts from a snapshot. To the classic
// consumers of the other site, a lifted fence is a truncation even if this log has lost nothing.
func (s *session) truncationAtTakeover(
	from *snapshot.Snapshot, role storageclient.Role, hasOffsets bool,
) position.LastTruncation {
	last := s.epochHistory.Last()
	t := position.Takeover{
		EpochID: last.ID, EpochStart: last.Start,
		LogIsComplete: role.HowEpochBegan.GetComplete(), EpochPredatesProcess: role.HowEpochBegan == nil,
		HasGroupOffsets: hasOffsets,
	}
	if from.Data != nil {
		t.SavedTruncation = &from.LastTruncation
		t.LogCoversSnapshot = from.Epochs.Last() == last ||
			role.HasAllOfEpoch(from.Epoch()) && from.IsOfEarlierEpochIn(s.epochHistory) && !s.hasMissedGeneration(from)
	}
	return t.LastTruncation(time.Now())
}

// queueEndsAtTruncation returns the queues as of the last truncation. Ends that are too low only repeat messages.
func (s *session) queueEndsAtTruncation(ctx context.Context) (storageclient.BoundsByTopic, error) {
	if ends := s.truncations.cachedQueueEnds.Load(); ends != nil {
		return *ends, nil
	}
	ends, final, err := s.opts.Storage.EndsAtLogOffset(ctx, s.truncations.last.LogOffset)
	if err != nil {
		return nil, storageError(err)
	}
	if final {
		ends = withoutLite(ends)
		s.truncations.cachedQueueEnds.Store(&ends)
	}
	return ends, nil
}

// groupPosition returns a group's offset in a queue with the record of its last reset.
func (s *session) groupPosition(ctx context.Context, q groupQueue, at entry.QueueOffset) position.GroupPosition {
	group := position.GroupPosition{Offset: at.Offset, ResetEpoch: at.ResetEpoch}
	if !group.WasEverReset() {
		return group
	}
	group.LastReset = s.owner.lastResetRecord(ctx, q, group.ResetEpoch)
	return group
}
