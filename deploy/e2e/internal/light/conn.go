package light

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// Codes of requests.
const (
	codePull        = 11
	codeQueryOffset = 14
	codeCreateTopic = 17
	codeMaxOffset   = 30
	codeHeartbeat   = 34
	codeRoute       = 105
	codeCreateGroup = 200
	codeSend        = 310
	codeSendBatch   = 320
	codeSetMaster   = 906 // EXCHANGE_BROKER_HA_INFO
)

// Codes of answers.
const (
	codeLost      = -1 // not RocketMQ's: the connection has ended
	codeOK        = 0
	codeBusy      = 2
	codeDenied    = 16
	codeNoMessage = 19
	codePullAgain = 20
	codeNoOffset  = 22
)

const (
	brokerName  = "broker-a"
	javaVersion = 479
	readBuffer  = 16 << 10
)

// answer is the answer to a request. It is valid only during the call that gets it.
type answer struct {
	code   int32
	remark string
	body   []byte
	parser *frame.Parser
}

func (a *answer) field(name string) string {
	return (&frame.Command{List: a.parser.List()}).Field(name)
}

func (a *answer) err() error {
	switch a.code {
	case codeOK:
		return nil
	case codeBusy:
		return fmt.Errorf("%w, code %d: %s", ErrBusy, a.code, a.remark)
	case codeDenied:
		return fmt.Errorf("%w, code %d: %s", ErrDenied, a.code, a.remark)
	case codeLost:
		return fmt.Errorf("the connection has ended: %s", a.remark)
	}
	return fmt.Errorf("code %d: %s", a.code, a.remark)
}

// Conn is a connection of the classic protocol. It connects at its first request, and again after a loss.
type Conn struct {
	// Account may be set before the first request.
	Account Account

	ctx  context.Context //nolint:containedctx // the life of the connection
	addr string

	mu     sync.Mutex
	pipe   *pipe
	opaque int32
	waits  map[int32]func(*answer)
}

// NewConn returns a connection to a broker, which ends with ctx.
func NewConn(ctx context.Context, addr string) *Conn { return &Conn{ctx: ctx, addr: addr} }

// begin queues a request. The goroutine that reads the connection calls done, once; done must not wait.
func (c *Conn) begin(code int32, fields []frame.Field, body []byte, done func(*answer)) {
	fields = c.Account.signFields(fields, body)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pipe == nil {
		c.pipe, c.waits = newPipe(c.ctx), map[int32]func(*answer){}
		go c.run(c.pipe)
	}
	c.opaque++
	c.waits[c.opaque] = done
	h := frame.Command{Code: code, Language: frame.Java, Version: javaVersion, Opaque: c.opaque, List: fields}
	c.pipe.queue(func(b []byte) []byte { return frame.Append(b, &h, len(body)) }, body)
}

// call waits for the answer to a request, and returns its code and one of its fields.
func (c *Conn) call(code int32, fields []frame.Field, body []byte, result string) (got int32, value string, err error) {
	answered := make(chan struct{})
	c.begin(code, fields, body, func(a *answer) {
		if got, err = a.code, a.err(); err == nil {
			value = a.field(result)
		}
		close(answered)
	})
	<-answered
	return got, value, err
}

// SetMaster tells a slave of RocketMQ 5 its master's addresses for clients and for replication.
func (c *Conn) SetMaster(addr, haAddr string) error {
	_, _, err := c.call(codeSetMaster, list("masterAddress", addr, "masterHaAddress", haAddr), nil, "")
	return err
}

// KnowsTopic returns an error unless a name server has a route for the topic.
func (c *Conn) KnowsTopic(topic string) error {
	_, _, err := c.call(codeRoute, list("topic", topic), nil, "")
	return err
}

func (c *Conn) underWay() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.waits)
}

func (c *Conn) run(p *pipe) {
	err := p.run(c.addr, c.read)
	c.mu.Lock()
	waits := c.waits
	c.pipe, c.waits = nil, nil
	c.mu.Unlock()
	for _, done := range waits {
		done(&answer{code: codeLost, remark: err.Error()})
	}
}

func (c *Conn) read(conn net.Conn) error {
	in, a := bufio.NewReaderSize(conn, readBuffer), &answer{parser: new(frame.Parser)}
	var (
		prefix [frame.PrefixSize]byte
		h      frame.Command
		b      []byte
	)
	for {
		if _, err := io.ReadFull(in, prefix[:]); err != nil {
			return err
		}
		p, err := frame.ParsePrefix(prefix[:], frame.DefaultMaxFrame)
		if err != nil {
			return err
		}
		b = slices.Grow(b[:0], p.Header+p.Body)[:p.Header+p.Body]
		if _, err := io.ReadFull(in, b); err != nil {
			return err
		}
		if err := a.parser.Parse(p.Encoding, b[:p.Header], &h); err != nil {
			return err
		}
		if !h.Response() { // a notice that the members of a group have changed
			continue
		}
		c.mu.Lock()
		done := c.waits[h.Opaque]
		delete(c.waits, h.Opaque)
		c.mu.Unlock()
		if done != nil {
			a.code, a.remark, a.body = h.Code, h.Remark, b[p.Header:]
			done(a)
		}
	}
}

// CreateTopic creates a topic as mqadmin does.
func (c *Conn) CreateTopic(topic string, queues int) error {
	n := fmt.Sprint(queues)
	_, _, err := c.call(codeCreateTopic, list("topic", topic, "defaultTopic", "TBW102", "readQueueNums", n,
		"writeQueueNums", n, "perm", "6", "topicFilterType", "SINGLE_TAG", "topicSysFlag", "0", "order", "false"), nil, "")
	return err
}

// CreateGroup creates a consumer group as mqadmin does.
func (c *Conn) CreateGroup(group string) error {
	_, _, err := c.call(codeCreateGroup, nil, fmt.Appendf(nil, `{"groupName":%q}`, group), "")
	return err
}

// list makes fields of names and values that alternate.
func list(pairs ...string) []frame.Field {
	all := make([]frame.Field, len(pairs)/2)
	for i := range all {
		all[i] = frame.Field{Name: pairs[2*i], Value: pairs[2*i+1]}
	}
	return all
}
