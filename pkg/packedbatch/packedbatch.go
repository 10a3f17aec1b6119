package packedbatch

import (
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// MaxUnpacked is the largest number of messages in a batch that is not packed.
const MaxUnpacked = 4096

// Room is how many messages of large batches a process works on at a time for one broker group. Each takes about 1 KiB
// meanwhile. A batch that has more takes all of the room, and further batches wait.
const Room = 1 << 17

// Weight returns what a batch of that many messages takes of the Room.
func Weight(messages int) int64 { return int64(min(max(messages, MaxUnpacked), Room)) }

// Pack returns the packed form of at least one message. The error is an errdefs.Invalid that names the message.
func Pack(ms []*storagev1.Message) (*storagev1.PackedMessages, error) {
	first := ms[0]
	if first == nil {
		return nil, errdefs.Invalid("messages", "is missing").With("message", 0)
	}
	p := &storagev1.PackedMessages{Common: &storagev1.Message{
		Topic: first.GetTopic(), QueueId: first.QueueId, Routed: first.Routed, BornHost: first.GetBornHost(),
		ReconsumeTimes: first.GetReconsumeTimes(), PutId: first.PutId, Repeat: first.GetRepeat(),
	}}
	born, idsFollow := int64(0), true
	for i, m := range ms {
		if !hasInCommon(m, p.GetCommon()) {
			return nil, errdefs.Invalid("messages",
				"message %d has another topic, queue, born host or number of retries than the first", i)
		}
		p.Data = append(p.Data, m.GetBody()...)
		data, err := appendProperties(p.GetData(), m)
		if err != nil {
			return nil, err.With("message", i)
		}
		p.BodySizes = append(p.BodySizes, uint32(len(m.GetBody())))
		p.PropertiesSizes = append(p.PropertiesSizes, uint32(len(data)-len(p.GetData())))
		p.Flags, p.SysFlags = append(p.Flags, m.GetFlag()), append(p.SysFlags, m.GetSysFlag())
		p.BornSteps = append(p.BornSteps, m.GetBornTimestamp()-born)
		p.Data, born = data, m.GetBornTimestamp()
		idsFollow = idsFollow && m.GetPutId() == followingID(first.GetPutId(), i)
	}
	for i := 0; !idsFollow && i < len(ms); i++ {
		p.PutIds = append(p.PutIds, ms[i].GetPutId())
	}
	return p, nil
}

func hasInCommon(m, common *storagev1.Message) bool {
	return m != nil && m.GetTopic() == common.GetTopic() && m.GetQueueId() == common.GetQueueId() &&
		(m.QueueId == nil) == (common.QueueId == nil) && m.GetBornHost() == common.GetBornHost() &&
		m.GetReconsumeTimes() == common.GetReconsumeTimes()
}

// followingID returns the put id of the message with that index, where the first message has the id first.
func followingID(first uint64, index int) uint64 {
	if first == 0 {
		return 0
	}
	return first + uint64(index)
}

// appendProperties appends the properties of m, with its tag and its keys.
func appendProperties(dst []byte, m *storagev1.Message) ([]byte, *errdefs.Error) {
	for name, value := range m.GetProperties() {
		if !isText(name) || value == "" || strings.ContainsRune(value, 2) {
			return nil, errdefs.Invalid("messages.properties",
				"the name or the value of %.64q is empty, or has a byte that separates properties", name)
		}
		dst = record.AppendProperty(dst, name, value)
	}
	for _, key := range m.GetKeys() {
		if key == "" || strings.Contains(key, " ") {
			return nil, errdefs.Invalid("messages.keys", "%q is empty or contains a space, which separates keys", key)
		}
	}
	for _, f := range [...]struct{ field, name, value string }{
		{"messages.tag", record.PropertyTags, m.GetTag()},
		{"messages.keys", record.PropertyKeys, strings.Join(m.GetKeys(), " ")},
	} {
		if f.value == "" {
			continue
		}
		if !isText(f.value) || m.GetProperties()[f.name] != "" {
			return nil, errdefs.Invalid(f.field, "has the byte 01 or 02, or is also set as property %s", f.name)
		}
		dst = record.AppendProperty(dst, f.name, f.value)
	}
	return dst, nil
}

func isText(s string) bool { return s != "" && !strings.ContainsAny(s, "\x01\x02") }

// Each calls f with the messages of p in order, and ends with the first error. The message is valid until f returns,
// but its body aliases p. Tag and keys are among its properties.
func Each(p *storagev1.PackedMessages, f func(index int, m *storagev1.Message) error) error {
	if err := check(p); err != nil {
		return err
	}
	m, data, id := proto.CloneOf(p.GetCommon()), p.GetData(), new(uint64)
	m.Properties, m.Tag, m.Keys, m.BornTimestamp, m.PutId = map[string]string{}, "", nil, 0, id
	for i, bodySize := range p.GetBodySizes() {
		end := int(bodySize) + int(p.GetPropertiesSizes()[i])
		if !utf8.Valid(data[bodySize:end]) {
			return errdefs.Invalid("packed.data", "the properties of message %d are no UTF-8", i)
		}
		clear(m.GetProperties())
		record.EachProperty(data[bodySize:end], func(name, value []byte) bool {
			m.Properties[string(name)] = string(value)
			return true
		})
		m.Body, m.Flag, m.SysFlag = data[:bodySize:bodySize], p.GetFlags()[i], p.GetSysFlags()[i]
		m.BornTimestamp += p.GetBornSteps()[i]
		if *id = followingID(p.GetCommon().GetPutId(), i); len(p.GetPutIds()) > 0 {
			*id = p.GetPutIds()[i]
		}
		if err := f(i, m); err != nil {
			return err
		}
		data = data[end:]
	}
	return nil
}

// check refuses lists that do not fit each other or the data.
func check(p *storagev1.PackedMessages) error {
	n := len(p.GetBodySizes())
	if p.GetCommon() == nil {
		return errdefs.Invalid("packed.common", "is missing")
	}
	if len(p.GetPropertiesSizes()) != n || len(p.GetFlags()) != n || len(p.GetSysFlags()) != n ||
		len(p.GetBornSteps()) != n || len(p.GetPutIds()) != n && len(p.GetPutIds()) > 0 {
		return errdefs.Invalid("packed", "a list does not have one element for each of the %d messages", n)
	}
	var size int64
	for i := range n {
		size += int64(p.GetBodySizes()[i]) + int64(p.GetPropertiesSizes()[i])
	}
	if size != int64(len(p.GetData())) {
		return errdefs.Invalid("packed.data", "has %d bytes, but the sizes add up to %d", len(p.GetData()), size)
	}
	return nil
}
