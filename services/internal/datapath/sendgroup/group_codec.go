package sendgroup

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	// minMessageSize is the size of an encoded message that is empty, in bytes.
	minMessageSize = 6
	// maxTimeLeft bounds the time that is left for a send.
	maxTimeLeft = time.Hour
)

// The flags of a send.
const flagBatch, flagUnrefusable = 1, 2

// AppendGroup appends the encoding of a group. Each deadline becomes the time that is left, as clocks differ.
func AppendGroup(b []byte, group []*Send, now time.Time) []byte {
	count := 0
	for _, s := range group {
		count += len(s.Messages)
	}
	b = appendVarints(b, int64(count))
	for _, s := range group {
		left := min(max(s.Deadline.Sub(now), 0), maxTimeLeft)
		flags := boolToInt(s.IsBatch)*flagBatch | boolToInt(s.Unrefusable)*flagUnrefusable
		b = appendVarints(b, int64(s.Number), int64(s.PredecessorNumber), flags, int64(s.QueueID), int64(s.PutID),
			s.FirstTryAtMillis, s.AgeMillis, left.Milliseconds())
		var room [18]byte
		host, _ := s.Messages[0].BornHost.AppendBinary(room[:0]) // It never fails.
		b = appendBytes(appendBytes(appendBytes(b, s.TraceParent), s.Messages[0].Topic), host)
		b = appendVarints(b, int64(len(s.Messages)))
		born := int64(0)
		for i := range s.Messages {
			m := &s.Messages[i]
			b = appendVarints(b, int64(m.Flag), int64(m.SysFlag), int64(m.ReconsumeTimes), m.BornTimestamp-born)
			b, born = appendBytes(appendBytes(b, m.Properties), m.Body), m.BornTimestamp
		}
	}
	return b
}

// PeekCountAndFirstSend returns how many messages an encoded group claims to have, and the number of its first send.
// Decode takes memory for no more messages.
func PeekCountAndFirstSend(encoded []byte) (messages int, first uint64) {
	r := &fieldReader{data: encoded}
	return r.messageCount(), uint64(r.varintInRange("number", 1, math.MaxInt64))
}

func (r *fieldReader) messageCount() int {
	return int(r.varintInRange("messages", 1, int64(len(r.data)/minMessageSize)))
}

// Decoder reads the groups of one session. The zero value is ready.
type Decoder struct {
	lastSendNumber uint64 // It is the number of the last send.
	lastTopic      string // It is the topic of the last send.
	sends          []Send
	sendPointers   []*Send
	messages       []Message
}

// Decode checks the form of a group, and returns its sends. They point into encoded, and are valid until Release.
func (d *Decoder) Decode(encoded []byte, now time.Time) ([]*Send, error) {
	d.Release()
	r := &fieldReader{data: encoded}
	count := r.messageCount()
	d.messages = slices.Grow(d.messages, count)[:count]
	free := d.messages
	for r.more() && len(free) > 0 && (count <= MaxMessages || len(d.sends) == 0) {
		s := d.readSend(r, free, now)
		d.sends, free = append(d.sends, s), free[len(s.Messages):]
	}
	if r.more() || len(free) > 0 {
		r.fail("messages")
	}
	if r.err != nil {
		return nil, r.err
	}
	for i := range d.sends {
		d.sendPointers = append(d.sendPointers, &d.sends[i])
	}
	return d.sendPointers, nil
}

// Keep leaves the last group to the caller, so that it stays valid.
func (d *Decoder) Keep() { d.sends, d.sendPointers, d.messages = nil, nil, nil }

// Release forgets the last group, so that an idle session does not keep its bytes.
func (d *Decoder) Release() {
	clear(d.sends)
	clear(d.messages)
	if cap(d.messages) > 2*MaxMessages {
		d.messages = nil
	}
	d.sends, d.sendPointers, d.messages = d.sends[:0], d.sendPointers[:0], d.messages[:0]
}

// readSend reads a send, whose messages become the first ones of free.
func (d *Decoder) readSend(r *fieldReader, free []Message, now time.Time) (s Send) {
	s.Number = uint64(r.varintInRange("number", int64(d.lastSendNumber)+1, math.MaxInt64-1))
	s.PredecessorNumber, d.lastSendNumber = uint64(r.varintInRange("after", 0, int64(s.Number)-1)), s.Number
	flags := r.varintInRange("batch", 0, flagBatch|flagUnrefusable)
	s.IsBatch, s.Unrefusable, s.QueueID = flags&flagBatch != 0, flags&flagUnrefusable != 0, r.int32("queue_id")
	s.PutID = uint64(r.varintInRange("put_id", 0, record.MaxPutID-int64(len(free))))
	s.FirstTryAtMillis, s.AgeMillis = r.varintInRange("first_try", 0, math.MaxInt64), r.int64("age")
	if s.FirstTryAtMillis != 0 && s.PutID == 0 {
		r.fail("put_id")
	}
	s.Deadline = now.Add(time.Duration(r.varintInRange("time_left", 0, maxTimeLeft.Milliseconds())) * time.Millisecond)
	s.Came, s.TraceParent = now, string(r.bytes("traceparent"))
	if topic := r.bytes("topic"); string(topic) != d.lastTopic {
		d.lastTopic = string(topic)
	}
	var host netip.AddrPort
	if host.UnmarshalBinary(r.bytes("born_host")) != nil {
		r.fail("born_host")
	}
	if !s.IsBatch {
		free = free[:1]
	}
	s.Messages = free[:r.varintInRange("messages", 1, int64(len(free)))]
	born := int64(0)
	for i := range s.Messages {
		m := &s.Messages[i]
		m.Flag, m.SysFlag, m.ReconsumeTimes = r.int32("flag"), r.int32("sys_flag"), r.int32("reconsume_times")
		born += r.int64("born_timestamp")
		m.Topic, m.BornHost, m.BornTimestamp = d.lastTopic, host, born
		m.Properties, m.Body = r.bytes("properties"), r.bytes("body")
	}
	return s
}
