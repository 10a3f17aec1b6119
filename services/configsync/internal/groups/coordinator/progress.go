package coordinator

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// This file shows operators how far groups have got. Nothing in it changes what a member gets.

// maxProgresses bounds the groups in an answer.
const maxProgresses = 4096

func (q *queue) observeStall(now int64) {
	if q.OpenCount() == 0 {
		q.stallTimer = limits.OffsetStallTimer{}
		return
	}
	q.stallTimer.Observe(q.FirstUnfinished(), now)
}

func (q *queue) progressAt(now, offset int64) *configsyncv1.MessageProgress {
	p := q.Progress(now, offset)
	return &configsyncv1.MessageProgress{
		QueueOffset: offset, State: configsyncv1.MessageState(p.State), Attempts: p.Attempts, Failures: p.Failures,
		MaxAttempts: p.MaxAttempts, Holder: p.Holder, DueIn: limits.MillisToProto(p.DueIn), Renewed: p.IsAutoRenewed,
	}
}

// fillProgress completes the description of a queue.
func (q *queue) fillProgress(now int64, d *configsyncv1.GroupQueue) *configsyncv1.GroupQueue {
	d.Ordered = q.Ordered()
	if q.OpenCount() > 0 {
		d.Oldest, d.Stalled = q.progressAt(now, q.FirstUnfinished()), q.stallTimer.Elapsed(q.FirstUnfinished(), now)
	}
	if offset, ok := q.MostFailedOffset(now); ok && offset != q.FirstUnfinished() {
		d.MostFailed = q.progressAt(now, offset)
	}
	return d
}

// GetProgress implements CoordinatorService.
func (c *Coordinator) GetProgress(
	ctx context.Context, req *configsyncv1.GetProgressRequest,
) (*configsyncv1.GetProgressResponse, error) {
	s, err := c.servingSession(ctx)
	err = cmp.Or(err, table.ValidateOffsetTopic(req.GetTopic(), req.GetGroup()),
		limits.CheckRange("queue_id", req.GetQueueId(), 0, entry.MaxQueues-1),
		limits.CheckRange("queue_offset", req.GetQueueOffset(), 0, math.MaxInt64))
	if err != nil {
		return nil, err
	}
	resp, only := &configsyncv1.GetProgressResponse{}, req.GetGroup()
	for key, offsets := range s.opts.Tables.AllOffsets(entry.OffsetKey(req.GetTopic(), only)) {
		topic, name, _ := entry.SplitOffsetKey(key)
		if topic != req.GetTopic() || only != "" && name != only {
			break
		}
		if s.opts.Deletions.IsGroupDeleted(name) || !offsets.HasAnyOffset() {
			continue
		}
		resp.More = len(resp.GetGroups()) == maxProgresses
		if resp.GetMore() {
			break
		}
		at, _ := offsets.Get(req.GetQueueId())
		resp.Groups = append(resp.Groups, s.messageProgress(name, req, at.Offset))
	}
	return resp, nil
}

func (s *session) messageProgress(
	name string, req *configsyncv1.GetProgressRequest, committed int64,
) *configsyncv1.GroupProgress {
	offset, state := req.GetQueueOffset(), inflight.Waiting
	if offset < committed {
		state = inflight.Finished
	}
	p := &configsyncv1.GroupProgress{
		Group: name, Progress: &configsyncv1.MessageProgress{QueueOffset: offset, State: configsyncv1.MessageState(state)},
		Filter: cmp.Or(s.classic.FilterExpression(name, req.GetTopic()),
			s.groupMeta.FilterCounts.LastFilter(name, req.GetTopic())),
	}
	s.withGroup(name, func(g *group) {
		if sub, q := g.findQueue(req.GetTopic(), req.GetQueueId()); q != nil && state == inflight.Waiting {
			sub.applyTables()
			p.Progress = q.progressAt(s.now(), offset)
		}
	})
	return p
}

// selfCommitters records, by group, when a non-member last committed an offset. Its lock is taken last.
type selfCommitters struct {
	mu              sync.Mutex
	lastCommitAt    map[string]int64
	mixedGroupNames []string // the groups that also had sharing members at the last sweep, sorted
}

func (c *selfCommitters) record(name string, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastCommitAt == nil {
		c.lastCommitAt = map[string]int64{}
	}
	if len(c.lastCommitAt) < maxCount || c.lastCommitAt[name] > 0 {
		c.lastCommitAt[name] = now
	}
}

// lastCommitOf returns the time of a group's last recorded commit, or 0.
func (c *selfCommitters) lastCommitOf(name string) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastCommitAt[name]
}

func (c *selfCommitters) mixedGroups() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mixedGroupNames
}

func (c *selfCommitters) sweep(now int64, mixed []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mixedGroupNames = slices.Sorted(slices.Values(mixed))
	maps.DeleteFunc(c.lastCommitAt, func(_ string, at int64) bool { return now-at > idleTimeout })
}

// GroupCounters returns how many members of all protocols a group has. It also returns the deliveries after the first
// and the filtered messages of its sharing members; these two start at 0 with each coordinator, and after an idle time.
func (c *Coordinator) GroupCounters(name string) (members, retries, filtered int64) {
	s := c.session.Load()
	if s == nil {
		return 0, 0, 0
	}
	s.withGroup(name, func(g *group) {
		members, retries, filtered = int64(len(g.members)), g.redeliveryCount, g.filteredCount
	})
	return members + int64(s.classic.ConsumerCount(name)), retries, filtered
}
