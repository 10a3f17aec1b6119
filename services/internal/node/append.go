package node

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/turn"
)

// Appender stores messages at the master of a broker group.
type Appender interface {
	// Append returns a result for each message when it is as safe as the master is set up to make it. After an error
	// nothing is stored, unless the error is client.ErrOutcomeUnknown. It returns when ctx ends, whatever the disk does.
	Append(ctx context.Context, p Put) ([]*client.Result, error)
}

// Put is messages of one topic that are stored side by side, all or none. A storage that hangs may read them after
// Append has returned, so they must not be changed.
type Put struct {
	Messages []Message
	// Listed says that the client has sent a batch, which may have a single message.
	Listed bool
	// Queue follows a route, which may be old.
	Queue   int32
	Retries Retries
	// Turn keeps the put behind earlier ones of its sender; nil: it has no order.
	Turn *turn.Turn
	Tries
}

// IsBatch reports whether the put is stored as a batch, in which no message waits.
func (p *Put) IsBatch() bool { return p.Listed || len(p.Messages) > 1 }

// large reports whether the put has so many messages that it takes far more memory than its bytes.
func (p *Put) large() bool { return len(p.Messages) > packedbatch.MaxUnpacked }

// Tries is what all tries of a put have in common, so that a broker group stores it once. The zero value is for a put
// that is not repeated.
type Tries struct {
	id       uint64 // of the first message; the others follow
	began    time.Time
	repeated bool // an earlier try may be stored
}

// Begin is called before each try. The first call gives the put its id.
func (t *Tries) Begin() {
	if t.id == 0 {
		t.id, t.began = record.NewPutID(), time.Now()
	}
}

// End is called with the outcome of a try that another one follows.
func (t *Tries) End(results []*client.Result, err error) {
	if errors.Is(err, client.ErrOutcomeUnknown) || err == nil && client.Stored(results[0].GetStatus()) {
		t.repeated = t.id != 0
	}
}

// IDOf returns the put id of the message with that index; 0: it has none.
func (t *Tries) IDOf(i int) uint64 {
	if t.id == 0 {
		return 0
	}
	return t.id + uint64(i)
}

// Retries says when a put is tried again.
type Retries uint8

// Values of Retries.
const (
	// WhileNotStored waits for a master, and stores the messages at most once.
	WhileNotStored Retries = iota
	// EvenIfUnknown also sends again what may be stored. Only a master of release 3 or older then stores it twice.
	EvenIfUnknown
	// Never fails at once without a master.
	Never
)

// Message is what a producer has sent, in the form in which the log holds it.
type Message struct {
	Topic                         string
	Flag, SysFlag, ReconsumeTimes int32
	BornTimestamp                 int64 // ms; 0: now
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

// SetProperty gives the message new Properties in which the name has this value.
func (m *Message) SetProperty(name, value string) {
	props := DecodeProperties(m.Properties)
	props[name] = value
	m.Properties = EncodeProperties(props)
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
func (m *Message) Proto() *client.Message {
	out := &client.Message{
		Topic: m.Topic, Body: m.Body, Properties: DecodeProperties(m.Properties), Flag: m.Flag, SysFlag: m.SysFlag,
		BornTimestamp: m.BornTimestamp, ReconsumeTimes: m.ReconsumeTimes,
	}
	if m.BornHost.IsValid() {
		out.BornHost = m.BornHost.String()
	}
	return out
}

// MessageOf undoes Proto.
func MessageOf(m *client.Message) Message {
	born, _ := netip.ParseAddrPort(m.GetBornHost()) // a message need not have one
	return Message{
		Topic: m.GetTopic(), Body: m.GetBody(), Properties: EncodeProperties(m.GetProperties()), Flag: m.GetFlag(),
		SysFlag: m.GetSysFlag(), BornTimestamp: m.GetBornTimestamp(), ReconsumeTimes: m.GetReconsumeTimes(), BornHost: born,
	}
}
