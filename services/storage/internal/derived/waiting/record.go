package waiting

import (
	"bytes"
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Names of properties. All but the last are RocketMQ's.
const (
	propRealTopic   = "REAL_TOPIC"
	propRealQueue   = "REAL_QID"
	propSlot        = "TIMER_OUT_MS"
	propRolls       = "TIMER_ROLL_TIMES"
	propRecall      = "TIMER_DEL_UNIQKEY"
	propGroup       = "PGROUP"
	propImmunity    = "CHECK_IMMUNITY_TIME_IN_SECONDS"
	propChecks      = "TRANSACTION_CHECK_TIMES"
	propFirstHalf   = "TRAN_PREPARED_QUEUE_OFFSET"
	propOriginalDue = "TANDEM_DUE_MS"
)

// second is the width of a slot of RocketMQ's timer, ms.
const second = 1000

// Queue is a queue of waiting records.
type Queue uint16

// The queues. Delay level n is Levels + n - 1.
const (
	Halves Queue = iota
	Timers
	Levels
	maxQueue = 1<<14 - 1
)

// Kind is q, or Levels for every delay level.
func (q Queue) Kind() Queue { return min(q, Levels) }

// QueueOf reports whether records of a topic's queue wait.
func QueueOf[T string | []byte](topic T, id int32) (Queue, bool) {
	switch string(topic) {
	case rocketmq.TopicTransactionHalf:
		return Halves, id == 0
	case rocketmq.TopicTimer:
		return Timers, id == 0
	case rocketmq.TopicSchedule:
		return Levels + Queue(id), id >= 0 && id <= maxQueue-int32(Levels)
	}
	return 0, false
}

// Ref names a waiting record.
type Ref struct {
	Queue       Queue
	QueueOffset int64
}

// A record refers to a waiting record by a packed Ref in the field PreparedTransactionOffset. RocketMQ uses that field
// in commit records only, and neither it nor a client passes it on, as they would a property.
const (
	refFlag        = 1 << 62
	refOffsetBits  = 48
	maxQueueOffset = 1<<refOffsetBits - 1
)

func (r Ref) pack() int64 { return refFlag | int64(r.Queue)<<refOffsetBits | r.QueueOffset }

func refIn(v *record.View) (Ref, bool) {
	n := v.PreparedTransactionOffset
	return Ref{Queue(n >> refOffsetBits & maxQueue), n & maxQueueOffset}, n >= refFlag
}

// Entry is what the index knows of a waiting record.
type Entry struct {
	Ref
	Offset int64 // the record's log offset
	Size   int32
	Due    int64  // the time of the delivery, or of the first check, in Unix ms
	Key    uint64 // the same for all records of one message
}

// Rules say when records are due, and which puts are refused.
type Rules struct {
	Levels     record.DelayLevels
	MaxDelay   int64 // is the longest delay of a timed message, in ms
	FirstCheck int64 // is the time from the put of a half message to its first check, in ms
}

// EntryOf returns the entry of a waiting record; false for any other.
func (r Rules) EntryOf(v *record.View) (Entry, bool) {
	q, ok := QueueOf(v.Topic, v.QueueID)
	if !ok || !record.Queued(v.SysFlag) || v.QueueOffset < 0 || v.QueueOffset > maxQueueOffset {
		return Entry{}, false
	}
	return Entry{Ref{q, v.QueueOffset}, v.PhysicalOffset, v.Size, r.due(q, v), keyOf(q, RealTopic(v), v)}, true
}

// Immunity returns the time from the put of a half record to its first check, ms.
func (r Rules) Immunity(half *record.View) int64 {
	if n, ok := number(half, propImmunity); ok && n >= 0 {
		return min(n, maxImmunity) * second
	}
	return r.FirstCheck
}

// PutTime returns when a half message was first stored, ms, also for a record that was written again.
func (r Rules) PutTime(half *record.View) int64 { return r.due(Halves, half) - r.Immunity(half) }

func (r Rules) due(q Queue, v *record.View) int64 {
	if _, moved := refIn(v); moved {
		if due, ok := number(v, propOriginalDue); ok {
			return due
		}
	}
	switch q {
	case Halves:
		return v.StoreTimestamp + r.Immunity(v)
	case Timers:
		slot, _ := number(v, propSlot)
		if name, at, err := deliverTime(v.Properties, v.StoreTimestamp); name != "" && err == nil && at > slot {
			return min(at, slot+second)
		}
		return slot + second
	default:
		return r.levelDue(q, v.StoreTimestamp)
	}
}

// levelDue returns when a record of a delay level is due that was stored at a time.
func (r Rules) levelDue(q Queue, storedAt int64) int64 {
	return r.Levels.DeliverTime(min(int(q-Levels)+1, r.Levels.Max()), storedAt)
}

// Slot returns the second of RocketMQ's timer at whose end a message is delivered that is due at that time.
func Slot(due int64) int64 { return (due - 1) / second * second }

// Group returns the producer group of a half message.
func Group(v *record.View) string {
	group, _ := v.Property(propGroup)
	return string(group)
}

// RealTopic returns the topic to which a waiting message was put, aliasing the record.
func RealTopic(v *record.View) []byte {
	topic, _ := v.Property(propRealTopic)
	return topic
}

// RealQueue returns the queue to which a waiting message was put.
func RealQueue(v *record.View) int32 {
	queue, _ := number(v, propRealQueue)
	return int32(queue)
}

// Sender returns the id of the producer that has put a half message; empty if it gave none.
func Sender(v *record.View) string {
	id, _ := v.Property(rocketmq.PropertySender)
	return string(id)
}

func number(v *record.View, name string) (int64, bool) {
	text, ok := v.Property(name)
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	return n, err == nil
}

func has(v *record.View, name string) bool {
	_, ok := v.Property(name)
	return ok
}

// keyOf hashes what a waiting record for the topic has in common with the records that RocketMQ makes of it.
func keyOf(q Queue, topic []byte, v *record.View) uint64 {
	id, _ := v.Property(record.PropertyUniqueKey)
	h, serial := hashStart.text(topic), uint64(0)
	switch q {
	case Halves:
		group, _ := v.Property(propGroup)
		h, serial = h.text(group).number(int64(v.BodyCRC)), serialOf(v)
	case Timers:
		if target, ok := v.Property(propRecall); ok {
			id = bytes.TrimPrefix(target, []byte(string(topic)+"+")) // the prefix of RocketMQ 5.3.2 and 5.3.3
		}
		slot, _ := v.Property(propSlot)
		h = h.text(slot)
	default:
	}
	if q >= Levels || id == nil {
		h = h.number(v.BornTimestamp).number(int64(v.BodyCRC)).number(int64(v.ReconsumeTimes))
	}
	return uint64(h.text(id)) ^ serial
}

// hash is FNV-1a, with a wider step for numbers. Its values are saved and handed out: it must not change.
type hash uint64

const hashStart hash = 14695981039346656037

func (h hash) text(b []byte) hash {
	for _, c := range b {
		h = (h ^ hash(c)) * 1099511628211
	}
	return h.number(int64(len(b)))
}

func (h hash) number(n int64) hash {
	h = (h ^ hash(n)) * 0x9E3779B97F4A7C15
	return h ^ h>>32
}
