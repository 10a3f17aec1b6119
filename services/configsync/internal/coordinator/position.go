package coordinator

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/storage"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

type position = configsyncv1.QueryPositionResponse

// QueryPosition implements CoordinatorService.
func (c *Coordinator) QueryPosition(ctx context.Context, req *configsyncv1.QueryPositionRequest) (*position, error) {
	s, err := c.serving(ctx)
	if err = cmp.Or(err, entry.ValidateGroupName(req.GetGroup()), checkQueue(req.GetQueue()),
		checkPuller(req.GetClaim().GetBroadcaster(), false)); err != nil {
		return nil, err
	}
	q, claim := groupQueue{req.GetGroup(), req.GetQueue().GetTopic(), req.GetQueue().GetQueueId()}, req.GetClaim()
	if !s.standsIn() {
		if err := s.prepare(ctx, q, claim); err != nil {
			return nil, err
		}
	}
	at, started := s.offsetIn(q)
	resp := &position{ResetEpoch: at.Epoch, Serving: s.identity, History: s.history.id}
	if at.Offset != entry.NoOffset {
		resp.Offset = &at.Offset
	}
	now := situation{at: at}
	now.untouched, now.behind = s.sinceReset(ctx, q, at)
	switch {
	case claim != nil:
		err = s.survey(ctx, q, claim, &now)
		resp.Verdict, resp.RewindTo = now.judge(claim), now.truncatedAt
		if err == nil && resp.GetVerdict() == stay && claim.GetBroadcaster() != "" && now.untouched {
			s.marks.follow(q, at.Epoch, claim.GetBroadcaster(), s.now())
		}
	case resp.Offset == nil:
		err = s.findStart(ctx, q, started, resp)
	}
	return resp, err
}

// prepare makes the changes that come before a puller reads or commits in a queue.
func (s *session) prepare(ctx context.Context, q groupQueue, claim *configsyncv1.PositionClaim) error {
	if claim == nil {
		s.handToPullers(ctx, q.group, q.topic, q.id)
		return ctx.Err()
	}
	if claim.GetCopyEnd() > 0 { // its proxy may not have reached ConfirmCopy
		if _, err := s.holdUnlessConfirmed(ctx, q.group, q.topic, claim.GetCopyEnd(), 0); err != nil {
			return err
		}
	}
	if _, started := s.offsetIn(q); started || isRetry(q.topic) || claim.GetBroadcaster() != "" {
		return nil
	}
	if claim.GetStart() == nil {
		s.markHistory(ctx, q.group, q.topic)
		return nil
	}
	g, err := s.use(q.group)
	if err != nil {
		return err
	}
	g.mu.Unlock()
	from := beginning{since: claim.GetStart().Timestamp, chosen: map[int32]int64{q.id: max(claim.GetCommitted(), 0)}}
	if from.since != nil {
		from.position = latest
	}
	return g.starting.do(ctx, func() error { return g.fixStart(ctx, q.topic, from) })
}

// markHistory notes the queues that a new group would not read from their start. Its puller has chosen a place in one
// queue only, and the pullers of the others may come after its first commit. After a failure they read everything.
func (s *session) markHistory(ctx context.Context, group, topic string) {
	firsts, starts, err := s.firstsAndStarts(ctx, group, topic)
	var marks []table.Commit
	for id, start := range starts {
		if start > firsts[id] && !s.hasHistory(groupQueue{group, topic, id}, firsts[id]) {
			marks = append(marks, table.Commit{Topic: topic, Group: table.History.Of(group), Queue: id, Offset: start})
		}
	}
	if len(marks) > 0 {
		err = s.commit(ctx, marks, false) // the group's first commit is saved with them, or later
	}
	if err != nil {
		s.o.Log.Debug("the history of a new group is not marked", slog.String("group", group), slog.Any("error", err))
	}
}

// hasHistory reports whether a queue that begins at first still has messages from before the group has started.
func (s *session) hasHistory(q groupQueue, first int64) bool {
	mark, _ := s.offsetIn(groupQueue{table.History.Of(q.group), q.topic, q.id})
	return mark.Offset > first
}

// firstsAndStarts returns the first offsets of a topic's queues, and the offsets at which a new group would start.
func (s *session) firstsAndStarts(
	ctx context.Context, group, topic string,
) (firsts, starts map[int32]int64, err error) {
	if firsts, err = s.starts(ctx, topic, earliest); err != nil || isRetry(topic) { // no retry may be passed over
		return firsts, firsts, err
	}
	starts, err = s.starts(ctx, topic, s.startPosition(group, 0))
	return firsts, starts, err
}

func isRetry(topic string) bool { return strings.HasPrefix(topic, rocketmq.RetryPrefix) }

// offsetIn returns a group's offset in a queue, and whether it has one in any queue of the topic.
func (s *session) offsetIn(q groupQueue) (at entry.QueueOffset, started bool) {
	at = entry.QueueOffset{Queue: q.id, Offset: entry.NoOffset}
	for _, other := range s.o.Tables.Offsets(q.topic, q.group) {
		started = started || other.Offset != entry.NoOffset
		if other.Queue == q.id {
			at = other
		}
	}
	return at, started
}

// findStart completes the position of a group that has no offset in the queue. started: it has one in another queue.
func (s *session) findStart(ctx context.Context, q groupQueue, started bool, resp *position) error {
	firsts, starts, err := s.firstsAndStarts(ctx, q.group, q.topic)
	if err != nil && !errors.Is(err, errNoTopic) {
		return err
	}
	resp.FirstOffset = firsts[q.id]
	resp.Started = s.standsIn() || started && !s.hasHistory(q, firsts[q.id])
	resp.BeginsAtFirst = resp.GetStarted() || starts[q.id] <= firsts[q.id]
	return nil
}

// survey completes the situation of a claim. It asks the storage only where the verdict can depend on the answer.
func (s *session) survey(ctx context.Context, q groupQueue, claim *configsyncv1.PositionClaim, now *situation) error {
	now.history, now.standsIn = s.history.id, s.standsIn()
	now.followed = s.marks.hasFollowed(q, now.at.Epoch, claim.GetBroadcaster())
	now.broadcast = s.pullers.broadcast(q.group)
	if now.standsIn {
		if err := s.awaitEnds(ctx); err != nil {
			return err
		}
		s.mu.RLock()
		now.end = s.ends.Max(q.topic, q.id)
		s.mu.RUnlock()
		now.lacksRetry = claim.GetCopyEnd() > s.o.StorageRole().Readable || claim.GetBasis() == nil && s.crashed
	}
	if s.history.id == 0 || claim.GetChosen() || claim.GetBasis().GetHistory() == s.history.id {
		return nil
	}
	ends, err := s.truncatedEnds(ctx)
	now.truncatedAt = ends.Max(q.topic, q.id)
	since := time.Now().Add(-awayTime).UnixMilli()
	if err != nil || s.history.time < since {
		return err
	}
	firstRecent, err := s.o.Storage.Search(ctx, q.topic, q.id, since)
	if err != nil && !errors.Is(err, storage.ErrNoQueue) {
		return unreachable(err)
	}
	now.recent = firstRecent <= now.truncatedAt
	return nil
}

// truncatedEnds returns the queues as they were at the point of the history. Ends that are too low only repeat
// messages.
func (s *session) truncatedEnds(ctx context.Context) (storage.Ends, error) {
	if ends := s.truncated.Load(); ends != nil {
		return *ends, nil
	}
	ends, final, err := s.o.Storage.Below(ctx, s.history.at)
	if err != nil {
		return nil, unreachable(err)
	}
	if final {
		s.truncated.Store(&ends)
	}
	return ends, nil
}

// sinceReset says how far a group has got since its last reset: see situation. Where that is not known, it has not
// moved.
func (s *session) sinceReset(ctx context.Context, q groupQueue, at entry.QueueOffset) (untouched, behind bool) {
	if at.Epoch == 0 || at.Offset == entry.NoOffset {
		return false, false
	}
	find := func() (to, end entry.QueueOffset) {
		offsets := s.o.Tables.Snapshot(entry.ConsumerOffsets)
		to, _ = offsets.Offset(q.topic, table.ResetTo.Of(q.group), q.id)
		end, _ = offsets.Offset(q.topic, table.ResetEnd.Of(q.group), q.id)
		return to, end
	}
	to, end := find()
	if to.Epoch <= at.Epoch && !s.standsIn() {
		s.markResets(ctx, q.group, q.topic)
		to, end = find()
	}
	if to.Epoch <= at.Epoch {
		return true, true
	}
	return at.Offset == to.Offset, at.Offset < end.Offset
}
