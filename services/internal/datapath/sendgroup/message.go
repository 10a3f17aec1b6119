package sendgroup

import (
	"maps"
	"net/netip"
	"slices"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Message is what a producer has sent, in the form in which the log holds it.
type Message struct {
	Topic                         string
	Flag, SysFlag, ReconsumeTimes int32
	BornTimestamp                 int64 // It is in milliseconds, and 0 means now.
	BornHost                      netip.AddrPort
	Body                          []byte
	// Properties are encoded by record.AppendProperty: UTF-8, each name once, and no __CRC32#.
	Properties []byte
}

// Property returns the value of a property, or "".
func (m *Message) Property(name string) string {
	value, _ := record.FindProperty(m.Properties, name)
	return string(value)
}

// SetProperty gives the message new Properties in which the name has this value. An empty value removes the name.
func (m *Message) SetProperty(name, value string) {
	const separators = 2
	props := make([]byte, 0, len(m.Properties)+len(name)+len(value)+separators)
	record.EachProperty(m.Properties, func(otherName, otherValue []byte) bool {
		if string(otherName) != name {
			props = record.AppendProperty(props, string(otherName), string(otherValue))
		}
		return true
	})
	if value != "" {
		props = record.AppendProperty(props, name, value)
	}
	m.Properties = props
}

// DecodeProperties returns encoded properties as a map.
func DecodeProperties(encoded []byte) map[string]string {
	props := map[string]string{}
	record.EachProperty(encoded, func(name, value []byte) bool {
		props[string(name)] = string(value)
		return true
	})
	return props
}

// EncodeProperties undoes DecodeProperties.
func EncodeProperties(props map[string]string) (encoded []byte) {
	for _, name := range slices.Sorted(maps.Keys(props)) {
		encoded = record.AppendProperty(encoded, name, props[name])
	}
	return encoded
}

// Proto returns the message as gRPC carries it, with its tag and keys among the properties. The body is shared.
func (m *Message) Proto() *storagev1.Message {
	out := &storagev1.Message{
		Topic: m.Topic, Body: m.Body, Properties: DecodeProperties(m.Properties), Flag: m.Flag, SysFlag: m.SysFlag,
		BornTimestamp: m.BornTimestamp, ReconsumeTimes: m.ReconsumeTimes,
	}
	if m.BornHost.IsValid() {
		out.BornHost = m.BornHost.String()
	}
	return out
}

// MessageFromProto undoes Proto.
func MessageFromProto(m *storagev1.Message) Message {
	born, _ := netip.ParseAddrPort(m.GetBornHost()) // a message need not have one
	return Message{
		Topic: m.GetTopic(), Body: m.GetBody(), Properties: EncodeProperties(m.GetProperties()), Flag: m.GetFlag(),
		SysFlag: m.GetSysFlag(), BornTimestamp: m.GetBornTimestamp(), ReconsumeTimes: m.GetReconsumeTimes(), BornHost: born,
	}
}
