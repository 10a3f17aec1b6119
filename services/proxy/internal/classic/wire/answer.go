package wire

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// Answer is the response to a request.
type Answer struct {
	Code   Code
	Remark string
	Fields map[string]string
	Body   []byte
}

// SendAnswerFields are in every answer to a send or a reply. EMQX's client ignores an answer without fields, and so
// would report no refusal.
var SendAnswerFields = []frame.Field{{Name: PropRegion, Value: region}, {Name: "TRACE_ON", Value: "true"}}

// Object is a JSON object of an answer. Its keys are written in order, without white space, as the Go client needs.
type Object = map[string]any

// JSONAnswer returns a successful answer with v as its body.
func JSONAnswer(v any) (Answer, error) {
	body, err := json.Marshal(v)
	return Answer{Body: body}, err
}

// Itoa writes a number for a header field.
func Itoa[N int | int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

// OffsetAnswer returns a successful answer with an offset.
func OffsetAnswer(offset int64) Answer {
	return Answer{Fields: map[string]string{"offset": Itoa(offset)}}
}

// CPPUnknownOffset is the offset by which the C++ client learns that it must ask again later. It takes -1 and every
// error code for "the group is new", and crashes on a success without an offset.
const CPPUnknownOffset = -2

// MessageQueue is a queue as clients write it.
type MessageQueue struct {
	BrokerName string `json:"brokerName"`
	QueueID    int32  `json:"queueId"`
	Topic      string `json:"topic"`
}

// OffsetTable builds a Java map whose keys are queues. RocketMQ writes these keys as objects, which is invalid JSON.
type OffsetTable struct{ text []byte }

// Add appends the entry of a queue whose value is an offset.
func (m *OffsetTable) Add(q MessageQueue, offset int64) {
	m.addKey(q)
	m.text = strconv.AppendInt(m.text, offset, 10)
}

// NamedNumber is a member of an object in an OffsetTable.
type NamedNumber struct {
	Name  string
	Value int64
}

// AddObject appends the entry of a queue whose value is an object. It avoids reflection, because exporters ask for
// thousands of entries at a time.
func (m *OffsetTable) AddObject(q MessageQueue, members ...NamedNumber) {
	m.addKey(q)
	w := fastjson.NewWriter(m.text, false)
	w.Begin()
	for _, member := range members {
		w.Key(member.Name)
		w.Int(member.Value)
	}
	w.End()
	m.text = w.Bytes()
}

func (m *OffsetTable) addKey(q MessageQueue) {
	if m.text != nil {
		m.text = append(m.text, ',')
	}
	w := fastjson.NewWriter(m.text, false)
	w.Begin()
	w.Key("brokerName")
	w.String(q.BrokerName)
	w.Key("queueId")
	w.Int(int64(q.QueueID))
	w.Key("topic")
	w.String(q.Topic)
	w.End()
	m.text = append(w.Bytes(), ':')
}

// Answer returns a JSON object with the members in before, followed by the map as offsetTable.
func (m *OffsetTable) Answer(before string) Answer {
	return Answer{Body: fmt.Appendf(nil, `{%s"offsetTable":{%s}}`, before, m.text)}
}

// PutError returns the error for a put whose status is a failure.
func PutError(r *client.Result) error {
	return errdefs.New(errdefs.Unavailable, client.StatusName(r.GetStatus()), cmp.Or(r.GetReason(), "the send failed")).
		WithRemedy("see `tandemctl status`")
}
