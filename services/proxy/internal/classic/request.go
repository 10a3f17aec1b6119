package classic

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/turn"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

const (
	maxQueueID    = 1<<16 - 2
	maxIDLength   = 255 // bounds a message id, and a client id at a coordinator of release 4
	jsonValueCost = 128 // what an object or a further value of JSON may take when it is decoded, in bytes
	// TraceTopic is the topic to which clients write their message traces.
	TraceTopic = "RMQ_SYS_TRACE_TOPIC"
)

// Request is a frame from a client. Its methods that read a field record the first error in Err.
type Request struct {
	*frame.Command
	Body           []byte
	conn           *conn
	answerBuffer   *[]byte // the pooled memory for the body of its answer
	reservedBytes  int     // what ReserveMemory has taken from the memory budget
	earlyRefusal   error   // why it is not carried out
	Err            error
	commitsForTool bool // a commit that waits for the coordinator, and so is not carried out in order

	orderTicket      turn.Turn // orders a send among the sends to its queue
	clientFirstTryAt time.Time // when the first try of that send came

	send       *pendingSend
	pooledBody *[]byte // holds the body of a send; nil: it has memory of its own

	bodyReservation *bodyReservation // is set for a send with a large body
	pull            *pull            // is set for a pull
	lockOrder       *lockOrder       // is set for a lock or an unlock
	startedAt       time.Time

	requestType      *RequestType
	Caller           access.Caller
	accessDenied     bool
	AuditedResources []string // the resources that the audit log names for a change
}

// Answer is the response to a request.
type Answer struct {
	Code   Code
	Remark string
	Fields map[string]string
	Body   []byte
	isPull bool // its fields are the offsets of the request's pull
	parked bool // there is no answer yet
}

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
	r.RecordErr(checkTopic(r.Field(name)))
	return r.Field(name)
}

// GroupField reads a required field with the name of a consumer group.
func (r *Request) GroupField(name string) string {
	r.RecordErr(core.CheckGroup(r.Field(name)))
	return r.Field(name)
}

// ReadableTopicField is like TopicField, but also accepts the system topic that can only be read.
func (r *Request) ReadableTopicField(name string) string {
	r.RecordErr(checkReadTopic(r.Field(name)))
	return r.Field(name)
}

func (r *Request) parseQueue() queue {
	return queue{r.ReadableTopicField("topic"), int32(r.IntField("queueId", 0, maxQueueID))}
}

// ReserveMemory takes bytes from the memory budget until the request is answered.
func (r *Request) ReserveMemory(size int) error {
	if !r.conn.tryChargeMemory(size) {
		return errBusy
	}
	r.reservedBytes += size
	return nil
}

// DecodeBody reads a body of JSON.
func (r *Request) DecodeBody(into any) {
	values := bytes.Count(r.Body, []byte("{")) + bytes.Count(r.Body, []byte(","))
	if err := r.ReserveMemory(len(r.Body) + jsonValueCost*values); err != nil {
		r.RecordErr(err)
		return
	}
	if err := json.Unmarshal(r.Body, into); err != nil {
		r.RecordErr(errdefs.Invalid("body", "is not the JSON of this request: %v", err))
	}
}

// Disconnected returns a channel that is closed when the request's connection has ended.
func (r *Request) Disconnected() <-chan struct{} { return r.conn.closed }

// fromGoClient reports whether the request comes from the Go client, which mistakes some errors for results.
func (r *Request) fromGoClient() bool { return r.Language == frame.Go }

// omitsOneWayFlag reports whether the client is one that does not mark its one-way requests: Go's, or the C++ library.
func (r *Request) omitsOneWayFlag() bool { return r.fromGoClient() || r.Language == frame.CPP }

// mayBeOneWay reports whether the client may not learn of a failure.
func (r *Request) mayBeOneWay() bool { return r.OneWay() || r.omitsOneWayFlag() && r.isSend() }

// checkTopic checks a topic's name. It also accepts the system topics that classic clients write to.
func checkTopic(name string) error {
	if name == TraceTopic || name == "BenchmarkTest" {
		return nil
	}
	if name == rocketmq.RetryPrefix || name == rocketmq.DeadLetterPrefix {
		return core.ErrTopicName.WithMsg("the topic %s lacks the name of its group", name)
	}
	return core.CheckTopic(name)
}

// checkReadTopic also accepts the topic of dropped transactions, to which only the storage writes.
func checkReadTopic(name string) error {
	if name == rocketmq.TopicTransactionCheckMax {
		return nil
	}
	return checkTopic(name)
}

// CheckClientID refuses an id that is empty or too long.
func CheckClientID(id string) error {
	if id == "" || len(id) > rocketmq.MaxClassicClientID {
		return errdefs.Invalid("clientID", "has %d bytes, not 1 to %d", len(id), rocketmq.MaxClassicClientID).
			WithRemedy("give the client a shorter instanceName")
	}
	return nil
}

// queue names a queue within a broker group.
type queue struct {
	topic string
	id    int32
}

// MessageQueue is a queue as clients write it.
type MessageQueue struct {
	BrokerName string `json:"brokerName"`
	QueueID    int32  `json:"queueId"`
	Topic      string `json:"topic"`
}

// MessageQueue returns a queue of the broker group as clients write it.
func (b *Broker) MessageQueue(topic string, id int32) MessageQueue {
	return MessageQueue{b.Name, id, topic}
}

// object is a JSON object of an answer. Its keys are written in order, without white space, as the Go client needs.
type object = map[string]any

// JSONAnswer returns a successful answer with v as its body.
func JSONAnswer(v any) (Answer, error) {
	body, err := json.Marshal(v)
	return Answer{Body: body}, err
}

func itoa[N int | int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

func offsetAnswer(offset int64) Answer {
	return Answer{Fields: map[string]string{"offset": itoa(offset)}}
}

// OffsetTable builds a Java map whose keys are queues. RocketMQ writes these keys as objects, which is invalid JSON.
type OffsetTable struct{ text []byte }

// Add appends the entry of a queue.
func (m *OffsetTable) Add(q MessageQueue, value any) {
	key, _ := json.Marshal(q) // Strings and numbers cannot fail.
	text, _ := json.Marshal(value)
	if m.text != nil {
		m.text = append(m.text, ',')
	}
	m.text = fmt.Appendf(m.text, "%s:%s", key, text)
}

// Answer returns a JSON object with the members in before, followed by the map as offsetTable.
func (m *OffsetTable) Answer(before string) Answer {
	return Answer{Body: fmt.Appendf(nil, `{%s"offsetTable":{%s}}`, before, m.text)}
}
