package table

import (
	"cmp"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Commit is a group's progress in a queue.
type Commit struct {
	Topic, Group string
	QueueID      int32
	Offset       int64 // next offset to consume
	// RefuseIfReset refuses the commit when the queue was reset since ResetEpoch: the consumer does not know of it yet.
	RefuseIfReset bool
	ResetEpoch    uint32
}

// Reset sets a group's offset in a queue whatever it was; NoOffset removes it.
type Reset struct {
	Topic, Group string
	QueueID      int32
	Offset       int64
}

// OffsetRemovals returns the resets that remove the offsets of an entry. A removal is a reset to no offset, so that no
// older copy of the table brings the offsets back.
func (e Entry) OffsetRemovals() (all []Reset) {
	offsets := asOffsets(e.Value)
	if !offsets.HasAnyOffset() {
		return nil
	}
	topic, group, _ := entry.SplitOffsetKey(e.Key)
	for at := range offsets.All() {
		if at.Offset != entry.NoOffset {
			all = append(all, Reset{Topic: topic, Group: group, QueueID: at.Queue, Offset: entry.NoOffset})
		}
	}
	return all
}

// CommitOutcome says what became of a commit.
type CommitOutcome uint8

// Outcomes of a commit.
const (
	Taken CommitOutcome = iota // The commit is at or above the stored offset.
	Lower                      // The commit is below the stored offset, which stays.
	Stale                      // The commit is older than a reset.
)

// ValidateOffsetTopic checks the name of a topic in which a group has offsets. The group's retry topics may be longer
// than other names, and RocketMQ's second kind has a plus sign.
func ValidateOffsetTopic(topic, group string) error {
	err := entry.ValidateConsumedTopic(topic)
	if err == nil {
		return nil
	}
	if group == rocketmq.ReviveGroup && strings.HasPrefix(topic, rocketmq.RevivePrefix) {
		return entry.ValidateTopicName(strings.ReplaceAll(topic, ".", "_")) // a cluster's name may have dots
	}
	rest, ok := strings.CutPrefix(topic, rocketmq.RetryPrefix+group)
	if ok && strings.IndexAny(rest, "+_") == 0 && entry.ValidateTopicName(rest[1:]) == nil {
		return nil
	}
	return err
}

func validateOffset(topic, group string, queue int32, offset, lowest int64) error {
	return cmp.Or(ValidateOffsetTopic(topic, group), entry.ValidateGroupName(group),
		validateQueueAndOffset(queue, offset, lowest))
}

func validateQueueAndOffset(queue int32, offset, lowest int64) error {
	if queue < 0 || queue >= entry.MaxQueues {
		return entry.ErrOffset.WithField("queue_id").WithMsg("queue %d", queue).WithRemedy("queues are counted from 0 to %d", entry.MaxQueues-1)
	}
	if offset < lowest {
		return entry.ErrOffset.WithField("offset").WithMsg("offset %d", offset).WithRemedy("use %d or more", lowest)
	}
	return nil
}

// Validate checks names and numbers.
func (c Commit) Validate() error { return validateOffset(c.Topic, c.Group, c.QueueID, c.Offset, 0) }

// Validate checks names and numbers.
func (r Reset) Validate() error {
	return validateOffset(r.Topic, r.Group, r.QueueID, r.Offset, entry.NoOffset)
}

// Evaluate returns the offset that a queue has after the commit, and the commit's outcome.
func (c Commit) Evaluate(have entry.QueueOffset, exists bool) (entry.QueueOffset, CommitOutcome) {
	switch {
	case !exists:
		return entry.QueueOffset{Queue: c.QueueID, Offset: c.Offset}, Taken
	case c.RefuseIfReset && have.ResetEpoch > c.ResetEpoch:
		return have, Stale
	case c.Offset < have.Offset:
		return have, Lower
	}
	return entry.QueueOffset{Queue: c.QueueID, ResetEpoch: have.ResetEpoch, Offset: c.Offset}, Taken
}

// CommitOffset takes a commit, which must be valid.
func (e *Edit) CommitOffset(c Commit) CommitOutcome {
	have, exists := e.lookupOffsets(entry.OffsetKey(c.Topic, c.Group)).Get(c.QueueID)
	q, outcome := c.Evaluate(have, exists)
	if outcome == Taken {
		e.mergeOffsets(entry.OffsetKey(c.Topic, c.Group), q)
	}
	return outcome
}

// CommitOffsets takes valid commits of one group in one topic, each of another queue, and makes its entry once.
func (e *Edit) CommitOffsets(topic, group string, cs []Commit) {
	key := entry.OffsetKey(topic, group)
	have := e.lookupOffsets(key)
	taken := make([]entry.QueueOffset, 0, len(cs))
	for _, c := range cs {
		own, exists := have.Get(c.QueueID)
		if q, outcome := c.Evaluate(own, exists); outcome == Taken {
			taken = append(taken, q)
		}
	}
	if len(taken) > 0 {
		e.mergeOffsets(key, taken...)
	}
}

// CommitDelayOffset takes the progress of a delay level; a lower offset than the one that is there is not taken.
func (e *Edit) CommitDelayOffset(level int32, offset int64) (CommitOutcome, error) {
	if err := validateDelayOffset(level, offset, 0); err != nil {
		return Lower, err
	}
	have, exists := e.lookupDelayOffset(level)
	if exists && offset < have.Offset {
		return Lower, nil
	}
	e.setIfChanged(entry.DelayKey(level), &entry.DelayOffset{Offset: offset, ResetEpoch: have.ResetEpoch})
	return Taken, nil
}

func validateDelayOffset(level int32, offset, lowest int64) error {
	if level < 1 || level > entry.MaxDelayLevel {
		return entry.ErrOffset.WithField("level").WithMsg("delay level %d", level).WithRemedy("levels are counted from 1")
	}
	return validateQueueAndOffset(0, offset, lowest)
}

func (e *Edit) lookupOffsets(key string) *entry.Offsets {
	i, _ := e.treeEditor.Get(key)
	o, _ := i.Value.(*entry.Offsets)
	return o
}

func (e *Edit) lookupDelayOffset(level int32) (entry.DelayOffset, bool) {
	i, _ := e.treeEditor.Get(entry.DelayKey(level))
	if d, ok := i.Value.(*entry.DelayOffset); ok {
		return *d, true
	}
	return entry.DelayOffset{}, false
}

// mergeOffsets joins queues into the offsets under key.
func (e *Edit) mergeOffsets(key string, queues ...entry.QueueOffset) {
	if have := e.lookupOffsets(key); have != nil {
		e.setIfChanged(key, have.JoinAll(queues))
		return
	}
	e.setIfChanged(key, entry.NewOffsets(queues...))
}

// NewResetEpoch returns the reset epoch for this edit, higher than all that are known.
func (e *Edit) NewResetEpoch() (uint32, error) {
	if e.base.maxResetEpoch == entry.MaxResetEpoch {
		return 0, ErrResetsExhausted.With("kind", e.base.kind)
	}
	return e.base.maxResetEpoch + 1, nil
}

// ResetOffsets takes resets, which must be valid, with the reset epoch from NewResetEpoch. Of two for one queue the
// later one wins, even if it is lower. Each entry is made once.
func (e *Edit) ResetOffsets(resets []Reset, epoch uint32) {
	type place struct{ topic, group string }
	last := map[place]map[int32]int64{}
	for _, r := range resets {
		at := place{r.Topic, r.Group}
		if last[at] == nil {
			last[at] = map[int32]int64{}
		}
		last[at][r.QueueID] = r.Offset
	}
	for at, offsets := range last {
		key := entry.OffsetKey(at.topic, at.group)
		var queues []entry.QueueOffset
		if have := e.lookupOffsets(key); have != nil {
			for q := range have.All() {
				if _, again := offsets[q.Queue]; !again {
					queues = append(queues, q)
				}
			}
		}
		for queue, offset := range offsets {
			queues = append(queues, entry.QueueOffset{Queue: queue, ResetEpoch: epoch, Offset: offset})
		}
		e.setIfChanged(key, entry.NewOffsets(queues...))
	}
}

// ResetDelayOffset sets the offset of a delay level whatever it was.
func (e *Edit) ResetDelayOffset(level int32, offset int64, epoch uint32) error {
	if err := validateDelayOffset(level, offset, entry.NoOffset); err != nil {
		return err
	}
	e.setIfChanged(entry.DelayKey(level), &entry.DelayOffset{Offset: offset, ResetEpoch: epoch})
	return nil
}
