package entry

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/services/internal/packed"
)

// AppendPacked appends a key and its value in the form of chunks. Two entries have the same bytes exactly if they are
// equal.
func AppendPacked(b []byte, key string, v Value) []byte {
	return v.appendPacked(packed.AppendText(b, key))
}

// AbsentFieldBits returns a bit for each field, in the order of their names, that the config's JSON lacked and that
// still has its default. Such fields need not be written. The bits do not count for equality.
func AbsentFieldBits(v Value) uint32 {
	switch v := v.(type) {
	case *TopicConfig:
		return absentBits(topicProperties, v, v.absentFieldBits)
	case *GroupConfig:
		return absentBits(groupProperties, v, v.absentFieldBits)
	}
	return 0
}

func absentBits[T any](props []jsonProperty[T], v *T, missing uint32) uint32 {
	var bits uint32
	for i := 0; i < len(props) && missing>>i != 0; i++ {
		if missing&(1<<i) != 0 && props[i].isDefault(v) {
			bits |= 1 << i
		}
	}
	return bits
}

// Unpacker reads what AppendPacked wrote. The zero value is ready.
type Unpacker struct {
	preallocatedTopics []TopicConfig // preallocated room for the next topics
}

// topicBlock is how many topics are allocated together where all or none of them are kept.
const topicBlock = 16

// Read reads a key and its value, and leaves any error in the reader. absent has the bits of AbsentFieldBits. It
// accepts only the exact bytes that AppendPacked writes. With shared, topics are allocated in blocks.
func (u *Unpacker) Read(r *packed.Reader, kind Kind, absent uint32, shared bool) (string, Value) {
	key := r.Text()
	var v Value
	switch kind {
	case Topics:
		v = u.readTopic(r, key, absent, shared)
	case Groups:
		v = readGroup(r, key, absent)
	case ConsumerOffsets:
		v = readOffsets(r)
	default:
		v = &DelayOffset{ResetEpoch: uint32(r.Uvarint(math.MaxUint32)), Offset: readOffset(r)}
	}
	if absent != 0 && AbsentFieldBits(v) != absent {
		r.Failf("%.80q lacks fields that it needs: bits %#x", key, absent)
	}
	return key, v
}

// Flags of a topic and of a group.
const (
	topicOrder    = 1
	topicMultiTag = 2

	groupConsume   = 1
	groupFromMin   = 2
	groupBroadcast = 4
	groupOrderly   = 8
	groupNotify    = 16
	groupPolicy    = 32 // a retry policy follows; else it is the default
)

func bitIf(set bool, bit byte) byte {
	if set {
		return bit
	}
	return 0
}

func (t *TopicConfig) appendPacked(b []byte) []byte {
	b = append(b, bitIf(t.Order, topicOrder)|bitIf(t.FilterType == MultiTag, topicMultiTag))
	b = binary.AppendVarint(b, int64(t.ReadQueues))
	b = binary.AppendVarint(b, int64(t.WriteQueues))
	b = binary.AppendVarint(b, int64(t.Perm))
	b = binary.AppendVarint(b, int64(t.SysFlag))
	b = appendAttributes(b, t.Attributes)
	return AppendUnknownFields(b, t.UnknownFields)
}

func (u *Unpacker) readTopic(r *packed.Reader, key string, absent uint32, shared bool) *TopicConfig {
	var t *TopicConfig
	if shared {
		if len(u.preallocatedTopics) == 0 {
			u.preallocatedTopics = make([]TopicConfig, topicBlock)
		}
		t, u.preallocatedTopics = &u.preallocatedTopics[0], u.preallocatedTopics[1:]
	} else {
		t = new(TopicConfig)
	}
	t.Name, t.FilterType, t.absentFieldBits = key, SingleTag, absent
	flags := r.Byte()
	if flags > topicOrder|topicMultiTag {
		r.Fail(fastjson.ErrShape.WithMsg("flags %#x of topic %.80q", flags, key))
	}
	t.Order = flags&topicOrder != 0
	if flags&topicMultiTag != 0 {
		t.FilterType = MultiTag
	}
	t.ReadQueues, t.WriteQueues, t.Perm, t.SysFlag = r.Int32(), r.Int32(), Perm(r.Int32()), r.Int32()
	t.Attributes = readAttributes(r)
	t.UnknownFields = ReadUnknownFields(r)
	refuseKnownFields(r, topicProperties, t.UnknownFields)
	return t
}

func (g *GroupConfig) appendPacked(b []byte) []byte {
	b = append(b, bitIf(g.ConsumeEnable, groupConsume)|bitIf(g.ConsumeFromMinEnable, groupFromMin)|bitIf(g.ConsumeBroadcastEnable, groupBroadcast)|
		bitIf(g.ConsumeMessageOrderly, groupOrderly)|bitIf(g.NotifyConsumerIDsChanged, groupNotify)|bitIf(g.RetryPolicy != DefaultRetryPolicy, groupPolicy))
	b = binary.AppendVarint(b, int64(g.RetryQueues))
	b = binary.AppendVarint(b, int64(g.RetryMax))
	b = binary.AppendVarint(b, g.BrokerID)
	b = binary.AppendVarint(b, g.SlowBrokerID)
	b = binary.AppendVarint(b, int64(g.SysFlag))
	b = binary.AppendVarint(b, int64(g.ConsumeTimeoutMinutes))
	if g.RetryPolicy != DefaultRetryPolicy {
		b = packed.AppendText(b, g.RetryPolicy)
	}
	b = appendAttributes(b, g.Attributes)
	return AppendUnknownFields(b, g.UnknownFields)
}

func readGroup(r *packed.Reader, key string, absent uint32) *GroupConfig {
	flags := r.Byte()
	if flags >= groupPolicy<<1 {
		r.Fail(fastjson.ErrShape.WithMsg("flags %#x of group %.80q", flags, key))
	}
	g := &GroupConfig{
		Name: key, ConsumeEnable: flags&groupConsume != 0, ConsumeFromMinEnable: flags&groupFromMin != 0,
		ConsumeBroadcastEnable: flags&groupBroadcast != 0, ConsumeMessageOrderly: flags&groupOrderly != 0,
		NotifyConsumerIDsChanged: flags&groupNotify != 0, RetryPolicy: DefaultRetryPolicy, absentFieldBits: absent,
	}
	g.RetryQueues, g.RetryMax, g.BrokerID, g.SlowBrokerID = r.Int32(), r.Int32(), r.Varint(), r.Varint()
	g.SysFlag, g.ConsumeTimeoutMinutes = r.Int32(), r.Int32()
	if flags&groupPolicy != 0 {
		if g.RetryPolicy = r.Text(); g.RetryPolicy == DefaultRetryPolicy || !fastjson.Compact(g.RetryPolicy) {
			r.Failf("a retry policy that is the default, or not compact JSON: %.80q", g.RetryPolicy)
		}
	}
	g.Attributes = readAttributes(r)
	g.UnknownFields = ReadUnknownFields(r)
	refuseKnownFields(r, groupProperties, g.UnknownFields)
	return g
}

func refuseKnownFields[T any](r *packed.Reader, props []jsonProperty[T], fields []RawJSONField) {
	for _, f := range fields {
		if isKnownField(props, f.Name) {
			r.Failf("field %.80q among the unknown ones", f.Name)
		}
	}
}

func appendAttributes(b []byte, m map[string]string) []byte {
	b = binary.AppendUvarint(b, uint64(len(m)))
	if len(m) == 0 { // Most maps are empty, and even sorting an empty one allocates.
		return b
	}
	for _, k := range slices.Sorted(maps.Keys(m)) {
		b = packed.AppendText(packed.AppendText(b, k), m[k])
	}
	return b
}

func readAttributes(r *packed.Reader) map[string]string {
	n := r.Count()
	if n == 0 {
		return nil
	}
	m, last := map[string]string{}, ""
	for i := range n {
		k := r.Text()
		if i > 0 && k <= last {
			r.Failf("attribute %.80q is not in its place", k)
		}
		if r.Err() != nil {
			return nil
		}
		m[k], last = r.Text(), k
	}
	return m
}

// AppendUnknownFields appends unknown fields, which are in the order of their names.
func AppendUnknownFields(b []byte, fields []RawJSONField) []byte {
	b = binary.AppendUvarint(b, uint64(len(fields)))
	for _, f := range fields {
		b = packed.AppendText(packed.AppendText(b, f.Name), f.Raw)
	}
	return b
}

// ReadUnknownFields reads what AppendUnknownFields has written.
func ReadUnknownFields(r *packed.Reader) []RawJSONField {
	var out []RawJSONField
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		f := RawJSONField{Name: r.Text(), Raw: r.Text()}
		if len(out) > 0 && f.Name <= out[len(out)-1].Name || !fastjson.Compact(f.Raw) {
			r.Failf("field %.80q is not in its place, or not compact JSON", f.Name)
		}
		out = append(out, f)
	}
	return out
}

func (o *Offsets) appendPacked(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(o.queues)))
	for _, q := range o.queues {
		b = binary.AppendUvarint(b, uint64(q.Queue))
		b = q.appendPacked(b)
	}
	return b
}

// appendPacked appends the reset epoch and the offset, without the queue's id.
func (q QueueOffset) appendPacked(b []byte) []byte {
	return binary.AppendVarint(binary.AppendUvarint(b, uint64(q.ResetEpoch)), q.Offset)
}

func readOffsets(r *packed.Reader) *Offsets {
	n := r.Count()
	if n == 0 {
		return &Offsets{}
	}
	o := &Offsets{queues: make([]QueueOffset, 0, min(n, r.Left()/3))} // each has three bytes at least
	last := int32(-1)
	for ; n > 0 && r.Err() == nil; n-- {
		q := QueueOffset{Queue: int32(r.Uvarint(math.MaxInt32)), ResetEpoch: uint32(r.Uvarint(math.MaxUint32)), Offset: readOffset(r)}
		if q.Queue <= last {
			r.Failf("queue %d is not in its place", q.Queue)
		}
		last = q.Queue
		o.queues = append(o.queues, q)
	}
	return o
}

func readOffset(r *packed.Reader) int64 {
	n := r.Varint()
	if n < NoOffset {
		r.Failf("offset %d", n)
	}
	return n
}

func (d *DelayOffset) appendPacked(b []byte) []byte { return d.asQueueOffset().appendPacked(b) }
