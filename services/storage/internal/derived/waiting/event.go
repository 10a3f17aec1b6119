package waiting

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

type action uint8

const (
	actionOpen     action = iota // opens the entry
	actionSkip                   // adds an entry that does not wait, which is a recall
	actionClose                  // closes the record Ref
	actionClaim                  // closes the oldest open record of the kind Queue with Key
	actionEndByKey               // ends the transaction with Key; Offset is what a commit record names, or -1
	actionEndByRef               // ends the transaction of the half record Ref
)

// event is one thing that the record at a log offset does to the table.
type event struct {
	Entry
	at     int64
	action action
	ending closeKind // how it closes a record
	group  string    // the consumer group, if the opened entry is a retry
}

// events appends what a record does.
func (r Rules) events(dst []event, v *record.View) []event {
	at := v.PhysicalOffset
	e, waits := r.EntryOf(v)
	recall := waits && e.Queue == Timers && has(v, propRecall)
	how := closedPlain
	if recall {
		dst, how = append(dst, event{e, at, actionSkip, closedPlain, ""}), closedMarked
	} else if waits {
		dst = append(dst, event{e, at, actionOpen, closedPlain, retryGroup(e.Queue, v)})
	}
	claim := func(kind Queue) []event {
		return append(dst, event{
			Entry{Ref: Ref{Queue: kind}, Key: keyOf(kind, v.Topic, v)}, at, actionClaim, closedPlain, "",
		})
	}
	switch ref, refers := refIn(v); {
	case string(v.Topic) == rocketmq.TopicTransactionCheckMax:
		topic, _ := v.Property(propRealTopic)
		return append(dst, event{Entry{Offset: -1, Key: keyOf(Halves, topic, v)}, at, actionEndByKey, closedProvisional, ""})
	case refers:
		return append(dst, event{Entry{Ref: ref}, at, actionClose, how, ""})
	case waits:
		if recall || e.Queue == Timers && has(v, propRolls) {
			return append(dst, event{e, at, actionClaim, how, ""})
		}
		return dst
	case string(v.Topic) == rocketmq.TopicTransactionOp:
		return opEvents(dst, v)
	case record.Transaction(v.SysFlag) == record.TransactionCommit:
		half := Entry{Offset: v.PreparedTransactionOffset, Key: keyOf(Halves, v.Topic, v)}
		dst = append(dst, event{half, at, actionEndByKey, closedMarked, ""})
	}
	if id, _ := v.PutID(); id != 0 { // a producer has sent on what was delivered; that closes nothing
		return dst
	}
	if bytes.Contains(v.Properties, []byte(propSlot)) {
		dst = claim(Timers)
	}
	if bytes.Contains(v.Properties, []byte(propRealTopic)) {
		// Timers and transactions have that property, too; each claim costs a search.
		if has(v, record.PropertyDelay) || !has(v, propSlot) && !has(v, propGroup) {
			dst = claim(Levels)
		}
	}
	return dst
}

// Concerns reports whether a record waits, or may close one.
func Concerns(v *record.View) bool { return len(Rules{}.events(nil, v)) > 0 }

// Removed describes the part of a log that retention has removed.
type Removed struct {
	// First is the first offset of the log, and Starts has the first queue offset of each queue.
	First  int64
	Starts map[Queue]int64
}

// ClosedBy reports whether a record closes a removed record by its reference or its offset. A plain op record does not
// count: it either follows the record that does, or it is a final rollback, which discards the message anyway.
func (r Removed) ClosedBy(v *record.View) bool {
	return slices.ContainsFunc(Rules{}.events(nil, v), func(e event) bool {
		if e.action == actionClose || e.action == actionEndByRef && e.ending != closedPlain {
			return e.QueueOffset < r.Starts[e.Queue]
		}
		return e.action == actionEndByKey && 0 <= e.Offset && e.Offset < r.First
	})
}

// opEvents reads an op record: queue offsets of half messages, from RocketMQ 5.1 on each with a comma.
func opEvents(dst []event, v *record.View) []event {
	for text := range bytes.SplitSeq(v.Body, []byte(",")) {
		if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && n >= 0 && v.QueueID == 0 {
			dst = append(dst, event{Entry{Ref: Ref{Halves, n}}, v.PhysicalOffset, actionEndByRef, closeKindOf(v), ""})
		}
	}
	return dst
}
