package table

import (
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// OffsetLimit returns the highest offset of a queue that counts only messages of the present log. Delay level n is
// queue n-1 of rocketmq.TopicSchedule. A nil limit allows every offset.
type OffsetLimit func(topic string, queue int32) int64

// WithLogEnd returns the limit with the offset of the log, in bytes, below which it counts the messages.
func (l OffsetLimit) WithLogEnd(end int64) OffsetLimit {
	return func(topic string, queue int32) int64 {
		if topic == RetryLogEndTopic {
			return end
		}
		return l(topic, queue)
	}
}

// forQueue returns the limit of a queue of the entry with this key.
func (l OffsetLimit) forQueue(kind entry.Kind, key string, queue int32) int64 {
	if l == nil {
		return math.MaxInt64
	}
	if kind == entry.DelayOffsets {
		level, _ := entry.ParseDelayKey(key)
		return l(rocketmq.TopicSchedule, level-1)
	}
	topic, _, _ := entry.SplitOffsetKey(key)
	return l(topic, queue)
}

// OffsetSource is a node's table of offsets, with the limit of the epoch that it belongs to.
type OffsetSource struct {
	Table *Table
	Limit OffsetLimit
	// MayLackRetries says that the present log may lack retries that the master of that epoch has stored. It decides
	// about the retry holds for which the table does not say where their retries end.
	MayLackRetries bool
	// HasForeignEpoch says that the table's state version may be an epoch of RocketMQ's controller.
	HasForeignEpoch bool
	// IsOfRivalLog says that the table's log has lost against the present one, as after a split of the sites or on an
	// old copy. The offsets may have passed messages whose retries only that log has, and no hold says so any more. So
	// they count only for the queues that all other tables lack.
	IsOfRivalLog bool

	// lacksRetryOf says, for each group with a RetryLogEndKey, whether the present log ends before that.
	lacksRetryOf map[string]bool
}

// findLostRetries fills in lacksRetryOf.
func (s *OffsetSource) findLostRetries() {
	s.lacksRetryOf = map[string]bool{}
	for e := range s.Table.ScanPrefix(entry.OffsetKey(RetryLogEndTopic, ""), "") {
		if end, _ := asOffsets(e.Value).Get(0); end.Offset > 0 {
			group, _ := e.ConsumerGroup()
			s.lacksRetryOf[group] = end.Offset > s.Limit.forQueue(s.Table.kind, e.Key, 0)
		}
	}
}

// offset returns the offset of a queue of the entry with this key.
func (s OffsetSource) offset(key string, queue int32) (entry.QueueOffset, bool) {
	e, _ := s.Table.Get(key)
	return asOffsets(e.Value).Get(queue)
}

// retryHold returns the retry hold of a queue of the entry with this key, if the present log lacks one of its retries.
func (s OffsetSource) retryHold(key string, queue int32) (int64, bool) {
	topic, group, _ := entry.SplitOffsetKey(key)
	lacksRetry, known := s.lacksRetryOf[group]
	if !lacksRetry && (known || !s.MayLackRetries) || s.Table.kind != entry.ConsumerOffsets {
		return 0, false
	}
	hold, ok := s.Table.InternalOffsets(RetryHoldKey(topic, group)).Get(queue)
	return hold.Offset, ok && hold.Offset != entry.NoOffset
}

// ExceedsLimit reports whether an offset lies beyond the limit.
func (s OffsetSource) ExceedsLimit() bool {
	for e := range s.Table.Ascend("") {
		for q := range asOffsets(e.Value).All() {
			if q.Offset > s.Limit.forQueue(s.Table.kind, e.Key, q.Queue) {
				return true
			}
		}
	}
	return false
}

// WithOffsetsCapped returns a table of consumer offsets in which no offset exceeds the limit. Unlike AdoptOffsets it
// counts no reset, so the result must not be saved or joined with another node's table.
func (t *Table) WithOffsetsCapped(limit OffsetLimit) *Table {
	e := t.Edit(t.version.Epoch, 0)
	for in := range t.Ascend("") {
		if offsets, ok := in.Value.(*entry.Offsets); ok {
			queues := slices.Collect(offsets.All())
			for i, q := range queues {
				queues[i].Offset = min(q.Offset, limit.forQueue(t.kind, in.Key, q.Queue))
			}
			e.setIfChanged(in.Key, entry.NewOffsets(queues...))
		}
	}
	return e.buildTable()
}

// asOffsets returns the offsets of a value, or nil. A delay level is one queue.
func asOffsets(v entry.Value) *entry.Offsets {
	if d, ok := v.(*entry.DelayOffset); ok {
		return entry.NewOffsets(entry.QueueOffset{ResetEpoch: d.ResetEpoch, Offset: d.Offset})
	}
	o, _ := v.(*entry.Offsets)
	return o
}

// AdoptOffsets makes a master's table of offsets from its own and its peers' tables, versioned with its epoch. The
// offsets are joined. One that no source has reached within its limit counts truncated messages: it is reset to the
// highest offset that a source has reached within its limit. lowered counts these.
func AdoptOffsets(own OffsetSource, peers []OffsetSource, epoch, nowMS int64) (next *Table, lowered int, err error) {
	joined := own.Table
	for _, p := range peers {
		if joined, _, err = MergePeerTable(joined, p.Table, epoch, nowMS); err != nil {
			return own.Table, 0, err
		}
	}
	e := joined.Edit(epoch, nowMS)
	if lowered, err = e.clampOffsets(append([]OffsetSource{own}, peers...)); err != nil {
		return own.Table, 0, err
	}
	if joined != own.Table || joined.version.Epoch < epoch {
		e.ForceNewVersion()
	}
	next = e.buildTable()
	if joined != own.Table && joined.version.Counter <= own.Table.version.Counter {
		next.oldestDeltaBase = next.version.Counter // a delta since the local version would lack what was joined
	}
	return next, lowered, nil
}

// clampOffsets resets the offsets that no source has reached within its limit, and returns their number.
func (e *Edit) clampOffsets(sources []OffsetSource) (int, error) {
	for i := range sources {
		sources[i].findLostRetries()
	}
	lowered := 0
	epoch, err := e.NewResetEpoch()
	for i := range e.base.tree.Ascend("") {
		var low []entry.QueueOffset
		for q := range asOffsets(i.Value).All() {
			// Sharing members may have finished a message above an offset that has not moved.
			_, held := sources[0].retryHold(i.Key, q.Queue)
			if end := highestValidOffset(sources, i.Key, q); q.Offset > end || held {
				low = append(low, entry.QueueOffset{Queue: q.Queue, ResetEpoch: epoch, Offset: min(q.Offset, end)})
			}
		}
		switch lowered += len(low); {
		case len(low) == 0:
		case err != nil:
			return 0, err
		case e.base.kind == entry.DelayOffsets:
			e.setIfChanged(i.Key, &entry.DelayOffset{Offset: low[0].Offset, ResetEpoch: epoch})
		default:
			e.mergeOffsets(i.Key, low...)
		}
	}
	return lowered, nil
}

// highestValidOffset returns the highest offset of a queue that a source has reached within its limit. It looks no
// further once one has reached the joined offset.
func highestValidOffset(sources []OffsetSource, key string, joined entry.QueueOffset) int64 {
	end, queue := int64(entry.NoOffset), joined.Queue
	isTrustedAndHasQueue := func(s OffsetSource) bool {
		_, hasQueue := s.offset(key, queue)
		return hasQueue && !s.IsOfRivalLog
	}
	for _, s := range sources {
		if end >= joined.Offset {
			break
		}
		if s.IsOfRivalLog && slices.ContainsFunc(sources, isTrustedAndHasQueue) {
			continue
		}
		q, ok := s.offset(key, queue)
		if hold, held := s.retryHold(key, queue); held {
			q.Offset = min(q.Offset, hold)
		}
		if ok && q.Offset > end {
			limit := s.Limit.forQueue(s.Table.kind, key, queue)
			if q.Offset > limit && (s.HasForeignEpoch || s.Table.version.Epoch == 0) && isLiteTopicKey(key) {
				limit = 0 // RocketMQ expires a lite topic without a record, so the offset may be from before an expiry.
			}
			end = max(end, min(q.Offset, limit))
		}
	}
	return end
}
