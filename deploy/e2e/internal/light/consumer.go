package light

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// The times of the Java push consumer.
const (
	PullWait        = 15 * time.Second // for which the broker may park a pull
	pauseAfterError = 3 * time.Second
	heartbeatEvery  = 30 * time.Second
	// offsetQueries is how often a consumer asks for its first offset in a queue.
	offsetQueries = 10
)

var errBrokenRecord = errors.New("the answer to a pull has a broken record")

// Audience is what some consumers or receivers have seen together.
type Audience struct {
	// Tally has a good outcome for each message, with the time since its send, and a failure for each refused request.
	Tally
	// Waiting is the number of requests that have no answer yet.
	Waiting atomic.Int64
	// Early counts the empty answers that came before half of the wait was over. A client repeats such a request at once.
	Early atomic.Int64
}

// noteEmpty counts an empty answer if it is early.
func (a *Audience) noteEmpty(began time.Time, wait time.Duration) {
	if time.Since(began) < wait/2 {
		a.Early.Add(1)
	}
}

// Consumer pulls all queues of a topic as the Java push consumer does, until its connection's context ends.
type Consumer struct {
	Conn             *Conn
	ID, Group, Topic string
	Queues           int
	// From has the first offset in each queue for a broadcasting consumer. Without it the consumer is its group's only
	// member: it begins at the group's offsets, and commits with its pulls.
	From []int64
	// FirstWait replaces PullWait in the first pulls, so that consumers which start together do not stay in step.
	FirstWait time.Duration
	Since     time.Time // messages that were sent earlier do not count
	Audience  *Audience

	offsets []int64
}

// Ends returns the offset after the last message of each queue.
func (c *Conn) Ends(topic string, queues int) ([]int64, error) {
	ends := make([]int64, queues)
	for q := range ends {
		fields := list("topic", topic, "queueId", strconv.Itoa(q), "bname", brokerName)
		_, text, err := c.call(codeMaxOffset, fields, nil, "offset")
		if err == nil {
			ends[q], err = strconv.ParseInt(text, 10, 64)
		}
		if err != nil {
			return nil, fmt.Errorf("ask for the end of queue %d of %s: %w", q, topic, err)
		}
	}
	return ends, nil
}

func (c *Consumer) heartbeat() error {
	model := "CLUSTERING"
	if c.From != nil {
		model = "BROADCASTING"
	}
	body := fmt.Appendf(nil, `{"clientID":%q,"producerDataSet":[],"consumerDataSet":[{"groupName":%q,`+
		`"consumeType":"CONSUME_PASSIVELY","messageModel":%q,"consumeFromWhere":"CONSUME_FROM_FIRST_OFFSET",`+
		`"subscriptionDataSet":[{"topic":%q,"subString":"*","expressionType":"TAG","subVersion":1}]}]}`,
		c.ID, c.Group, model, c.Topic)
	_, _, err := c.Conn.call(codeHeartbeat, nil, body, "")
	return err
}

func (c *Consumer) fields(queue int, more ...string) []frame.Field {
	return list(append(more,
		"bname", brokerName, "consumerGroup", c.Group, "queueId", strconv.Itoa(queue), "topic", c.Topic)...)
}

// Join makes the consumer a member of its group, and finds its first offsets.
func (c *Consumer) Join() error {
	if err := c.heartbeat(); err != nil {
		return fmt.Errorf("join the group %s: %w", c.Group, err)
	}
	if c.offsets = c.From; c.From != nil {
		return nil
	}
	c.offsets = make([]int64, c.Queues)
	for q := range c.offsets {
		code, text, err := c.queryOffset(q)
		if err == nil {
			c.offsets[q], err = strconv.ParseInt(text, 10, 64)
		}
		if err != nil && code != codeNoOffset {
			return fmt.Errorf("ask for the offset of %s in queue %d of %s: %w", c.Group, q, c.Topic, err)
		}
	}
	return nil
}

// queryOffset asks again after a success without an offset, as RocketMQ's clients do. A busy proxy answers that way.
func (c *Consumer) queryOffset(queue int) (code int32, offset string, err error) {
	for range offsetQueries {
		code, offset, err = c.Conn.call(codeQueryOffset, c.fields(queue), nil, "offset")
		if err != nil || offset != "" || !backoff.Sleep(c.Conn.ctx, time.Second) {
			break
		}
	}
	return code, offset, err
}

// Start begins the pulls and the heartbeats of a consumer that has joined.
func (c *Consumer) Start() {
	for q, offset := range c.offsets {
		c.pull(q, offset, c.FirstWait)
	}
	go func() {
		for backoff.Sleep(c.Conn.ctx, heartbeatEvery) {
			_ = c.heartbeat() // the pulls fail if the broker forgets the consumer
		}
	}()
}

func (c *Consumer) pull(queue int, offset int64, wait time.Duration) {
	if c.Conn.ctx.Err() != nil {
		return
	}
	if wait == 0 {
		wait = PullWait
	}
	const mayPark, mayParkAndCommits = "2", "3"
	at, commit, flags := strconv.FormatInt(offset, 10), "0", mayPark
	if c.From == nil && offset > 0 {
		commit, flags = at, mayParkAndCommits
	}
	c.Audience.Waiting.Add(1)
	began := time.Now()
	c.Conn.begin(codePull, c.fields(queue, "commitOffset", commit, "expressionType", "TAG", "maxMsgBytes", "262144",
		"maxMsgNums", "32", "queueOffset", at, "subVersion", "1",
		"suspendTimeoutMillis", strconv.FormatInt(wait.Milliseconds(), 10), "sysFlag", flags,
	), nil, func(a *answer) {
		c.Audience.Waiting.Add(-1)
		next, err := c.take(a)
		if err == nil && len(a.body) == 0 {
			c.Audience.noteEmpty(began, wait)
		}
		switch {
		case err == nil:
			c.pull(queue, next, 0)
		case c.Conn.ctx.Err() == nil:
			c.Audience.Fail(err)
			time.AfterFunc(pauseAfterError, func() { c.pull(queue, offset, 0) })
		}
	})
}

// take counts the messages in the answer to a pull, and returns the offset of the next pull.
func (c *Consumer) take(a *answer) (int64, error) {
	if a.code != codeOK && a.code != codeNoMessage && a.code != codePullAgain {
		return 0, a.err()
	}
	for b, now := a.body, time.Now(); len(b) > 0; {
		sent, size, ok := stampOf(b)
		if !ok {
			return 0, errBrokenRecord
		}
		if !sent.Before(c.Since) {
			c.Audience.Add(now.Sub(sent))
		}
		b = b[size:]
	}
	return strconv.ParseInt(a.field("nextBeginOffset"), 10, 64)
}

// stampOf returns the time in the body of the first record, and the record's size. Both hosts have IPv4 addresses.
func stampOf(records []byte) (sent time.Time, size int, ok bool) {
	const body, least = 88, 88 + 8
	if len(records) < least {
		return sent, 0, false
	}
	size = int(binary.BigEndian.Uint32(records))
	return origin.Add(time.Duration(binary.BigEndian.Uint64(records[body:]))), size, least <= size && size <= len(records)
}
