package classic

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/node"
)

// Properties (RocketMQ: MessageConst).
const (
	propProducers  = "PGROUP"
	propRetryTopic = "RETRY_TOPIC"
	propOriginID   = "ORIGIN_MESSAGE_ID"
	propReplyTo    = "REPLY_TO_CLIENT"
	propRegion     = "MSG_REGION"
	propCluster    = "CLUSTER"

	region = "DefaultRegion"
)

const (
	// bodyFlags are the bits of a system flag that describe the body and the tag.
	bodyFlags = 0x703
	maxBatch  = 4096 // messages
)

// fewProperties is how many are checked for a repeated name without a map.
const fewProperties = 16

func checkProperties(text string) error {
	if len(text) > record.MaxProperties || !utf8.ValidString(text) {
		return errdefs.Invalid("properties", "are no UTF-8, or longer than %d bytes", record.MaxProperties)
	}
	return nil
}

// parseProperties leaves out what only the storage may set, and what would make a put slower without changing it. Of a
// repeated name the last value counts.
func parseProperties(text string) ([]byte, error) {
	if err := checkProperties(text); err != nil {
		return nil, err
	}
	props, names, mayRepeat := make([]byte, 0, len(text)+1), make([]string, 0, fewProperties), false
	for pair := range strings.SplitSeq(text, "\x02") {
		switch name, value, _ := strings.Cut(pair, "\x01"); {
		case name == "", value == "", name == rocketmq.PropertySender, name == "TANDEM_DUE_MS":
		case name == record.PropertyWait && value != "false":
		case name == record.PropertyDelay && (value == "0" || value[0] == '-'):
		case strings.Contains(value, "\x01"):
			return nil, errdefs.Invalid("properties", "the value of %.64q has the byte 01", name)
		case name != record.PropertyCRC32:
			props = record.AppendProperty(props, name, value)
			mayRepeat = mayRepeat || len(names) == fewProperties || slices.Contains(names, name)
			if !mayRepeat {
				names = append(names, name)
			}
		}
	}
	if mayRepeat {
		props = node.EncodeProperties(node.DecodeProperties(props))
	}
	return props, nil
}

// parseBatch reads the messages of a batch. Each is: its size, two unused numbers, its flag, its body and its
// properties, the last two after their lengths.
func parseBatch(body []byte) (messages []node.Message, _ error) {
	const head, propsLength = 20, 2
	for at := 0; at < len(body) || at == 0; {
		item := body[at:]
		if len(item) < head+propsLength {
			return nil, errdefs.Invalid("body", "the batch has no complete message at byte %d", at)
		}
		size, bodySize := int64(binary.BigEndian.Uint32(item)), int64(binary.BigEndian.Uint32(item[16:]))
		propsAt := head + bodySize + propsLength
		if size > int64(len(item)) || propsAt > size ||
			propsAt+int64(binary.BigEndian.Uint16(item[head+bodySize:])) != size {
			return nil, errdefs.Invalid("body", "the sizes of the batch's message at byte %d do not add up", at)
		}
		if len(messages) == maxBatch {
			return nil, errdefs.Invalid("body", "the batch has more than %d messages", maxBatch)
		}
		props, err := parseProperties(string(item[propsAt:size]))
		if err != nil {
			return nil, err
		}
		messages = append(messages, node.Message{
			Flag: int32(binary.BigEndian.Uint32(item[12:])), Body: item[head : head+bodySize], Properties: props,
		})
		at += int(size)
	}
	return messages, nil
}

// encoder writes records for clients. They name the proxy as their store host, and have the properties that a broker
// adds: consumers need the cluster to reply, and the region to write traces.
type encoder struct {
	host  netip.AddrPort
	added []byte
	props []byte
	out   []byte
	// onlyIPv4 is for the C++ library, whose release 1 reads every host as four bytes and crashes at a longer one.
	onlyIPv4 bool
}

func (c *conn) encoder(l *link) *encoder {
	added := record.AppendProperty(nil, propCluster, c.s.o.ClusterName)
	return &encoder{host: c.storeHost(l), added: record.AppendProperty(added, propRegion, region)}
}

func (e *encoder) add(v *record.View) {
	e.props = e.props[:0]
	record.EachProperty(v.Properties, func(name, value []byte) bool {
		if string(name) != record.PropertyCRC32 {
			e.props = append(append(append(append(e.props, name...), 1), value...), 2)
		}
		return true
	})
	if len(e.props)+len(e.added) <= record.MaxProperties {
		e.props = append(e.props, e.added...)
	} else {
		e.props = append(e.props[:0], v.Properties...)
	}
	at, born := len(e.out), v.BornHost
	if e.onlyIPv4 && !born.Addr().Unmap().Is4() {
		born = netip.AddrPortFrom(netip.IPv4Unspecified(), born.Port())
	}
	body, sysFlag := readable(v.Body, v.SysFlag)
	e.out = record.Append(e.out, &record.Draft{
		Topic: string(v.Topic), QueueID: v.QueueID, Flag: v.Flag, SysFlag: sysFlag, Body: body, Properties: e.props,
		BornTimestamp: v.BornTimestamp, BornHost: born, StoreHost: e.host, ReconsumeTimes: v.ReconsumeTimes,
		PreparedTransactionOffset: v.PreparedTransactionOffset,
	}, false)
	record.Stamp(e.out[at:], v.QueueOffset, v.PhysicalOffset, v.StoreTimestamp)
}

// readable turns the gzip of a gRPC producer into zlib: classic clients pass over a message that they cannot unpack.
// A body that is broken, or above maxUnpacked, is delivered as it is stored.
func readable(body []byte, sysFlag int32) ([]byte, int32) {
	const codecFlags, maxUnpacked = 0x700, 16 << 20
	if sysFlag&record.SysFlagCompressed == 0 || !bytes.HasPrefix(body, []byte{0x1f, 0x8b}) {
		return body, sysFlag
	}
	sysFlag &^= codecFlags
	if r, err := gzip.NewReader(bytes.NewReader(body)); err == nil {
		var packed bytes.Buffer
		w := zlib.NewWriter(&packed)
		if n, err := io.Copy(w, io.LimitReader(r, maxUnpacked+1)); err == nil && n <= maxUnpacked && w.Close() == nil {
			return packed.Bytes(), sysFlag
		}
	}
	return body, sysFlag &^ record.SysFlagCompressed
}

// viewOf returns a message that the storage has decoded as a record.
func viewOf(stored *client.StoredMessage) *record.View {
	m := stored.GetMessage()
	born, _ := netip.ParseAddrPort(stored.GetBornHost()) // a record need not have one
	v := &record.View{
		Topic: []byte(m.GetTopic()), QueueID: m.GetQueueId(), Flag: m.GetFlag(), SysFlag: m.GetSysFlag(),
		Body: m.GetBody(), BornTimestamp: m.GetBornTimestamp(), BornHost: born,
		QueueOffset: stored.GetQueueOffset(), PhysicalOffset: stored.GetOffset(),
		StoreTimestamp: stored.GetStoreTimestamp(), ReconsumeTimes: stored.GetReconsumeTimes(),
		PreparedTransactionOffset: stored.GetPreparedTransactionOffset(),
	}
	for _, name := range slices.Sorted(maps.Keys(m.GetProperties())) {
		v.Properties = record.AppendProperty(v.Properties, name, m.GetProperties()[name])
	}
	return v
}
