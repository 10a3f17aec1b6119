package coordinator

import (
	"context"
	"strings"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/groupmeta"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/position"
)

// maxStartWait bounds the wait of a commit for a coordinator that is starting.
const maxStartWait = 2 * time.Second

// groupQueue names a group's place in a queue of a stored topic.
type groupQueue struct {
	group, topic string
	id           int32
}

func (q groupQueue) metaKey() groupmeta.Queue {
	return groupmeta.Queue{Group: q.group, Topic: q.topic, ID: q.id}
}

// resetEpochOf returns the reset epoch of a group's offset in a queue.
func (s *session) resetEpochOf(q groupmeta.Queue) uint32 {
	at, _ := s.groupOffset(groupQueue{q.Group, q.Topic, q.ID})
	return at.ResetEpoch
}

// recordFirstRead records where a push consumer begins in a queue in which its group has no offset. If that consumer is
// lost before its first commit, nothing else shows which of the removed messages the group was meant to get.
func (s *session) recordFirstRead(ctx context.Context, q groupQueue, at entry.QueueOffset, report position.Report) {
	if at.Offset != entry.NoOffset || report.Kind != position.Push || report.BroadcasterID != "" ||
		!s.owner.countsRetentionLosses() ||
		s.groupMeta.Losses.KnowsStartOffset(q.metaKey(), at.Offset != entry.NoOffset) {
		return
	}
	firsts, err := s.startOffsets(ctx, q.topic, q.id, earliest)
	if err != nil { // The consumer reads all the same, and its first commit shows where it began.
		return
	}
	if s.groupMeta.Losses.StartCounting(q.metaKey(), at.ResetEpoch, max(report.FirstUnfinished, firsts[q.id])) {
		s.saver.markDirty()
	}
}

// clearRetentionLosses drops the counts of a group in the queues that a reset has moved.
func (s *session) clearRetentionLosses(group string, resetEpoch uint32) {
	if s.groupMeta.Losses.ClearAfterReset(group, resetEpoch, s.resetEpochOf) {
		s.saver.sweepSoon()
	}
}

func (s *session) countRetentionLoss(
	at groupQueue, resetEpoch uint32, begin int64, unfinished func(from, to int64) int64,
) int64 {
	total, changed := s.groupMeta.Losses.AddRemoved(at.metaKey(), resetEpoch, begin, unfinished)
	if changed { // a slave should have the count before the group's next commit, which hides the loss
		s.saver.sweepSoon()
	}
	return total
}

// countRetentionLoss counts the unfinished messages that retention has removed below begin, and returns the total.
func (sub *subscription) countRetentionLoss(q *queue, begin int64) int64 {
	sub.applyTables()
	if q.committed == entry.NoOffset && (q.source != receipt.Original || sub.isLite()) && q.NextNew() == 0 &&
		!sub.group.session.countsAllRemovedAsLost(sub.group.name, sub.topic()) {
		begin = 0 // a retry topic or a lite topic from before the group's time
	}
	return sub.group.session.countRetentionLoss(groupQueue{sub.group.name, sub.topicsBySource[q.source], q.id},
		q.ResetEpoch(), begin, q.CountUnfinished)
}

// countsAllRemovedAsLost reports whether the removed messages of a lite topic were waiting for a group that subscribes
// to it by name, however late. If another group has passed them without a loss, this group may be new, so they were
// not.
func (s *session) countsAllRemovedAsLost(name, topic string) bool {
	parent, liteTopic, isLite := rocketmq.SplitLiteQueue(topic)
	config := s.opts.Tables.Snapshot(entry.Groups).Group(name)
	if !isLite || config == nil {
		return false
	}
	first := s.lite.bounds(parent, liteTopic).Min // The caller's bounds may be from before an expiry.
	if terms := rocketmq.LiteGroupOf(config.Attributes); first == 0 || terms.Parent != parent || terms.Wildcard {
		return false
	}
	for key, offsets := range s.opts.Tables.Snapshot(entry.ConsumerOffsets).
		ScanGroupOffsets(entry.OffsetKey(topic, "")) {
		_, other, _ := entry.SplitOffsetKey(key)
		at, _ := offsets.Get(0)
		if at.Offset >= first &&
			!s.groupMeta.Losses.KnowsStartOffset(groupmeta.Queue{Group: other, Topic: topic}, false) {
			return false
		}
	}
	return true
}

// LagAndLoss returns how many messages a group has left in a queue with these bounds, and how many retention has
// removed before the group finished them. It saves that count for a group that is in use. The loss of an idle group
// follows from its offset, until a commit moves that. A node that does not lead goes by the committed offset alone.
func (c *Coordinator) LagAndLoss(
	name, topic string, at entry.QueueOffset, b storageclient.Bounds,
) (lag, removed int64) {
	unfinished := func(from, to int64) int64 { return max(0, to-max(from, at.Offset)) }
	lag, begin := unfinished(b.Min, b.Max), b.Min
	if at.Offset == entry.NoOffset {
		begin = 0 // the group would have begun at the first message
	}
	s := c.session.Load()
	if s == nil || !s.owner.countsRetentionLosses() {
		return lag, unfinished(0, begin)
	}
	if s.classic.HasOnlyBroadcasters(name) { // its members keep their own offsets; this one only tells them of a reset
		return 0, 0
	}
	isShared := false
	s.withGroup(name, func(g *group) {
		if sub, q := g.findQueue(topic, at.Queue); q != nil {
			isShared, removed = true, sub.countRetentionLoss(q, b.Min)
			lag = q.CountUnfinished(max(b.Min, at.Offset), b.Max)
		}
	})
	if isShared {
		return lag, removed
	}
	q := groupQueue{name, topic, at.Queue}
	isIdle := func() bool { return !s.groupMeta.Activities.Of(name).InUse }
	if at.Offset != entry.NoOffset && isIdle() {
		removed, changed := s.groupMeta.Losses.TotalOfIdle(q.metaKey(), at.Offset, b.Min, isIdle)
		if changed {
			s.saver.markDirty()
		}
		return lag, removed
	}
	if s.groupMeta.Losses.KnowsStartOffset(q.metaKey(), at.Offset != entry.NoOffset) ||
		s.countsAllRemovedAsLost(name, topic) {
		begin = b.Min
	}
	return lag, s.countRetentionLoss(q, at.ResetEpoch, begin, unfinished)
}

// CountLossBeforeCommit saves the count of the removed messages that a commit is about to pass over, as nothing shows
// them afterwards. A node takes commits a moment before its coordinator has started, so the call may wait for that.
func (c *Coordinator) CountLossBeforeCommit(
	ctx context.Context, name, topic string, at entry.QueueOffset, b storageclient.Bounds,
) {
	s := c.session.Load()
	for end := time.Now().Add(maxStartWait); s == nil && at.Offset != entry.NoOffset; s = c.session.Load() {
		if time.Now().After(end) || !backoff.Sleep(ctx, pollInterval) {
			return
		}
	}
	if s != nil {
		s.recordUse(name, false)
		c.LagAndLoss(name, topic, at, b)
	}
}

// countGapAsLoss counts as removed the offsets in a gap of the archive that a group has not committed.
func (s *session) countGapAsLoss(q groupQueue, gap *configsyncv1.PassedGap) error {
	first, begin, end := gap.GetMinQueueOffset(), gap.GetBegin(), gap.GetEnd()
	if first < 0 || begin < first || end < begin || end > groupmeta.MaxCounted {
		return errdefs.Invalid("gap", "%d to %d is no range of a queue that begins at %d", begin, end, first)
	}
	at, _ := s.groupOffset(q)
	if at.Offset == entry.NoOffset || !s.owner.countsRetentionLosses() || s.classic.HasOnlyBroadcasters(q.group) {
		return nil
	}
	// What lies before the queue's first offset is counted too, as nothing below the gap's end is looked at again.
	s.countRetentionLoss(q, at.ResetEpoch, end, func(counted, _ int64) int64 {
		from := max(counted, at.Offset)
		return max(first-from, 0) + max(end-max(from, begin), 0)
	})
	return nil
}

// findQueue returns the group's state in a queue of a stored topic, or nil.
func (g *group) findQueue(stored string, id int32) (*subscription, *queue) {
	for source := range receipt.Sources {
		topic, fits := strings.CutPrefix(stored, source.Topic(g.name, ""))
		if sub := g.subs[topic]; fits && sub != nil {
			if i, known := sub.queueIndex(source, id); known {
				return sub, sub.queues[i]
			}
		}
	}
	return nil, nil
}
