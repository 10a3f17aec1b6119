package dedup

import (
	"bytes"
	"encoding/binary"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// propertyConsumed is the time at which a classic client gave a message to its listener.
const propertyConsumed = "CONSUME_START_TIME"

// sentTo returns the topic to which a producer has sent a record. It is nil for a record that the store has made of
// another one: a delivery, a commit, a recall, a record that was moved.
func sentTo(v *record.View) []byte {
	if v.PreparedOffset() != 0 || record.Transaction(v.SysFlag) != record.TransactionNone {
		return nil
	}
	if _, waits := waiting.QueueOf(v.Topic, v.QueueID); waits {
		return waiting.RealTopic(v)
	}
	return v.Topic
}

// appendIdentity appends what a repeat has in common with the send v to the topic. keyed says that the application has
// named the message; else the bodies must be equal too. Files hold hashes of the result: see FORMAT.md.
func appendIdentity(dst, topic []byte, v *record.View) (_ []byte, keyed bool) {
	var key, id, tag, group, consumed []byte
	var delays [4][]byte
	record.EachProperty(v.Properties, func(name, value []byte) bool {
		switch string(name) {
		case rocketmq.PropertyDedupKey:
			key = value
		case record.PropertyUniqueKey:
			id = value
		case record.PropertyTags:
			tag = value
		case record.PropertyDelay:
			delays[0] = value
		case record.PropertyTimerDelaySec:
			delays[1] = value
		case record.PropertyTimerDelayMs:
			delays[2] = value
		case record.PropertyTimerDeliverMs:
			delays[3] = value
		case propertyConsumed:
			consumed = value
		}
		return true
	})
	// A half message may be rolled back, and only its producer group can end it, so it stands in for no other send.
	if string(v.Topic) == rocketmq.TopicTransactionHalf {
		group = []byte(waiting.Group(v))
	}
	dst = appendFields(dst, topic, group, key)
	if key != nil {
		return dst, true
	}
	// A listener that sends its message again with a delay, to look at it later, may do so more than once.
	if _, waits := waiting.QueueOf(v.Topic, v.QueueID); !waits || group != nil {
		consumed = nil
	}
	dst = appendFields(appendFields(dst, id, tag, consumed), delays[:]...)
	return binary.BigEndian.AppendUint32(dst, v.BodyCRC), false
}

func appendFields(dst []byte, fields ...[]byte) []byte {
	for _, field := range fields {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(field)))
		if len(field) > 0 { // most are empty, and the copy is a call
			dst = append(dst, field...)
		}
	}
	return dst
}

// sameMessage reports whether the send v repeats first, in a topic with a window.
func sameMessage(first, v *record.View) bool {
	topic := sentTo(first)
	if topic == nil {
		return false
	}
	a, keyed := appendIdentity(nil, topic, first)
	b, _ := appendIdentity(nil, sentTo(v), v)
	return bytes.Equal(a, b) && (keyed || bytes.Equal(first.Body, v.Body))
}

// samePut reports whether v is another try of the put that stored first.
func samePut(first, v *record.View) bool {
	a, _ := first.PutID()
	b, _ := v.PutID()
	return a == b && bytes.Equal(sentTo(first), sentTo(v)) && bytes.Equal(first.Body, v.Body)
}
