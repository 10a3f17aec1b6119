package coordinator

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/snapshot"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	earliest = configsyncv1.StartPosition_START_POSITION_EARLIEST
	latest   = configsyncv1.StartPosition_START_POSITION_LATEST
	// localFirst is the first message in the storage's log. Only earliest reaches into the archive.
	localFirst = configsyncv1.StartPosition(-1)
	// recentBytes is the size of the log's tail that stands for what RocketMQ takes to be in memory.
	recentBytes = 4 << 30
	// allQueues takes the place of a queue id where all queues of a topic are meant.
	allQueues = -1
)

var errNoTopic = errdefs.New(errdefs.NotFound, "TOPIC_NOT_FOUND", "there is no such topic")

// startPositionOf combines the two fields by which a request says where a group starts.
func startPositionOf(start configsyncv1.StartPosition, local bool) configsyncv1.StartPosition {
	if local && start == earliest {
		return localFirst
	}
	return start
}

// withStartedSub calls f with a group's state in a topic, refreshed and while the group is locked. Before it adds a
// subscription, it saves where the group starts.
func (s *session) withStartedSub(
	ctx context.Context, name, topic string, start configsyncv1.StartPosition, f func(*subscription) error,
) error {
	var hasStart, found bool
	use := func(g *group) (err error) {
		sub := g.subs[topic]
		if sub == nil && hasStart {
			sub, err = g.addSubWithinQuota(snapshot.Subscription{Topic: topic})
		}
		if found = sub != nil && (hasStart || !sub.onlyRetries); !found {
			return err
		}
		if sub.onlyRetries {
			sub.addOriginalQueues()
		}
		sub.usedAt = g.usedAt
		sub.applyTables()
		return f(sub)
	}
	if err := s.withEnsuredGroup(name, use); err != nil || found {
		return err
	}
	err := s.withStartOffsetLock(ctx, name, func(g *group) error {
		return g.initOffsets(ctx, topic, groupStart{position: start})
	})
	if err != nil {
		return err
	}
	hasStart = true
	return s.withEnsuredGroup(name, use)
}

// AlignStart implements CoordinatorService.
func (c *Coordinator) AlignStart(
	ctx context.Context, req *configsyncv1.AlignStartRequest,
) (*configsyncv1.AlignStartResponse, error) {
	topic, resp := req.GetTopic(), &configsyncv1.AlignStartResponse{}
	s, err := c.servingSession(ctx)
	if err = cmp.Or(err, entry.ValidateGroupName(req.GetGroup()), entry.ValidateTopicName(topic)); err != nil {
		return nil, err
	}
	return resp, s.withStartOffsetLock(ctx, req.GetGroup(), func(g *group) (err error) {
		if req.StartTimestamp != nil {
			err = g.initOffsets(ctx, topic, groupStart{sinceTime: req.StartTimestamp, omitsBacklogQueues: req.GetStartTimestamp() == 0})
		}
		for _, q := range s.opts.Tables.Offsets(topic, g.name) {
			if q.Offset != entry.NoOffset {
				resp.StartTimestamp = new(s.groupMeta.StartTimes.Get(g.name, topic))
				break
			}
		}
		return err
	})
}

// groupStart is where a new group starts.
type groupStart struct {
	position configsyncv1.StartPosition
	// sinceTime is a time from which it gets all messages, as when it has started in another broker group; may be nil.
	sinceTime *int64
	// skipsArchive says that sinceTime is only a precaution, so it does not reach into the archive.
	skipsArchive bool
	// classicOffsets has the offsets at which a classic consumer has begun already, by queue.
	classicOffsets map[int32]int64
	// omitsBacklogQueues leaves the group new to the queues that recordSkippedBacklog has recorded, as their classic consumers
	// choose a place.
	omitsBacklogQueues bool
}

// initOffsets saves where the group begins in the queues of a topic, in one write, unless it has an offset there.
func (g *group) initOffsets(ctx context.Context, topic string, from groupStart) error {
	s, epochs := g.session, map[int32]uint32{}
	for _, q := range s.opts.Tables.Offsets(topic, g.name) {
		epochs[q.Queue] = q.ResetEpoch
		if q.Offset != entry.NoOffset {
			return s.owner.commit(ctx, nil, true) // subscriptions see only saved offsets
		}
	}
	since, start := time.Now().UnixMilli(), s.startPosition(g.name, from.position)
	awaited := slices.Contains(g.awaitedMissingTopics, topic) // the group was there before every message
	if awaited {
		start, since = earliest, 0
	}
	from, err := s.owner.adjustGroupStart(ctx, g.name, topic, from)
	if err != nil {
		return err
	}
	starts, err := s.exactStartOffsets(ctx, topic, start)
	if err == nil && from.sinceTime != nil {
		since = min(since, max(*from.sinceTime, 0))
		err = s.rewindStarts(ctx, topic, starts, since, from.skipsArchive || since == 0) // 0 stands for a time that is not known
	}
	if created := s.creationAsStart(g.name, from.position); err == nil && created > 0 {
		err = s.rewindStarts(ctx, topic, starts, created, true)
	}
	if errors.Is(err, errNoTopic) && !awaited {
		g.awaitedMissingTopics = append(
			g.awaitedMissingTopics[max(0, len(g.awaitedMissingTopics)-limits.MaxSubscriptions+1):], topic)
	}
	if err != nil {
		return err
	}
	for id, offset := range from.classicOffsets {
		starts[id] = min(starts[id], offset)
	}
	var all []table.Commit
	for id, offset := range starts {
		if !from.omitsBacklogQueues || !s.hasSkippedBacklog(groupQueue{g.name, topic, id}, offset) {
			all = append(all,
				table.Commit{Topic: topic, Group: g.name, QueueID: id, Offset: offset, RefuseIfReset: true, ResetEpoch: epochs[id]})
		}
	}
	if len(all) == 0 {
		return nil
	}
	s.groupMeta.StartTimes.Set(g.name, topic, since)
	if since == 0 {
		s.recordUntimedStart(g.name, topic)
	}
	s.saver.sweepSoon() // so that the slaves get the time
	return s.owner.saveStartOffsets(ctx, all)
}

func (s *session) startPosition(group string, asked configsyncv1.StartPosition) configsyncv1.StartPosition {
	if config := s.opts.Tables.Snapshot(entry.Groups).Group(group); config != nil && asked == 0 {
		switch config.Attributes["consume.from"] {
		case "earliest":
			return earliest
		case "latest":
			return latest
		}
	}
	return asked
}

// creationAsStart returns when an operator created a group, which then gets the local messages since that time. It
// returns 0 for any other group, and if the consumer or the group's settings choose the start.
func (s *session) creationAsStart(group string, asked configsyncv1.StartPosition) int64 {
	if s.startPosition(group, asked) != 0 {
		return 0
	}
	return s.opts.Tables.Snapshot(entry.Groups).Group(group).CreateTime()
}

// listBounds returns at least the bounds of a queue, or of allQueues. Classic consumers ask for each queue in turn, so
// their questions must not cost a list of all queues.
func (s *session) listBounds(
	ctx context.Context, topic string, queue int32, below int64,
) (storageclient.BoundsByTopic, error) {
	if queue == allQueues {
		return s.opts.Storage.ListBounds(ctx, topic, below)
	}
	return s.opts.Storage.ListQueueBounds(ctx, topic, queue, below)
}

// startOffsets returns the first offsets of a new group, by queue; queue 0 is always among them. They hold only for the
// queue that was asked for, unless that is allQueues.
func (s *session) startOffsets(
	ctx context.Context, topic string, queue int32, start configsyncv1.StartPosition,
) (map[int32]int64, error) {
	ends, err := s.listBounds(ctx, topic, queue, 0)
	if err != nil {
		return nil, storageError(err)
	}
	return s.startOffsetsIn(ctx, ends, topic, queue, start)
}

// startOffsetsIn is startOffsets for a caller that has just listed the bounds.
func (s *session) startOffsetsIn(
	ctx context.Context, ends storageclient.BoundsByTopic, topic string, queue int32, start configsyncv1.StartPosition,
) (map[int32]int64, error) {
	if len(ends[topic]) == 0 && s.opts.Tables.Snapshot(entry.Topics).Topic(topic) == nil {
		return nil, errNoTopic.With("topic", topic).WithRemedy("create it: `tandemctl topic create %s`", topic)
	}
	var old storageclient.BoundsByTopic
	dependsOnAge := start != earliest && start != latest && start != localFirst
	if recent := s.opts.StorageRole().ReadableOffset - recentBytes; dependsOnAge && len(ends[topic]) > 0 && recent > 0 {
		var err error
		if old, err = s.listBounds(ctx, topic, queue, recent); err != nil {
			return nil, storageError(err)
		}
	}
	starts := map[int32]int64{0: 0}
	for _, deleted := range s.opts.Deletions.EndsAtDeletion(topic) {
		starts[deleted.Queue] = deleted.Offset
	}
	for id, b := range ends[topic] {
		first := starts[id] // This is the first offset since the topic was last created.
		young := b.LocalMin() <= first && old.Max(topic, id) <= first
		switch {
		case start == earliest:
			starts[id] = max(first, b.Min)
		case start == localFirst, start != latest && young:
			starts[id] = max(first, b.LocalMin())
		default:
			starts[id] = max(first, b.Max)
		}
	}
	maps.DeleteFunc(starts, func(id int32, _ int64) bool { return id < 0 || id >= entry.MaxQueues })
	return starts, nil
}

// exactStartOffsets is startOffsets for offsets that will be saved. An offset that is too low would count expired
// messages as lost.
func (s *session) exactStartOffsets(
	ctx context.Context, topic string, start configsyncv1.StartPosition,
) (map[int32]int64, error) {
	ends, err := s.listBounds(ctx, topic, allQueues, 0)
	if err != nil {
		return nil, storageError(err)
	}
	starts, err := s.startOffsetsIn(ctx, ends, topic, allQueues, start)
	for id, first := range starts {
		if start == earliest && ends[topic][id].IsUnknownStart(first) {
			return nil, storageclient.ErrArchiveUnavailable.With("topic", topic)
		}
	}
	return starts, err
}

// rewindStarts lowers starts to the first messages that were stored since a time, except in a deleted topic.
func (s *session) rewindStarts(
	ctx context.Context, topic string, starts map[int32]int64, since int64, local bool,
) error {
	limit, search := earliest, s.opts.Storage.OffsetAtTime
	if local {
		limit, search = localFirst, s.opts.Storage.LocalOffsetAtTime
	}
	firsts, err := s.startOffsets(ctx, topic, allQueues, limit)
	if err != nil {
		return err
	}
	for id, start := range starts {
		if start > firsts[id] {
			found, err := search(ctx, topic, id, since)
			if err != nil {
				return storageError(err)
			}
			starts[id] = max(firsts[id], min(start, found))
		}
	}
	return nil
}
