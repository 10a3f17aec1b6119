package waiting

import (
	"bytes"
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/storage/internal/message"
)

type action uint8

const (
	opens   action = iota // the entry
	passes                // the entry is in its queue and does not wait: a recall
	closes                // Ref
	claims                // the oldest open record of the kind Queue with Key
	commits               // the half message at Offset, if it has Key
)

// event is one thing that the record at a log offset does to the table.
type event struct {
	Entry
	at     int64
	action action
	marks  bool // what it closes is committed, or recalled
}

// events appends what a record does.
func (r Rules) events(dst []event, v *message.View) []event {
	at := v.PhysicalOffset
	e, waits := r.EntryOf(v)
	recall := waits && e.Queue == Timers && has(v, propRecall)
	if recall {
		dst = append(dst, event{e, at, passes, false})
	} else if waits {
		dst = append(dst, event{e, at, opens, false})
	}
	claim := func(kind Queue, topic []byte) []event {
		return append(dst, event{Entry{Ref: Ref{Queue: kind}, Key: keyOf(kind, topic, v)}, at, claims, false})
	}
	switch ref, linked := linkOf(v); {
	case linked:
		return append(dst, event{Entry{Ref: ref}, at, closes, recall})
	case waits:
		// The newest half record stands for all of its message: producers repeat puts, and RocketMQ each check.
		if recall || e.Queue == Halves || e.Queue == Timers && has(v, propRolls) {
			return append(dst, event{e, at, claims, recall})
		}
		return dst
	case string(v.Topic) == rocketmq.TopicTransactionOp:
		return opEvents(dst, v)
	case string(v.Topic) == rocketmq.TopicTransactionCheckMax:
		topic, _ := v.Property(propRealTopic)
		return claim(Halves, topic)
	case message.Transaction(v.SysFlag) == message.TransactionCommit:
		half := Entry{Offset: v.PreparedTransactionOffset, Key: keyOf(Halves, v.Topic, v)}
		dst = append(dst, event{half, at, commits, true}, event{half, at, claims, true})
	}
	if bytes.Contains(v.Properties, []byte(propSlot)) {
		dst = claim(Timers, v.Topic)
	}
	if bytes.Contains(v.Properties, []byte(propRealTopic)) {
		// Timers and transactions have that property, too; each claim costs a search.
		if has(v, message.PropertyDelay) || !has(v, propSlot) && !has(v, propGroup) {
			dst = claim(Levels, v.Topic)
		}
	}
	return dst
}

// opEvents reads an op record: queue offsets of half messages, from RocketMQ 5.1 on each with a comma.
func opEvents(dst []event, v *message.View) []event {
	for text := range bytes.SplitSeq(v.Body, []byte(",")) {
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && n >= 0 && v.QueueID == 0 {
			dst = append(dst, event{Entry{Ref: Ref{Halves, n}}, v.PhysicalOffset, closes, false})
		}
	}
	return dst
}
