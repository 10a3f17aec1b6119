package expiry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/lite/liteexpiry"
)

const (
	// batchSize is how many lite topics expire in one step. New lite messages wait while it is applied.
	batchSize = 2048
	// batchRecords is how many records are applied in one change of the table. A record has up to about 200 names.
	batchRecords = 64
)

// Tables are the node's tables.
type Tables interface {
	Snapshot(k entry.Kind) *table.Table
	// FlushCommits saves the commits that are gathered, so that Snapshot has them.
	FlushCommits(ctx context.Context) error
	ExpireLite(ctx context.Context, queues []string, count int64) error
}

// Storage is the node's storage, see storageclient.Queues.
type Storage interface {
	IdleLiteQueues(
		ctx context.Context, parent string, before int64, size int32, token string,
	) ([]*storagev1.Queue, string, error)
	ExpireLite(ctx context.Context, queues []*storagev1.Queue, expiries int64) (int64, error)
	AllLiteQueues(ctx context.Context) (map[string]*storagev1.Queue, error)
	Get(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error)
}

// Deletions knows the deleted topics and groups, see package deletion.
type Deletions interface {
	// IsGroupDeleted reports whether a group was deleted, and IsTopicDeleted whether a topic was.
	IsGroupDeleted(group string) bool
	IsTopicDeleted(topic string) bool
}

// Coordinator is the leading coordinator.
type Coordinator interface {
	// LiteParents returns the topics of which it knows a lite topic or a lite group.
	LiteParents() []string
	// LiteEndAndGroups returns the end of a lite topic, and the groups in which a member has subscribed to it.
	LiteEndAndGroups(parent, name string) (end int64, subscribers []string)
	// AwaitExpiries waits until the coordinator watches the queues, and has applied count expiries.
	AwaitExpiries(ctx context.Context, count int64) error
}

// Expirer carries expiries out. Its methods may be called concurrently, but only one of RunRound and ExpireAllOfParent
// at a time.
type Expirer struct {
	Tables    Tables
	Storage   Storage
	Deletions Deletions
	// MinuteLength is how long a minute of the attribute, and of the pause between two rounds, lasts.
	MinuteLength time.Duration
	Log          *slog.Logger
}

// RoundInterval returns the pause between two rounds.
func (e *Expirer) RoundInterval() time.Duration { return roundMinutes * e.MinuteLength }

func (e *Expirer) offsets() *table.Table { return e.Tables.Snapshot(entry.ConsumerOffsets) }

// AppliedExpiries returns the number of expiries whose offsets are removed.
func (e *Expirer) AppliedExpiries() int64 { return e.offsets().AppliedLiteExpiries() }

// ApplyUpTo applies the expiries up to count. The function apply has to drop what the coordinator knows of the queues,
// and to call remove when no commit for them is under way.
func (e *Expirer) ApplyUpTo(
	ctx context.Context, count int64, apply func(queues []string, remove func() error) error,
) error {
	for from := e.AppliedExpiries(); from < count; from = e.AppliedExpiries() {
		queues, next, removed, err := e.readExpiryRecords(ctx, from, count)
		if err != nil {
			return err
		}
		// Any lite topic may have expired. An offset that is older than a removed record is of no use anyway, as
		// retention has also removed the messages before it.
		if removed {
			queues = liteQueuesWithOffsets(e.offsets())
		}
		if removed && len(queues) > 0 {
			e.Log.Warn("retention has removed expiries that the offsets of this node have missed; "+
				"groups read these lite topics from their first message", slog.Int("lite_topics", len(queues)))
		}
		if err := apply(queues, func() error { return e.Tables.ExpireLite(ctx, queues, next) }); err != nil {
			return err
		}
	}
	return nil
}

// readExpiryRecords returns the queues that some of the expiries [from, count) name, and the number of the next expiry.
// removed says that retention has removed the records before that one.
func (e *Expirer) readExpiryRecords(
	ctx context.Context, from, count int64,
) (queues []string, next int64, removed bool, _ error) {
	resp, err := e.Storage.Get(ctx, &storagev1.GetRequest{
		Topic: liteexpiry.Topic, QueueOffset: from, MaxMessages: int32(min(count-from, batchRecords)),
	})
	if err != nil {
		return nil, 0, false, fmt.Errorf("read expiry %d: %w", from, err)
	}
	if next = resp.GetNextQueueOffset(); next <= from {
		return nil, 0, false, fmt.Errorf("read expiry %d: %v", from, resp.GetStatus())
	}
	for _, m := range resp.GetMessages() {
		for name := range liteexpiry.QueueNames(m.GetMessage().GetBody()) {
			queues = append(queues, string(name))
		}
	}
	return queues, next, resp.GetStatus() == storagev1.GetStatus_GET_STATUS_OFFSET_TOO_SMALL, nil
}

// liteQueuesWithOffsets returns the queues of the lite topics in which a table has offsets.
func liteQueuesWithOffsets(t *table.Table) (queues []string) {
	for row := range t.ScanPrefix(rocketmq.LiteQueuePrefix, "") {
		queue, _, _ := entry.SplitOffsetKey(row.Key)
		if _, _, isLite := rocketmq.SplitLiteQueue(queue); isLite {
			queues = append(queues, queue)
		}
	}
	return slices.Compact(queues)
}

// RunRound expires what is due. With thorough it also looks for offsets without a queue.
func (e *Expirer) RunRound(ctx context.Context, c Coordinator, thorough bool) (err error) {
	var wildcards wildcardGroupCache
	for row := range e.Tables.Snapshot(entry.Topics).Ascend("") {
		topic, _ := row.Value.(*entry.TopicConfig)
		if life := TimeToLive(rocketmq.LiteExpiration(topic.Attributes), e.MinuteLength); life > 0 {
			before := max(time.Now().Add(-life).UnixMilli(), 1)
			isExpired := func(q *storagev1.Queue) bool {
				return e.topicState(c, q, wildcards.of(e.Tables.Snapshot(entry.Groups), row.Key)).ShouldExpire(life)
			}
			err = errors.Join(err, e.expire(ctx, c, row.Key, before, thorough, isExpired))
		}
	}
	for _, parent := range c.LiteParents() {
		if e.Deletions.IsTopicDeleted(parent) {
			err = errors.Join(err, e.ExpireAllOfParent(ctx, c, parent, 0))
		}
	}
	return err
}

// ExpireAllOfParent expires all lite topics of a topic that has been deleted. If it is created again meanwhile, a lite
// topic stays if it has had a message since the time deleted, in ms since 1970.
func (e *Expirer) ExpireAllOfParent(ctx context.Context, c Coordinator, parent string, deleted int64) error {
	return e.expire(ctx, c, parent, 0, true, func(q *storagev1.Queue) bool {
		return q.GetLastStoreTimestamp() < deleted || e.Deletions.IsTopicDeleted(parent)
	})
}

// expire removes the lite topics of a parent that have been idle since the time before, and that isExpired selects.
func (e *Expirer) expire(
	ctx context.Context, c Coordinator, parent string, before int64, thorough bool, isExpired func(*storagev1.Queue) bool,
) error {
	for token := ""; ; {
		idle, next, err := e.Storage.IdleLiteQueues(ctx, parent, before, batchSize, token)
		if err == nil {
			err = e.expireBatch(ctx, c, idle, isExpired)
		}
		if err != nil {
			return fmt.Errorf("expire the lite topics of %s: %w", parent, err)
		}
		if token = next; token == "" {
			break
		}
	}
	if !thorough {
		return nil
	}
	orphans, err := e.topicsWithoutQueue(ctx, c, parent)
	for some := range slices.Chunk(orphans, batchSize) {
		if err == nil {
			err = e.expireBatch(ctx, c, some, isExpired)
		}
	}
	return err
}

// expireBatch expires the queues that isExpired selects, and waits until their offsets are removed.
func (e *Expirer) expireBatch(
	ctx context.Context, c Coordinator, queues []*storagev1.Queue, isExpired func(*storagev1.Queue) bool,
) error {
	if len(queues) == 0 {
		return nil
	}
	if err := c.AwaitExpiries(ctx, 0); err != nil {
		return err
	}
	if err := e.Tables.FlushCommits(ctx); err != nil {
		return err
	}
	applied := e.AppliedExpiries()
	if queues = slices.DeleteFunc(queues, func(q *storagev1.Queue) bool { return !isExpired(q) }); len(queues) == 0 {
		return nil
	}
	count, err := e.Storage.ExpireLite(ctx, queues, applied)
	if err != nil {
		return err
	}
	return c.AwaitExpiries(ctx, count)
}

// topicsWithoutQueue returns the lite topics of a parent that have offsets and no queue.
func (e *Expirer) topicsWithoutQueue(
	ctx context.Context, c Coordinator, parent string,
) (all []*storagev1.Queue, _ error) {
	last := ""
	for row := range e.offsets().ScanPrefix(rocketmq.LiteQueue(parent, ""), "") {
		if last == "" {
			if err := c.AwaitExpiries(ctx, 0); err != nil {
				return nil, err
			}
		}
		queue, _, _ := entry.SplitOffsetKey(row.Key)
		if _, name, ok := rocketmq.SplitLiteQueue(queue); ok && queue != last && rocketmq.CheckLiteTopic(name) == nil {
			if end, _ := c.LiteEndAndGroups(parent, name); end == 0 {
				all = append(all, &storagev1.Queue{Topic: queue})
			}
		}
		last = queue
	}
	return all, nil
}

// wildcardGroupCache finds the wildcard groups of parent topics, and searches each version of the table once.
type wildcardGroupCache struct {
	groupTable *table.Table
	byParent   map[string][]string
}

func (w *wildcardGroupCache) of(groups *table.Table, parent string) []string {
	if w.groupTable != groups {
		w.groupTable, w.byParent = groups, map[string][]string{}
		for row := range groups.Ascend("") {
			config, _ := row.Value.(*entry.GroupConfig)
			if terms := rocketmq.LiteGroupOf(config.Attributes); terms.Wildcard {
				w.byParent[terms.Parent] = append(w.byParent[terms.Parent], row.Key)
			}
		}
	}
	return w.byParent[parent]
}

// topicState collects the state of a lite topic. The offsets that a deleted group has left behind do not count. A
// wildcard group subscribes to every lite topic that has a queue, also while it has no member.
func (e *Expirer) topicState(c Coordinator, q *storagev1.Queue, wildcards []string) TopicState {
	l := TopicState{
		MinOffset: q.GetMinQueueOffset(), MaxOffset: q.GetMaxQueueOffset(), GroupOffsets: map[string]int64{},
		IdleTime: time.Since(time.UnixMilli(q.GetLastStoreTimestamp())),
	}
	parent, name, _ := rocketmq.SplitLiteQueue(q.GetTopic())
	_, l.SubscribedGroups = c.LiteEndAndGroups(parent, name)
	if l.MaxOffset > 0 {
		l.SubscribedGroups = append(l.SubscribedGroups, wildcards...)
	}
	for key, offsets := range e.offsets().ScanGroupOffsets(entry.OffsetKey(q.GetTopic(), "")) {
		_, group, _ := entry.SplitOffsetKey(key)
		at, ok := offsets.Get(0)
		if ok && at.Offset != entry.NoOffset && !e.Deletions.IsGroupDeleted(group) {
			l.GroupOffsets[group] = at.Offset
		}
	}
	return l
}
