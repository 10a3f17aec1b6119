package store

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/keyindex"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
)

// Head identifies a message without its body. The zero value is no message.
type Head struct {
	StoreTimestamp int64
	MessageID, Tag string // their first maxHeadText bytes
	ReconsumeTimes int32
}

const maxHeadText = 256

// Head returns the head of the message at a queue offset; none where no readable, undamaged message is there, or
// where shown, which may be nil, refuses it.
func (s *Store) Head(topic string, queueID int32, queueOffset int64, shown func(*record.View) bool) (Head, error) {
	q := s.queues.Lookup(topic, queueID)
	if q == nil || queueOffset < q.Min() || queueOffset >= q.Max() {
		return Head{}, nil
	}
	var units [1]queue.Unit
	n, err := q.Read(queueOffset, units[:])
	if err != nil && queueOffset >= q.Min() { // else retention has just removed it
		return Head{}, fmtQueue(err, q, queueOffset)
	}
	u := units[0]
	if n == 0 || u.Blank() || u.End() > s.log.Readable().Load() {
		return Head{}, nil
	}
	var head Head
	err = s.viewMessage(q, selectedUnit{u, queueOffset}, func(v *record.View) { head = headOf(v, shown) })
	return head, fmtQueue(err, q, queueOffset)
}

func headOf(v *record.View, shown func(*record.View) bool) Head {
	if shown != nil && !shown(v) {
		return Head{}
	}
	text := func(name string) string {
		value, _ := v.Property(name)
		return strings.ToValidUTF8(string(value[:min(len(value), maxHeadText)]), "\uFFFD")
	}
	return Head{v.StoreTimestamp, text(record.PropertyUniqueKey), text(record.PropertyTags), v.ReconsumeTimes}
}

// FindTopics returns the topics that have a message with an id, sorted. The key index hashes topic and key together,
// so each topic is looked up.
func (s *Store) FindTopics(ctx context.Context, messageID string) (found []string, _ error) {
	if s.o.Keys == nil {
		return nil, ErrNoKeyIndex
	}
	err := s.o.Keys.Read(ctx, func() error {
		found = nil
		topics := []string{rocketmq.TopicSchedule, rocketmq.TopicTimer, rocketmq.TopicTransactionHalf}
		for _, q := range s.queues.List() {
			topics = append(topics, q.Topic())
		}
		slices.Sort(topics)
		for _, topic := range slices.Compact(topics) {
			records, _, err := s.collectByKey(ctx, &KeyGet{
				Query:       keyindex.Query{Topic: topic, Key: messageID, Unique: true, To: math.MaxInt64, Before: math.MaxInt64},
				MaxMessages: 1, MaxFirstBytes: math.MaxInt,
			})
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if len(records) > 0 {
				found = append(found, topic)
			}
		}
		return nil
	})
	return found, err
}
