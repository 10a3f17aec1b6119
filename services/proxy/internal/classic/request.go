package classic

import (
	"bytes"
	"cmp"
	"encoding/json"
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
	maxQueueID = 1<<16 - 2
	maxID      = 255 // of a message, and of a client at a coordinator of release 4; bytes
	valueCost  = 128 // what an object or a further value of JSON may take when it is decoded, bytes
	traceTopic = "RMQ_SYS_TRACE_TOPIC"
)

// request is a frame from a client. Its methods that read a field note the first fault in err.
type request struct {
	*frame.Command
	body    []byte
	conn    *conn
	buffer  *[]byte // for the body of its answer; see grown
	decoded int     // bytes of the budget that reserve has taken
	refused error   // why it is not carried out
	err     error
	byTool  bool // a commit that waits for the coordinator, and so is not carried out in order

	turn     turn.Turn // of a send
	firstTry time.Time // when the first try of that send came

	send       *sending
	pooledBody *[]byte // holds the body of a send; nil: it has memory of its own

	lane  *lanePlace // of a send with a large body
	pull  *pull      // of a pull
	locks *lockOrder // of a lock or an unlock
	began time.Time

	kind    *kind
	who     access.Caller
	denied  bool
	changed []string // the resources of a request that changes something
}

type answer struct {
	code   code
	remark string
	fields map[string]string
	list   []frame.Field // further fields
	body   []byte
	pulled bool // its fields are the offsets of the request's pull
	parked bool // there is no answer yet
}

func (r *request) fail(err error) { r.err = cmp.Or(r.err, err) }

// text reads a field that is required.
func (r *request) text(name string) string {
	value := r.Field(name)
	if value == "" || !utf8.ValidString(value) {
		r.fail(errdefs.Invalid(name, "is missing, or no UTF-8"))
	}
	return value
}

// number reads a field that is required.
func (r *request) number(name string, least, most int64) int64 {
	n, err := strconv.ParseInt(r.Field(name), 10, 64)
	if err != nil || n < least || n > most {
		r.fail(errdefs.Invalid(name, "%.40q is not a number from %d to %d", r.Field(name), least, most))
		return least
	}
	return n
}

// optional reads a number that may be left out.
func (r *request) optional(name string, absent int64) int64 {
	if r.Field(name) == "" {
		return absent
	}
	return r.number(name, math.MinInt64, math.MaxInt64)
}

func (r *request) int32(name string) int32 {
	return int32(r.number(name, math.MinInt32, math.MaxInt32))
}

func (r *request) offset(name string) int64 { return r.number(name, 0, math.MaxInt64) }

func (r *request) topic(name string) string {
	r.fail(checkTopic(r.Field(name)))
	return r.Field(name)
}

func (r *request) group(name string) string {
	r.fail(core.CheckGroup(r.Field(name)))
	return r.Field(name)
}

// readTopic is topic for a request that reads, or moves a reader.
func (r *request) readTopic(name string) string {
	r.fail(checkReadTopic(r.Field(name)))
	return r.Field(name)
}

func (r *request) queue() queue {
	return queue{r.readTopic("topic"), int32(r.number("queueId", 0, maxQueueID))}
}

// reserve takes memory for what a request's body becomes, until the request is answered.
func (r *request) reserve(size int) error {
	if !r.conn.take(size) {
		return errBusy
	}
	r.decoded += size
	return nil
}

// decode reads a body of JSON.
func (r *request) decode(into any) {
	values := bytes.Count(r.body, []byte("{")) + bytes.Count(r.body, []byte(","))
	if err := r.reserve(len(r.body) + valueCost*values); err != nil {
		r.fail(err)
		return
	}
	if err := json.Unmarshal(r.body, into); err != nil {
		r.fail(errdefs.Invalid("body", "is not the JSON of this request: %v", err))
	}
}

// fromGo reports whether the Go client asks, which takes some errors for results.
func (r *request) fromGo() bool { return r.Language == frame.Go }

// unmarked reports whether the client is one that does not mark its one-way requests: Go's, or the C++ library.
func (r *request) unmarked() bool { return r.fromGo() || r.Language == frame.CPP }

// mayBeOneWay reports whether the client may not learn of a failure.
func (r *request) mayBeOneWay() bool { return r.OneWay() || r.unmarked() && r.sends() }

// checkTopic also takes the system topics that classic clients write to.
func checkTopic(name string) error {
	if name == traceTopic || name == "BenchmarkTest" {
		return nil
	}
	if name == rocketmq.RetryPrefix || name == rocketmq.DeadLetterPrefix {
		return core.ErrTopicName.WithMsg("the topic %s lacks the name of its group", name)
	}
	return core.CheckTopic(name)
}

// checkReadTopic also takes the topic of dropped transactions, to which only the storage writes.
func checkReadTopic(name string) error {
	if name == rocketmq.TopicTransactionCheckMax {
		return nil
	}
	return checkTopic(name)
}

func checkClientID(id string) error {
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

// messageQueue is a queue as clients write it.
type messageQueue struct {
	BrokerName string `json:"brokerName"`
	QueueID    int32  `json:"queueId"`
	Topic      string `json:"topic"`
}

// object is a JSON object of an answer. Its keys are written in order, without white space, as the Go client needs.
type object = map[string]any

func jsonAnswer(v any) (answer, error) {
	body, err := json.Marshal(v)
	return answer{body: body}, err
}

func itoa[N int | int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

func offsetAnswer(offset int64) answer {
	return answer{fields: map[string]string{"offset": itoa(offset)}}
}
