package dedup

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

const (
	// propertyResendCount counts how often a message was consumed and then sent to a topic with a window.
	propertyResendCount = "TANDEM_SENT_ON"
	// propertyCancels makes a send the cancellation of a timed message.
	propertyCancels  = "TIMER_DEL_UNIQKEY"
	propertyProducer = "PGROUP"
	// propertyRegion is added to each message that a classic client gets, also by a lookup. No sender may set it.
	propertyRegion = "MSG_REGION"

	// fewProperties is how many are sorted without an allocation.
	fewProperties = 32
)

// originalTopic returns the topic to which a producer has sent a record. It is nil for a record that the store has made
// of another one: a delivery, a commit, a recall, a record that was moved.
func originalTopic(v *record.View) []byte {
	if v.PreparedOffset() != 0 || record.Transaction(v.SysFlag) != record.TransactionNone {
		return nil
	}
	if _, waits := waiting.QueueOf(v.Topic, v.QueueID); waits {
		return waiting.RealTopic(v)
	}
	return v.Topic
}

// AppendResendProperties appends the properties to store for a send to a topic with a window, if it is a message
// that was consumed or looked up and is sent again; else it returns nil. Its sender may have changed nothing, and so a
// count tells it from the copy that was read. A client's retry of the send gets the same count.
func AppendResendProperties(dst, props []byte) []byte {
	if !bytes.Contains(props, []byte(record.PropertyConsumed)) && !bytes.Contains(props, []byte(propertyRegion)) {
		return nil
	}
	var consumed bool
	var count uint64
	record.EachProperty(props, func(name, value []byte) bool {
		switch string(name) {
		case propertyResendCount:
			count, _ = strconv.ParseUint(string(value), 10, 62) // 0 for what is no number
		case record.PropertyCRC32:
		default:
			consumed = consumed || string(name) == record.PropertyConsumed || string(name) == propertyRegion
			dst = append(append(append(append(dst, name...), 1), value...), 2)
		}
		return true
	})
	if !consumed {
		return nil
	}
	return append(strconv.AppendUint(append(dst, propertyResendCount+"\x01"...), count+1, 10), 2)
}

// appendIdentity appends what a duplicate has in common with the send v to the topic. keyed says that the application
// has named the message; else the bodies must be equal too. Files hold hashes of the result: see FORMAT.md.
func appendIdentity(dst, topic []byte, v *record.View) (_ []byte, keyed bool) {
	var key, group, cancels []byte
	pairs := make([][]byte, 0, fewProperties) // on the stack
	record.EachProperty(v.Properties, func(name, value []byte) bool {
		switch string(name) {
		case rocketmq.PropertyDedupKey:
			key = value
		case propertyProducer:
			group = value
		case propertyCancels:
			cancels = value
		}
		if isSenderProperty(name, value) {
			pairs = append(pairs, name[:len(name)+1+len(value)]) // the value follows the name and a separator
		}
		return true
	})
	// Only its own producer group can end a half message, so the group is a part of its identity.
	if !isHalf(v) {
		group = nil
	}
	dst = appendFields(dst, topic, group, key)
	if key != nil {
		return append(dst, cancels...), true // a cancellation may have the key of the message that it cancels
	}
	dst = binary.BigEndian.AppendUint32(dst, v.BodyCRC)
	dst = binary.BigEndian.AppendUint32(dst, uint32(v.Flag))
	dst = binary.BigEndian.AppendUint32(dst, uint32(v.ReconsumeTimes))
	slices.SortFunc(pairs, bytes.Compare) // clients and proxies keep properties in maps
	return appendFields(dst, pairs...), false
}

// isSenderProperty reports whether a property is the same in all tries of a send, as its sender has set it.
func isSenderProperty(name, value []byte) bool {
	switch string(name) {
	case record.PropertyUniqueKey, record.PropertyTags, record.PropertyKeys, propertyResendCount,
		rocketmq.PropertySentOnBy:
		return true
	case record.PropertyWait: // only some clients and servers write the default
		return string(value) == "false"
	// A storage, a proxy or a broker of RocketMQ sets these.
	case record.PropertyCRC32, record.PropertyInnerMultiQueueOffset, "REAL_TOPIC", "REAL_QID", "TIMER_OUT_MS",
		"TIMER_ROLL_TIMES", "__transactionId__", "TRANSACTION_CHECK_TIMES", "TRAN_PREPARED_QUEUE_OFFSET", "POP_CK",
		"CLUSTER", propertyRegion, "TRACE_ON", "__BORNHOST", "BORN_TIMESTAMP":
		return false
	// Tracing libraries give each try a span of its own.
	case record.PropertyTraceParent, "tracestate", "TRACE_CONTEXT", "b3", "uber-trace-id", "sw8", "sw8-x",
		"X-Amzn-Trace-Id", "elasticapmtraceparent":
		return false
	}
	for _, prefix := range [...]string{"TANDEM_", "X-B3-", "ot-tracer-", "x-datadog-"} {
		if len(name) >= len(prefix) && string(name[:len(prefix)]) == prefix {
			return false
		}
	}
	return true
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
	topic := originalTopic(first)
	if topic == nil {
		return false
	}
	a, keyed := appendIdentity(nil, topic, first)
	b, _ := appendIdentity(nil, originalTopic(v), v)
	return bytes.Equal(a, b) && (keyed || bytes.Equal(first.Body, v.Body))
}

// samePut reports whether v is another try of the put that stored first.
func samePut(first, v *record.View) bool {
	a, _ := first.PutID()
	b, _ := v.PutID()
	return a == b && bytes.Equal(originalTopic(first), originalTopic(v)) && bytes.Equal(first.Body, v.Body)
}
