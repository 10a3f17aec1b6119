package deletion

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	cleanEvery = 2 * time.Second
	// minUnusedTime is how long a group has neither read a deleted topic nor committed in it before its offsets go. It is
	// long enough for the proxies to name their consumers to a new coordinator.
	minUnusedTime = 10 * time.Second
)

// Coordinator is the coordinator of the groups.
type Coordinator interface {
	// MayBeReading reports whether a group may have a running consumer of a topic.
	MayBeReading(group, topic string) bool
	// OnOffsetsRemoved makes the coordinator forget the queues whose offsets these resets remove.
	OnOffsetsRemoved(resets []table.Reset)
}

// Cleaner removes the offsets in deleted topics while the node leads. A topic's deletion markers stay if the topic had
// messages, as its queues go on counting. The tables say all that is left to do, so another leader goes on where this
// one has stopped. It also deletes the drained retry topics of deleted groups.
type Cleaner struct {
	Deleter     *Deleter
	Coordinator Coordinator
	Log         *slog.Logger

	offsetTracker, topicTracker changeTracker
	// idleSinceByTopicGroup has the deleted topics that may have offsets, and since when each group is idle there.
	idleSinceByTopicGroup map[string]map[string]time.Time
}

// Run cleans until ctx ends, and then returns nil.
func (c *Cleaner) Run(ctx context.Context) error {
	tick := time.NewTicker(cleanEvery)
	defer tick.Stop()
	for lookedAtGroups := time.Now(); ; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
		if c.Deleter.ListQueues == nil || c.Deleter.Leader.BeginWrite() != nil {
			c.offsetTracker, c.topicTracker, c.idleSinceByTopicGroup = changeTracker{}, changeTracker{}, nil
			lookedAtGroups = time.Now()
			continue
		}
		c.Deleter.Leader.EndWrite()
		if err := c.removeUnusedOffsets(ctx, time.Now()); err != nil { // the next round tries again
			c.Log.Debug("the offsets of deleted topics are not removed", slog.Any("error", err))
		}
		if time.Since(lookedAtGroups) < minUnusedTime {
			continue
		}
		lookedAtGroups = time.Now()
		if err := c.deleteDrainedRetryTopics(ctx); err != nil {
			c.Log.Debug("the retry topics of deleted groups are not deleted", slog.Any("error", err))
		}
	}
}

// trackDeletedTopics records the deleted topics in which anything has changed.
func (c *Cleaner) trackDeletedTopics() {
	offsets := c.Deleter.Tables.Snapshot(entry.ConsumerOffsets)
	record := func(topic, group string) {
		if !offsets.InternalOffsets(table.TopicDeletionMarker(topic)).HasAnyOffset() {
			return
		}
		if c.idleSinceByTopicGroup == nil {
			c.idleSinceByTopicGroup = map[string]map[string]time.Time{}
		}
		if c.idleSinceByTopicGroup[topic] == nil {
			c.idleSinceByTopicGroup[topic] = map[string]time.Time{}
		}
		delete(c.idleSinceByTopicGroup[topic], group)
	}
	topics, deleted, anew := c.topicTracker.changesSinceLastCall(c.Deleter.Tables.Snapshot(entry.Topics))
	if anew {
		c.offsetTracker = changeTracker{}
	}
	for _, topic := range deleted { // a second deletion may leave the marker as it is
		record(topic.Key, "")
	}
	for topic := range topics {
		record(topic.Key, "")
	}
	changed, _, _ := c.offsetTracker.changesSinceLastCall(offsets)
	for e := range changed {
		topic, group, _ := entry.SplitOffsetKey(e.Key)
		record(topic, group)
	}
}

// removeUnusedOffsets removes the offsets in deleted topics that are no longer used.
func (c *Cleaner) removeUnusedOffsets(ctx context.Context, now time.Time) (err error) {
	c.trackDeletedTopics()
	var all []table.Reset
	for _, topic := range slices.Sorted(maps.Keys(c.idleSinceByTopicGroup)) {
		resets, failure := c.unusedOffsetRemovals(ctx, now, topic)
		if all, err = append(all, resets...), failure; err != nil {
			break
		}
	}
	if len(all) == 0 {
		return err
	}
	if err := c.Deleter.Leader.BeginWrite(); err != nil {
		return err
	}
	defer c.Deleter.Leader.EndWrite()
	c.Coordinator.OnOffsetsRemoved(all) // Otherwise the coordinator would commit the offsets again.
	_, failure := c.Deleter.Tables.ResetOffsets(ctx, all)
	return errors.Join(err, failure)
}

// unusedOffsetRemovals returns the resets that remove the unused offsets of a deleted topic.
func (c *Cleaner) unusedOffsetRemovals(ctx context.Context, now time.Time, topic string) (all []table.Reset, _ error) {
	offsets, byGroup := c.Deleter.Tables.Snapshot(entry.ConsumerOffsets), map[string][]table.Reset{}
	for e := range offsets.ScanPrefix(entry.OffsetKey(topic, ""), "") {
		group, hasOwner := e.ConsumerGroup()
		if resets := e.OffsetRemovals(); hasOwner && len(resets) > 0 {
			byGroup[group] = append(byGroup[group], resets...)
		}
	}
	ends, gone := offsets.InternalOffsetRemovals(table.EndsAtDeletionKey(topic)), offsets.InternalOffsetRemovals(table.TopicDeletionMarker(topic))
	unusedSince := c.idleSinceByTopicGroup[topic]
	switch hadMessages := len(c.Deleter.EndsAtDeletion(topic)) > 0; {
	case len(gone) == 0, len(byGroup) == 0 && hadMessages && c.Deleter.IsTopicDeleted(topic):
		delete(c.idleSinceByTopicGroup, topic)
		return nil, nil
	case !c.Deleter.IsTopicDeleted(topic): // The topic has been created again.
		return nil, c.Deleter.clearTopicMarker(ctx, topic, gone)
	case len(byGroup) == 0:
		return slices.Concat(gone, ends), nil
	}
	for _, group := range slices.Sorted(maps.Keys(byGroup)) {
		_, known := unusedSince[group]
		if !known || c.Coordinator.MayBeReading(group, topic) ||
			!c.Deleter.AreOffsetsOfDeletedTopic(topic, offsets.Offsets(topic, group)) {
			unusedSince[group] = now
		}
		if now.Sub(unusedSince[group]) < minUnusedTime {
			continue
		}
		if err := c.deletePopRetryTopics(ctx, group, topic); err != nil {
			return all, err
		}
		all = append(all, byGroup[group]...)
	}
	return all, nil
}

// deletePopRetryTopics deletes the topics in which a group's sharing members have their retries of a topic. Later
// rounds remove the offsets in them.
func (c *Cleaner) deletePopRetryTopics(ctx context.Context, group, topic string) error {
	for _, separator := range [...]string{"_", "+"} {
		name := rocketmq.RetryPrefix + group + separator + topic
		if c.Deleter.Tables.Snapshot(entry.Topics).Topic(name) == nil || c.Deleter.mayBelongToOtherGroup(name, group) {
			continue
		}
		if err := c.Deleter.Leader.BeginWrite(); err != nil {
			return err
		}
		err := c.Deleter.DeleteTopic(ctx, name, registry.Precondition{})
		c.Deleter.Leader.EndWrite()
		if err != nil {
			return err
		}
	}
	return nil
}
