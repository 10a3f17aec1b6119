package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// Codes of the classic protocol.
const (
	pullCode, offsetCode, heartbeatCode, membersCode, routeCode, sendCode = 11, 14, 34, 38, 105, 310
	noTopicCode                                                           = 17
)

// stubRoute has one broker, at an address, with a number of queues.
const stubRoute = `{"brokerDatas":[{"brokerAddrs":{"0":%q},"brokerName":"stub","cluster":"stub"}],` +
	`"queueDatas":[{"brokerName":"stub","perm":6,"readQueueNums":%d,"writeQueueNums":%[2]d}]}`

var clientID = regexp.MustCompile(`"clientID":("[^"]*")`)

// classicStub is the stub for classic clients: name server and broker.
type classicStub struct {
	addr netip.AddrPort

	mu     sync.Mutex
	queues map[[2]string]*stubQueue // by topic and id
}

type stubQueue struct {
	bodies [][]byte
	held   func() // answers the pull that waits
}

// stubConn is a connection of a client.
type stubConn struct {
	id string // of the client, as JSON

	mu  sync.Mutex
	out *bufio.Writer
}

func newClassicStub(addr string) *classicStub {
	return &classicStub{addr: netip.MustParseAddrPort(addr), queues: map[[2]string]*stubQueue{}}
}

func (s *classicStub) accept(l net.Listener) {
	for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
		go s.serve(nc)
	}
}

// serve answers requests until the client ends. It writes once for all that have arrived together.
func (s *classicStub) serve(nc net.Conn) {
	defer nc.Close() //nolint:errcheck // the client has ended
	const buffer = 256 << 10
	in, c := bufio.NewReaderSize(nc, buffer), &stubConn{out: bufio.NewWriterSize(nc, buffer)}
	for {
		r, size, err := remoting.ReadHeader(in, frame.DefaultMaxFrame)
		body := make([]byte, size)
		if _, short := io.ReadFull(in, body); err != nil || short != nil {
			return
		}
		s.handle(c, r, body)
		if in.Buffered() == 0 {
			c.flush()
		}
	}
}

func (s *classicStub) handle(c *stubConn, r *frame.Command, body []byte) {
	var answer frame.Command
	text := ""
	switch r.Code {
	case routeCode:
		text = fmt.Sprintf(stubRoute, s.addr, queuesOfLoad)
		if strings.HasPrefix(r.Fields["topic"], rocketmq.RetryPrefix) {
			answer.Code = noTopicCode
		}
	case heartbeatCode:
		if found := clientID.FindSubmatch(body); found != nil {
			c.id = string(found[1])
		}
	case membersCode:
		text = `{"consumerIdList":[` + c.id + `]}`
	case offsetCode:
		answer.Fields = map[string]string{"offset": "0"}
	case sendCode:
		if topic := r.Fields["b"]; topic != sendTopic {
			s.add([2]string{topic, r.Fields["e"]}, body)
		}
		answer.Fields = map[string]string{"msgId": "0", "queueId": r.Fields["e"], "queueOffset": "0"}
	case pullCode:
		s.pull(c, r)
		return
	}
	c.answer(r, &answer, []byte(text))
}

// queue needs the lock.
func (s *classicStub) queue(name [2]string) *stubQueue {
	if s.queues[name] == nil {
		q, body := new(stubQueue), make([]byte, 1024)
		for range fills[name[0]].count / queuesOfLoad {
			q.bodies = append(q.bodies, body)
		}
		s.queues[name] = q
	}
	return s.queues[name]
}

func (s *classicStub) add(name [2]string, body []byte) {
	s.mu.Lock()
	q := s.queue(name)
	held := q.held
	q.bodies, q.held = append(q.bodies, body), nil
	s.mu.Unlock()
	if held != nil {
		held()
	}
}

func (s *classicStub) pull(c *stubConn, r *frame.Command) {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(r.Fields[name], 10, 32) // the client's are numbers
		return n
	}
	next := number("queueOffset")
	s.mu.Lock()
	q := s.queue([2]string{r.Fields["topic"], r.Fields["queueId"]})
	end := int64(len(q.bodies))
	bodies := q.bodies[next:min(next+number("maxMsgNums"), end)]
	if len(bodies) == 0 {
		q.held = func() { s.pull(c, r); c.flush() }
	}
	s.mu.Unlock()
	if len(bodies) == 0 {
		return
	}
	d := record.Draft{Topic: r.Fields["topic"], QueueID: int32(number("queueId")), BornHost: s.addr, StoreHost: s.addr}
	records := make([]byte, 0, len(bodies)*(len(bodies[0])+256))
	for _, d.Body = range bodies {
		at := len(records)
		records = record.Append(records, &d, false)
		record.Stamp(records[at:], next, 0, 0)
		next++
	}
	c.answer(r, &frame.Command{Fields: map[string]string{
		"suggestWhichBrokerId": "0", "minOffset": "0", "nextBeginOffset": fmt.Sprint(next), "maxOffset": fmt.Sprint(end),
	}}, records)
}

// answer and flush leave a failed write to the reader, which then fails too.
func (c *stubConn) answer(r, answer *frame.Command, body []byte) {
	if r.OneWay() {
		return
	}
	answer.Encoding, answer.Opaque = r.Encoding, r.Opaque
	answer.Flag, answer.Version = frame.FlagResponse, remoting.Version
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.out.Write(frame.Append(c.out.AvailableBuffer(), answer, len(body)))
	_, _ = c.out.Write(body)
}

func (c *stubConn) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.out.Flush()
}
