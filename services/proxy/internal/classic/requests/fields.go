package requests

import (
	"bytes"
	"cmp"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// jsonValueCost is what an object or a further value of JSON may take when it is decoded, in bytes.
const jsonValueCost = 128

// RecordErr records an error in Err, unless that has one already.
func (r *Request) RecordErr(err error) { r.Err = cmp.Or(r.Err, err) }

// RequiredField reads a field that is required.
func (r *Request) RequiredField(name string) string {
	value := r.Field(name)
	if value == "" || !utf8.ValidString(value) {
		r.RecordErr(errdefs.Invalid(name, "is missing, or no UTF-8"))
	}
	return value
}

// IntField reads a required field with a number from least to most.
func (r *Request) IntField(name string, least, most int64) int64 {
	n, err := strconv.ParseInt(r.Field(name), 10, 64)
	if err != nil || n < least || n > most {
		r.RecordErr(errdefs.Invalid(name, "%.40q is not a number from %d to %d", r.Field(name), least, most))
		return least
	}
	return n
}

// IntFieldOr reads a number that may be left out.
func (r *Request) IntFieldOr(name string, absent int64) int64 {
	if r.Field(name) == "" {
		return absent
	}
	return r.IntField(name, math.MinInt64, math.MaxInt64)
}

// Int32Field reads a required field with a 32-bit number.
func (r *Request) Int32Field(name string) int32 {
	return int32(r.IntField(name, math.MinInt32, math.MaxInt32))
}

// OffsetField reads a required field with an offset.
func (r *Request) OffsetField(name string) int64 { return r.IntField(name, 0, math.MaxInt64) }

// TopicField reads a required field with the name of a topic.
func (r *Request) TopicField(name string) string {
	r.RecordErr(CheckTopic(r.Field(name)))
	return r.Field(name)
}

// GroupField reads a required field with the name of a consumer group.
func (r *Request) GroupField(name string) string {
	r.RecordErr(core.CheckGroup(r.Field(name)))
	return r.Field(name)
}

// ReadableTopicField is like TopicField, but also accepts the system topic that can only be read.
func (r *Request) ReadableTopicField(name string) string {
	r.RecordErr(CheckReadTopic(r.Field(name)))
	return r.Field(name)
}

// bodyOptions accept what encoding/json does, but without a pass that validates the whole text first.
var bodyOptions = jsonv2.JoinOptions(json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))

// DecodeBody reads a body of JSON.
func (r *Request) DecodeBody(into any) {
	values := bytes.Count(r.Body, []byte("{")) + bytes.Count(r.Body, []byte(","))
	if err := r.ReserveMemory(len(r.Body) + jsonValueCost*values); err != nil {
		r.RecordErr(err)
		return
	}
	if err := jsonv2.Unmarshal(r.Body, into, bodyOptions); err != nil {
		r.RecordErr(errdefs.Invalid("body", "is not the JSON of this request: %v", err))
	}
}

// TargetBrokers returns the broker groups that a request can mean: the group that it names, its port's group, or all.
func (r *Request) TargetBrokers() []*brokers.Broker {
	set := r.Conn.Env.Brokers
	if len(set.All()) == 1 {
		return set.All()
	}
	name := cmp.Or(r.Field("bname"), r.Field("n"), r.Field("brokerName"))
	if b := cmp.Or(set.ByName(name), r.Conn.BrokerOfPort); b != nil && (name == "" || name == b.Name) {
		return []*brokers.Broker{b}
	}
	if name != "" {
		r.RecordErr(wire.Refuse(wire.SystemError,
			"this proxy has no broker group %.64q; give all proxies the same", name))
	}
	return set.All()
}

// Broker returns the broker group that a request means.
func (r *Request) Broker() *brokers.Broker {
	targets := r.TargetBrokers()
	if len(targets) > 1 {
		r.RecordErr(wire.Refuse(wire.NoPermission,
			"the request does not name its broker group, and this port serves several; "+
				"give each a port of its own in classic.listen of the proxy, as NAME/host:port"))
	}
	return targets[0]
}
