package coordinator

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/inflight"
	"github.com/tandemlog/tandem/services/configsync/internal/table"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// This file shows operators how far groups have got. Nothing in it changes what a member gets.

// Bounds of answers.
const maxProgresses, maxLockedQueues = 4096, 10_000

func duration(ms int64) *durationpb.Duration {
	return durationpb.New(time.Duration(ms) * time.Millisecond)
}

// stall is since when an offset has been the same.
type stall struct{ offset, since int64 }

func (s *stall) watch(offset, now int64) {
	if s.since == 0 || s.offset != offset {
		*s = stall{offset, now}
	}
}

func (s *stall) length(offset, now int64) *durationpb.Duration {
	if s.since == 0 || s.offset != offset {
		return duration(0)
	}
	return duration(now - s.since)
}

func (q *queue) watchFloor(now int64) {
	if q.Open() == 0 {
		q.stall = stall{}
		return
	}
	q.stall.watch(q.Floor(), now)
}

func (q *queue) progress(now, offset int64) *configsyncv1.MessageProgress {
	p := q.Progress(now, offset)
	return &configsyncv1.MessageProgress{
		QueueOffset: offset, State: configsyncv1.MessageState(p.State), Attempts: p.Attempts, Failures: p.Failures,
		MaxAttempts: p.MaxAttempts, Holder: p.Holder, DueIn: duration(p.DueIn), Renewed: p.Renewed,
	}
}

// withProgress completes the description of a queue.
func (q *queue) withProgress(now int64, d *configsyncv1.GroupQueue) *configsyncv1.GroupQueue {
	d.Ordered = q.Ordered()
	if q.Open() > 0 {
		d.Oldest, d.Stalled = q.progress(now, q.Floor()), q.stall.length(q.Floor(), now)
	}
	if offset, ok := q.MostFailed(now); ok && offset != q.Floor() {
		d.MostFailed = q.progress(now, offset)
	}
	return d
}

// GetProgress implements CoordinatorService.
func (c *Coordinator) GetProgress(
	ctx context.Context, req *configsyncv1.GetProgressRequest,
) (*configsyncv1.GetProgressResponse, error) {
	s, err := c.serving(ctx)
	err = cmp.Or(err, table.ValidateOffsetTopic(req.GetTopic(), req.GetGroup()),
		within("queue_id", req.GetQueueId(), 0, entry.MaxQueues-1),
		within("queue_offset", req.GetQueueOffset(), 0, math.MaxInt64))
	if err != nil {
		return nil, err
	}
	resp, only := &configsyncv1.GetProgressResponse{}, req.GetGroup()
	for key, offsets := range s.o.Tables.AllOffsets(entry.OffsetKey(req.GetTopic(), only)) {
		topic, name, _ := entry.SplitOffsetKey(key)
		if topic != req.GetTopic() || only != "" && name != only {
			break
		}
		if s.o.Deletions.Deleted(name) || !offsets.Any() {
			continue
		}
		resp.More = len(resp.GetGroups()) == maxProgresses
		if resp.GetMore() {
			break
		}
		at, _ := offsets.Get(req.GetQueueId())
		resp.Groups = append(resp.Groups, s.progress(name, req, at.Offset))
	}
	return resp, nil
}

func (s *session) progress(
	name string, req *configsyncv1.GetProgressRequest, committed int64,
) *configsyncv1.GroupProgress {
	offset, state := req.GetQueueOffset(), inflight.Waiting
	if offset < committed {
		state = inflight.Finished
	}
	p := &configsyncv1.GroupProgress{
		Group: name, Progress: &configsyncv1.MessageProgress{QueueOffset: offset, State: configsyncv1.MessageState(state)},
		Filter: cmp.Or(s.pullers.filter(name, req.GetTopic()), s.notes.Tallies.Filter(name, req.GetTopic())),
	}
	s.withGroup(name, func(g *group) {
		if sub, q := g.reader(req.GetTopic(), req.GetQueueId()); q != nil && state == inflight.Waiting {
			sub.refresh()
			p.Progress = q.progress(s.now(), offset)
		}
	})
	return p
}

// filter returns the expression with which a puller of a group reads a topic, or "".
func (ps *pullers) filter(name, topic string) string {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if g := ps.groups[name]; g != nil {
		for _, p := range g.all() {
			for _, sub := range p.GetSubscriptions() {
				if sub.GetTopic() == topic {
					return sub.GetExpression()
				}
			}
		}
	}
	return ""
}

// watchOffsets notes a group's offsets in the queues that a puller has just locked, as it does every 20 s.
func (ps *pullers) watchOffsets(name string, queues []*configsyncv1.TopicQueue, offsets *table.Table, now int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	g := ps.groups[name]
	if g == nil {
		return
	}
	for _, q := range queues {
		if l := g.locks[keyOf(q)]; l != nil {
			at, _ := offsets.Offset(q.GetTopic(), name, q.GetQueueId())
			l.stall.watch(at.Offset, now)
		}
	}
}

func (ps *pullers) lockedQueues(name string, offsets *table.Table, now int64) (all []*configsyncv1.LockedQueue) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	g := ps.groups[name]
	if g == nil {
		return nil
	}
	keys := slices.SortedFunc(maps.Keys(g.locks), func(a, b lockKey) int {
		return cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.id, b.id))
	})
	keys = slices.DeleteFunc(keys, func(key lockKey) bool { return g.locks[key].owner == "" })
	for _, key := range keys[:min(len(keys), maxLockedQueues)] {
		at, _ := offsets.Offset(key.topic, name, key.id)
		all = append(all, &configsyncv1.LockedQueue{
			Queue:    &configsyncv1.TopicQueue{Topic: key.topic, QueueId: key.id},
			ClientId: g.locks[key].owner, Stalled: g.locks[key].stall.length(at.Offset, now),
		})
	}
	return all
}

// committers has when consumers that are no members have last committed an offset, by group. Its lock is taken last.
type committers struct {
	mu  sync.Mutex
	all map[string]int64
}

func (c *committers) note(name string, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.all == nil {
		c.all = map[string]int64{}
	}
	if len(c.all) < maxCount || c.all[name] > 0 {
		c.all[name] = now
	}
}

// last returns 0 for a group without such a commit.
func (c *committers) last(name string) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.all[name]
}

func (c *committers) sweep(now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.all, func(_ string, at int64) bool { return now-at > idleTimeout })
}

// Activity returns how many members of all protocols a group has. It also returns the deliveries after the first and
// the filtered messages of its sharing members; these two start at 0 with each coordinator, and after an idle time.
func (c *Coordinator) Activity(name string) (members, retries, filtered int64) {
	s := c.session.Load()
	if s == nil {
		return 0, 0, 0
	}
	s.withGroup(name, func(g *group) {
		members, retries, filtered = int64(len(g.members)), g.retries, g.filtered
	})
	return members + int64(s.pullers.number(name)), retries, filtered
}

// number returns how many pullers a group has.
func (ps *pullers) number(name string) int {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if g := ps.groups[name]; g != nil {
		return len(g.view.GetClientIds())
	}
	return 0
}
