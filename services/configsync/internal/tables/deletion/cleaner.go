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
	// unusedFor is how long a group has neither read a deleted topic nor committed in it before its offsets go. It is
	// long enough for the proxies to name their consumers to a new coordinator.
	unusedFor = 10 * time.Second
)

// Consumers is the coordinator of the groups.
type Consumers interface {
	// MayBeReading reports whether a group may have a running consumer of a topic.
	MayBeReading(group, topic string) bool
	// OffsetsRemoved makes the coordinator forget the queues whose offsets these resets remove.
	OffsetsRemoved(resets []table.Reset)
}

// Cleaner removes the offsets in deleted topics while the node leads. A topic's deletion markers stay if the topic had
// messages, as its queues go on counting. The tables say all that is left to do, so another leader goes on where this
// one has stopped. It also deletes the drained retry topics of deleted groups.
type Cleaner struct {
	Marks     *Marks
	Consumers Consumers
	Log       *slog.Logger

	offsets, topics follower
	// deleted has the deleted topics that may have offsets, and for each group there since when it has not used them.
	deleted map[string]map[string]time.Time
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
		if c.Marks.List == nil || c.Marks.Role.Enter() != nil {
			c.offsets, c.topics, c.deleted, lookedAtGroups = follower{}, follower{}, nil, time.Now()
			continue
		}
		c.Marks.Role.Leave()
		if err := c.clean(ctx, time.Now()); err != nil { // the next round tries again
			c.Log.Debug("the offsets of deleted topics are not removed", slog.Any("error", err))
		}
		if time.Since(lookedAtGroups) < unusedFor {
			continue
		}
		lookedAtGroups = time.Now()
		if err := c.cleanGroups(ctx); err != nil {
			c.Log.Debug("the retry topics of deleted groups are not deleted", slog.Any("error", err))
		}
	}
}

// find records the deleted topics in which anything has changed.
func (c *Cleaner) find() {
	offsets := c.Marks.Tables.Snapshot(entry.ConsumerOffsets)
	note := func(topic, group string) {
		if !offsets.Mark(table.TopicGone(topic)).Any() {
			return
		}
		if c.deleted == nil {
			c.deleted = map[string]map[string]time.Time{}
		}
		if c.deleted[topic] == nil {
			c.deleted[topic] = map[string]time.Time{}
		}
		delete(c.deleted[topic], group)
	}
	topics, deleted, anew := c.topics.changes(c.Marks.Tables.Snapshot(entry.Topics))
	if anew {
		c.offsets = follower{}
	}
	for _, topic := range deleted { // a second deletion may leave the marker as it is
		note(topic.Key, "")
	}
	for topic := range topics {
		note(topic.Key, "")
	}
	changed, _, _ := c.offsets.changes(offsets)
	for e := range changed {
		topic, group, _ := entry.SplitOffsetKey(e.Key)
		note(topic, group)
	}
}

// clean removes the offsets in deleted topics that are no longer used.
func (c *Cleaner) clean(ctx context.Context, now time.Time) (err error) {
	c.find()
	var all []table.Reset
	for _, topic := range slices.Sorted(maps.Keys(c.deleted)) {
		resets, failure := c.look(ctx, now, topic)
		if all, err = append(all, resets...), failure; err != nil {
			break
		}
	}
	if len(all) == 0 {
		return err
	}
	if err := c.Marks.Role.Enter(); err != nil {
		return err
	}
	defer c.Marks.Role.Leave()
	c.Consumers.OffsetsRemoved(all) // Otherwise the coordinator would commit the offsets again.
	_, failure := c.Marks.Tables.ResetOffsets(ctx, all)
	return errors.Join(err, failure)
}

// look returns what is to be removed of a deleted topic now.
func (c *Cleaner) look(ctx context.Context, now time.Time, topic string) (all []table.Reset, _ error) {
	offsets, byGroup := c.Marks.Tables.Snapshot(entry.ConsumerOffsets), map[string][]table.Reset{}
	for e := range offsets.Prefix(entry.OffsetKey(topic, ""), "") {
		group, hasOwner := e.Owner()
		if resets := e.Removals(); hasOwner && len(resets) > 0 {
			byGroup[group] = append(byGroup[group], resets...)
		}
	}
	ends, gone := offsets.MarkRemovals(table.EndsAtDeletion(topic)), offsets.MarkRemovals(table.TopicGone(topic))
	unusedSince := c.deleted[topic]
	switch hadMessages := len(c.Marks.Starts(topic)) > 0; {
	case len(gone) == 0, len(byGroup) == 0 && hadMessages && c.Marks.IsGone(topic):
		delete(c.deleted, topic)
		return nil, nil
	case !c.Marks.IsGone(topic): // The topic has been created again.
		return nil, c.Marks.endGone(ctx, topic, gone)
	case len(byGroup) == 0:
		return slices.Concat(gone, ends), nil
	}
	for _, group := range slices.Sorted(maps.Keys(byGroup)) {
		_, known := unusedSince[group]
		if !known || c.Consumers.MayBeReading(group, topic) || !c.Marks.Obsolete(topic, offsets.Offsets(topic, group)) {
			unusedSince[group] = now
		}
		if now.Sub(unusedSince[group]) < unusedFor {
			continue
		}
		if err := c.deleteRetryTopics(ctx, group, topic); err != nil {
			return all, err
		}
		all = append(all, byGroup[group]...)
	}
	return all, nil
}

// deleteRetryTopics deletes the topics in which a group's sharing members have their retries of a topic. Later rounds
// remove the offsets in them.
func (c *Cleaner) deleteRetryTopics(ctx context.Context, group, topic string) error {
	for _, separator := range [...]string{"_", "+"} {
		name := rocketmq.RetryPrefix + group + separator + topic
		if c.Marks.Tables.Snapshot(entry.Topics).Topic(name) == nil || c.Marks.mayBeOfAnother(name, group) {
			continue
		}
		if err := c.Marks.Role.Enter(); err != nil {
			return err
		}
		err := c.Marks.DeleteTopic(ctx, name, registry.Condition{})
		c.Marks.Role.Leave()
		if err != nil {
			return err
		}
	}
	return nil
}
