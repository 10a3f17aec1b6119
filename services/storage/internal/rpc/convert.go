package rpc

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// caller is what all messages of a call have in common.
type caller struct {
	host        netip.AddrPort // the zero value when it has none (in-process connections)
	traceParent string         // is empty unless the trace is sampled
}

func callerOf(ctx context.Context) caller {
	return caller{host: bornHost(ctx), traceParent: tracing.Parent(ctx)}
}

// messageOf checks what only the wire shape can get wrong and encodes the properties; field names the message in the
// request. A sampled trace goes along as the property traceparent, unless the producer has set one.
func messageOf(from caller, field string, m *storagev1.Message) (store.Message, error) {
	if m == nil {
		return store.Message{}, errdefs.Invalid(field, "is missing")
	}
	if m.GetBatch() != nil {
		return store.Message{}, errdefs.Invalid(field+".batch", "is only for the messages of a PutStream").
			WithRemedy("use PutBatch")
	}
	out := store.Message{
		Topic: m.GetTopic(), QueueID: -1, Flag: m.GetFlag(), SysFlag: m.GetSysFlag(),
		BornTimestamp: m.GetBornTimestamp(), BornHost: from.host, Body: m.GetBody(),
		ReconsumeTimes: m.GetReconsumeTimes(), Routed: m.GetRouted(),
	}
	if host := m.GetBornHost(); host != "" {
		var err error
		if out.BornHost, err = netip.ParseAddrPort(host); err != nil {
			return out, errdefs.Invalid(field+".born_host", "%.60q is not an IP address with a port", host)
		}
	}
	if out.ReconsumeTimes < 0 {
		return out, errdefs.Invalid(field+".reconsume_times", "%d is negative", out.ReconsumeTimes)
	}
	if m.QueueId != nil {
		if m.GetQueueId() < 0 {
			return out, errdefs.Invalid(field+".queue_id", "%d is negative", m.GetQueueId())
		}
		out.QueueID = m.GetQueueId()
	}
	if out.BornTimestamp < 0 {
		return out, errdefs.Invalid(field+".born_timestamp", "%d is negative", out.BornTimestamp)
	}
	if out.PutID = m.GetPutId(); out.PutID > record.MaxPutID {
		return out, errdefs.Invalid(field+".put_id", "%d is more than 2^60 - 1", out.PutID)
	}
	if r := m.GetRepeat(); r != nil {
		if out.PutID == 0 {
			return out, errdefs.Invalid(field+".repeat", "is set without a put_id")
		}
		out.FirstTry, out.Age = max(r.GetFirstTryTimestamp(), 1), r.GetAgeMs()
	}
	props, err := propertiesOf(from, field, m)
	out.Properties = props
	return out, err
}

func propertiesOf(from caller, field string, m *storagev1.Message) ([]byte, error) {
	props := m.GetProperties()
	var b []byte
	names, size := make([]string, 0, 8), 0 // on the stack
	if len(props) > 0 {
		for name, value := range props {
			names, size = append(names, name), size+len(name)+len(value)+2
		}
		slices.Sort(names)
		b = make([]byte, 0, size)
	}
	for _, name := range names {
		value := props[name]
		if name == "" || hasSeparator(name) || strings.ContainsRune(value, 2) {
			return nil, errdefs.Invalid(fmt.Sprintf("%s.properties[%q]", field, name),
				"a name is not empty and lacks the bytes 01 and 02, and a value lacks the byte 02")
		}
		if name == record.PropertyCRC32 {
			continue // the store's own
		}
		b = record.AppendProperty(b, name, value)
	}
	b, err := appendNamed(b, field, "tag", record.PropertyTags, m.GetTag(), props)
	if err != nil {
		return nil, err
	}
	for _, k := range m.GetKeys() {
		if k == "" || strings.Contains(k, " ") {
			return nil, errdefs.Invalid(field+".keys", "%q is empty or contains a space, which separates keys", k)
		}
	}
	if b, err = appendNamed(b, field, "keys", record.PropertyKeys, strings.Join(m.GetKeys(), " "), props); err != nil {
		return nil, err
	}
	if _, set := props[record.PropertyTraceParent]; !set && from.traceParent != "" &&
		len(b) <= record.MaxTracedProperties {
		b = record.AppendProperty(b, record.PropertyTraceParent, from.traceParent)
	}
	return b, nil
}

func hasSeparator(s string) bool { return strings.ContainsRune(s, 1) || strings.ContainsRune(s, 2) }

// appendNamed appends a property that has a field of its own in the message.
func appendNamed(b []byte, of, field, name, value string, props map[string]string) ([]byte, error) {
	if value == "" {
		return b, nil
	}
	if _, twice := props[name]; twice {
		return nil, errdefs.Invalid(of+"."+field, "is also set as property %s", name)
	}
	if hasSeparator(value) {
		return nil, errdefs.Invalid(of+"."+field, "contains the byte 01 or 02")
	}
	return record.AppendProperty(b, name, value), nil
}

func resultOf(r *store.Result) *storagev1.PutResult {
	out := new(storagev1.PutResult)
	setResult(out, r)
	return out
}

func resultsOf(rs []store.Result) []*storagev1.PutResult {
	out := make([]*storagev1.PutResult, len(rs))
	for i := range rs {
		out[i] = resultOf(&rs[i])
	}
	return out
}

func setResult(out *storagev1.PutResult, r *store.Result) {
	setProxyResult(out, r)
	out.StoreTimestamp = r.StoreTimestamp
	if r.Offset >= 0 {
		out.OffsetMessageId = record.OffsetMessageID(r.StoreHost, r.Offset)
	}
}

// setProxyResult sets the fields that a sendgroup.Outcome has.
func setProxyResult(out *storagev1.PutResult, r *store.Result) {
	out.Status, out.Offset, out.Size = storagev1.PutStatus(r.Status), r.Offset, r.Size
	out.QueueId, out.QueueOffset = r.QueueID, r.QueueOffset
	out.MessageId, out.AckedSlaves, out.FlushedSlaves = r.MessageID, int32(r.Acked), int32(r.Flushed)
	if e := r.Ticket; e != nil && e.Queue == waiting.Halves {
		out.TransactionId = e.Handle()
	} else if e != nil && e.Queue == waiting.Timers {
		out.RecallHandle = e.Handle()
	}
	if r.Duplicate {
		out.Repeat = new(true)
	}
	if r.Err != nil {
		out.Reason = r.Err.Error()
	}
}

func storedOf(rs []store.Record) []*storagev1.StoredMessage {
	out := make([]*storagev1.StoredMessage, len(rs))
	for i := range rs {
		v := &rs[i].View
		m := &storagev1.Message{
			Topic: validUTF8(v.Topic), QueueId: new(v.QueueID), Body: v.Body, Flag: v.Flag,
			BornTimestamp: v.BornTimestamp, SysFlag: v.SysFlag, Properties: map[string]string{},
		}
		record.EachProperty(v.Properties, func(name, value []byte) bool {
			if string(name) == record.PropertyCRC32 {
				return true // the record's own
			}
			m.Properties[validUTF8(name)] = validUTF8(value)
			return true
		})
		m.Tag = m.Properties[record.PropertyTags]
		m.Keys = strings.FieldsFunc(m.Properties[record.PropertyKeys], func(c rune) bool { return c == ' ' })
		out[i] = &storagev1.StoredMessage{
			Message: m, Offset: rs[i].Offset, Size: v.Size, QueueOffset: v.QueueOffset, StoreTimestamp: v.StoreTimestamp,
			BornHost: v.BornHost.String(), StoreHost: v.StoreHost.String(), ReconsumeTimes: v.ReconsumeTimes,
			PreparedTransactionOffset: v.PreparedOffset(),
			OffsetMessageId:           record.OffsetMessageID(v.StoreHost, rs[i].Offset),
		}
	}
	return out
}

// queueToken is the page token of a list that ended with q.
func queueToken(q store.QueueInfo) string {
	return base64.RawURLEncoding.EncodeToString([]byte(strconv.Itoa(int(q.ID)) + " " + q.Topic))
}

func parseQueueToken(token string) (store.QueueInfo, error) {
	if token == "" {
		return store.QueueInfo{}, nil
	}
	raw, err := base64.RawURLEncoding.DecodeString(token)
	id, topic, ok := strings.Cut(string(raw), " ")
	n, nerr := strconv.ParseInt(id, 10, 32)
	if err != nil || nerr != nil || !ok || topic == "" {
		return store.QueueInfo{}, errdefs.Invalid("page_token", "is not a next_page_token of this list")
	}
	return store.QueueInfo{Topic: topic, ID: int32(n)}, nil
}
