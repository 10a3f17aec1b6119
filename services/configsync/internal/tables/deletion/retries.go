package deletion

import (
	"context"
	"errors"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// systemGroupPrefix begins the names of groups whose retry topics can hold a broker's own records.
const systemGroupPrefix = "CID_RMQ_SYS_"

// exclusiveRetryTopics returns the retry topics that belong only to this group.
func (m *Deleter) exclusiveRetryTopics(group string) (all []string) {
	if strings.HasPrefix(group, systemGroupPrefix) {
		return nil
	}
	offsets, classic := m.Tables.Snapshot(entry.ConsumerOffsets), rocketmq.RetryPrefix+group
	for e := range m.Tables.Snapshot(entry.Topics).ScanPrefix(classic, "") {
		if (e.Key == classic || readsPopRetryTopic(offsets, group, e.Key)) && !m.mayBelongToOtherGroup(e.Key, group) {
			all = append(all, e.Key)
		}
	}
	return all
}

// readsPopRetryTopic reports whether the offsets show that a group's sharing members read a retry topic.
func readsPopRetryTopic(offsets *table.Table, group, retryTopic string) bool {
	rest, fits := strings.CutPrefix(retryTopic, rocketmq.RetryPrefix+group)
	return fits && strings.IndexAny(rest, "_+") == 0 &&
		(offsets.Offsets(retryTopic, group).HasAnyOffset() || offsets.Offsets(rest[1:], group).HasAnyOffset())
}

// mayBelongToOtherGroup reports whether a retry topic may also belong to another group, as names can contain
// underscores.
func (m *Deleter) mayBelongToOtherGroup(retryTopic, group string) bool {
	saved := m.Tables.Snapshot(entry.ConsumerOffsets)
	for key, offsets := range saved.ScanGroupOffsets(entry.OffsetKey(retryTopic, "")) {
		if _, other, _ := entry.SplitOffsetKey(key); offsets.HasAnyOffset() && other != group {
			return true
		}
	}
	return m.Tables.Snapshot(entry.Groups).Group(strings.TrimPrefix(retryTopic, rocketmq.RetryPrefix)) != nil
}

// DeleteRetryTopics deletes the retry topics of a deleted group whose offsets are about to be removed. Otherwise a new
// group of that name would get all old retries. The caller must not hold Role.BeginWrite.
func (m *Deleter) DeleteRetryTopics(ctx context.Context, group string) error {
	if !m.IsGroupDeleted(group) {
		return nil
	}
	if err := m.Leader.BeginWrite(); err != nil {
		return err
	}
	defer m.Leader.EndWrite()
	for _, topic := range m.exclusiveRetryTopics(group) {
		if err := m.DeleteTopic(ctx, topic, registry.Precondition{}); err != nil &&
			!errors.Is(err, registry.ErrNotFound) {
			return err
		}
	}
	return nil
}

// deleteDrainedRetryTopics deletes the retry topics that deleted groups have drained.
func (c *Cleaner) deleteDrainedRetryTopics(ctx context.Context) error {
	markers, _ := table.GroupDeletionMarker("").TopicAndGroup()
	for e := range c.Deleter.Tables.Snapshot(entry.ConsumerOffsets).ScanPrefix(entry.OffsetKey(markers, ""), "") {
		_, group, _ := entry.SplitOffsetKey(e.Key)
		if !c.Deleter.IsGroupDeleted(group) {
			continue
		}
		for _, topic := range c.Deleter.exclusiveRetryTopics(group) {
			if c.Coordinator.MayBeReading(group, topic) {
				continue
			}
			if err := c.Deleter.deleteIfDrained(ctx, group, topic); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteIfDrained asks for the waiting retries before the queues, because a retry moves in that direction.
func (m *Deleter) deleteIfDrained(ctx context.Context, group, topic string) error {
	if waits, err := m.HasWaitingRetries(ctx, group); err != nil || waits {
		return err
	}
	ends, err := m.ListQueues(ctx, topic, 0)
	if err != nil {
		return err
	}
	offsets := m.Tables.Snapshot(entry.ConsumerOffsets)
	for id, b := range ends[topic] {
		at, _ := offsets.Offset(topic, group, id)
		start, _ := offsets.InternalOffsets(table.EndsAtDeletionKey(topic)).Get(id)
		if max(at.Offset, start.Offset, b.Min) < b.Max {
			return nil
		}
	}
	if err := m.Leader.BeginWrite(); err != nil {
		return err
	}
	defer m.Leader.EndWrite()
	return m.deleteAndMarkTopic(ctx, topic, registry.Precondition{}, ends) // A new retry lies after these ends.
}
