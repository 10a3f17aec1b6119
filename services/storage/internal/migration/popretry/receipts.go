package popretry

import (
	"encoding/json"
	"strings"

	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Tags of the records in a revive queue.
const tagReceipt, tagAck, tagBatchAck = "ck", "ack", "bAck"

// maxBatch is the most messages that a receipt has bits for.
const maxBatch = 32

// poppedMessage is one message of a batch. As JSON it is the body of its acknowledgement.
type poppedMessage struct {
	Offset           int64  `json:"ao"`
	Broker           string `json:"bn,omitempty"`
	Group            string `json:"c"`
	PopTime          int64  `json:"pt"`
	QueueID          int32  `json:"q"`
	BatchStartOffset int64  `json:"so"` // queue offset of the batch
	Topic            string `json:"t"`
}

// key leaves out the broker's name, which not every record of a batch has.
func (p poppedMessage) key() poppedMessage {
	p.Broker = ""
	return p
}

// reviveBody is the JSON body of a receipt, an acknowledgement or a batch acknowledgement.
type reviveBody struct {
	poppedMessage

	Count           int     `json:"n"`
	OffsetDiffs     []int64 `json:"d"`  // the offsets relative to BatchStartOffset; empty if they are consecutive
	AckedBits       int32   `json:"bm"` // a bit for each message
	InvisibleMillis int64   `json:"it"`
	Suspended       bool    `json:"sp"` // the attempt does not count
	AckedOffsets    []int64 `json:"aol"`
}

// unackedMessage is a message without an acknowledgement.
type unackedMessage struct {
	poppedMessage

	reviveOffset        int64 // offset in the revive queue
	visibleAt           int64 // ms since 1970
	keepsReconsumeTimes bool
}

// unackedSet has the messages that a range of a revive queue leaves without an acknowledgement.
type unackedSet map[poppedMessage]unackedMessage

// applyReviveRecord takes the record at an offset of the revive queue. One that names no message changes nothing.
func (u unackedSet) applyReviveRecord(at int64, tag string, text []byte) {
	var b reviveBody
	if json.Unmarshal(text, &b) != nil || b.Topic == "" || b.Group == "" {
		return
	}
	switch tag {
	case tagAck:
		delete(u, b.key())
	case tagBatchAck:
		for _, b.Offset = range b.AckedOffsets {
			delete(u, b.key())
		}
	case tagReceipt:
		for i := range min(b.Count, maxBatch) {
			b.Offset = b.BatchStartOffset + int64(i)
			if i < len(b.OffsetDiffs) {
				b.Offset = b.BatchStartOffset + b.OffsetDiffs[i]
			}
			if b.AckedBits>>i&1 == 0 {
				u[b.key()] = unackedMessage{b.poppedMessage, at, b.PopTime + b.InvisibleMillis, b.Suspended}
			}
		}
	}
}

// retryRecord returns the copy of the message v for the retry topic, without the properties that have delayed v.
func (p unackedMessage) retryRecord(v *record.View) (record.Draft, error) {
	d := record.Draft{
		Topic: p.Topic, Flag: v.Flag, SysFlag: v.SysFlag &^ record.TransactionMask, BornTimestamp: v.BornTimestamp,
		BornHost: v.BornHost, ReconsumeTimes: v.ReconsumeTimes, Body: v.Body,
	}
	if !p.keepsReconsumeTimes {
		d.ReconsumeTimes++
	}
	first := !strings.HasPrefix(p.Topic, rocketmq.RetryPrefix)
	record.EachProperty(v.Properties, func(key, value []byte) bool {
		switch name := string(key); {
		case name == record.PropertyDelay, name == record.PropertyTransactionMessage, name == record.PropertyCRC32:
		case strings.HasPrefix(name, "TIMER_"), strings.HasPrefix(name, "REAL_"),
			first && name == rocketmq.PropertyRetryTopic:
		default:
			d.Properties = record.AppendProperty(d.Properties, name, string(value))
		}
		return true
	})
	if !first {
		return d, nil
	}
	d.Topic = receipt.Retry.Topic(p.Group, p.Topic)
	// The name of the retry topic can mean two groups.
	d.Properties = record.AppendProperty(d.Properties, rocketmq.PropertyRetryTopic, p.Topic)
	return d, record.CheckTopic(d.Topic)
}

// ackRecord returns the acknowledgement for a revive queue.
func (p unackedMessage) ackRecord(topic string, queueID int32) record.Draft {
	text, _ := json.Marshal(p.poppedMessage) // numbers and strings
	return record.Draft{
		Topic: topic, QueueID: queueID, BornTimestamp: p.visibleAt, Body: text,
		Properties: record.AppendProperty(nil, record.PropertyTags, tagAck),
	}
}
