package app

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

type fields = map[string]string

// reply is a frame from the proxy.
type reply struct {
	*frame.Command
	body []byte
}

// classicClient speaks the classic protocol with the topic and the group of its rig, for one goroutine.
type classicClient struct {
	*rig
	nc     net.Conn
	in     *bufio.Reader
	id     string
	header frame.Command // of its last request
	unread []reply
	common fields // of all requests
}

func (r *rig) classic() *classicClient { return r.classicAt(r.cfg.Listen) }

func (r *rig) classicAt(addr string) *classicClient {
	nc, err := net.Dial("tcp", addr)
	r.must(err)
	return r.classicOver(nc)
}

func (r *rig) classicOver(nc net.Conn) *classicClient {
	r.t.Cleanup(func() { nc.Close() })
	r.must(nc.SetDeadline(time.Now().Add(time.Minute)))
	name := r.name.GetName()
	return &classicClient{
		rig: r, nc: nc, in: bufio.NewReader(nc), id: fmt.Sprintf("c%06d", serial.Add(1)),
		common: fields{"topic": name, "consumerGroup": name, "group": name, "queueId": "0"},
	}
}

func (c *classicClient) frame(code int32, f fields, body string) []byte {
	c.header.Opaque++
	c.header.Code, c.header.Fields = code, maps.Clone(c.common)
	if code == 105 || code == 106 {
		c.header.Fields["acceptStandardJsonOnly"] = "true"
	}
	maps.Copy(c.header.Fields, f)
	c.account.sign(c.header.Fields, body)
	return append(frame.Append(nil, &c.header, len(body)), body...)
}

// begin sends a request, and returns what waits for its answer.
func (c *classicClient) begin(code int32, f fields, body string) func() reply {
	c.must(c.nc.SetDeadline(time.Now().Add(time.Minute))) // for each request, because a whole test can take longer
	_, err := c.nc.Write(c.frame(code, f, body))
	c.must(err)
	opaque := c.header.Opaque
	return func() reply { return c.await(func(a reply) bool { return a.Response() && a.Opaque == opaque }) }
}

func (c *classicClient) await(fits func(reply) bool) reply {
	c.t.Helper()
	for {
		if i := slices.IndexFunc(c.unread, fits); i >= 0 {
			defer func() { c.unread = slices.Delete(c.unread, i, i+1) }()
			return c.unread[i]
		}
		header, size, err := remoting.ReadHeader(c.in, frame.DefaultMaxFrame)
		c.must(err)
		a := reply{header, make([]byte, size)}
		_, err = io.ReadFull(c.in, a.body)
		c.must(err)
		c.unread = append(c.unread, a)
	}
}

// pushed waits for a request of the proxy.
func (c *classicClient) pushed(code int32) reply {
	return c.await(func(a reply) bool { return !a.Response() && a.Code == code })
}

// checked returns the next check of a transaction in the rig's topic. Tests that share a broker group also share their
// producer group, and so are asked about each other's transactions.
func (c *classicClient) checked() reply {
	return c.await(func(a reply) bool { return !a.Response() && a.Code == 39 && a.Fields["topic"] == c.name.GetName() })
}

func (c *classicClient) is(want int32, a reply) reply {
	c.t.Helper()
	if a.Code != want {
		c.t.Fatalf("code %d, want %d: %s %v", a.Code, want, a.Remark, a.Fields)
	}
	return a
}

func (c *classicClient) call(want, code int32, f fields, body string) reply {
	c.t.Helper()
	return c.is(want, c.begin(code, f, body)())
}

// eventually repeats a request until its answer fits.
func (c *classicClient) eventually(code int32, f fields, body string, fits func(reply) bool) (a reply) {
	c.t.Helper()
	c.must(c.broker.Await(c.ctx(), fmt.Sprint("the answer to ", code), func() bool {
		a = c.begin(code, f, body)()
		return fits(a)
	}))
	return a
}

func succeeds(a reply) bool { return a.Code == 0 }

// sendBack asks for the retry of a message. The proxy gives that little time, so a client repeats it on a busy machine.
func (c *classicClient) sendBack(f fields) {
	c.t.Helper()
	c.eventually(36, f, "", succeeds)
}

// sendFields are those of a send to queue 0, with properties as name=value.
func (c *classicClient) sendFields(props ...string) fields {
	return fields{
		"a": "producers", "b": c.name.GetName(), "c": "TBW102", "d": "2", "e": "0", "f": "0", "g": "1", "h": "0",
		"i": strings.ReplaceAll(strings.Join(props, "\x02"), "=", "\x01"),
	}
}

// put returns when the message is in its queue: the tests then use offsets that a client has only after a pull.
func (c *classicClient) put(body string, props ...string) reply {
	c.t.Helper()
	stored, end := c.call(0, 310, c.sendFields(props...), body), int64(0)
	_, err := c.broker.Master(c.t.Context(), "the message in its queue", func(s *client.NodeStatus) bool {
		end = cmp.Or(end, s.GetWatermarks().GetWrittenOffset())
		return s.GetWatermarks().GetDispatchedOffset() >= end
	})
	c.must(err)
	return stored
}

func with(f fields, pairs ...string) fields {
	for pair := range slices.Chunk(pairs, 2) {
		f[pair[0]] = pair[1]
	}
	return f
}

// pullFields are those of a pull that waits so long.
func pullFields(offset int, wait time.Duration) fields {
	return fields{
		"queueOffset": fmt.Sprint(offset), "maxMsgNums": "32", "sysFlag": "2",
		"suspendTimeoutMillis": fmt.Sprint(wait.Milliseconds()),
	}
}

func (c *classicClient) records(a reply) (all []record.View) {
	c.t.Helper()
	for body := c.is(0, a).body; len(body) > 0; body = body[all[len(all)-1].Size:] {
		all = append(all, record.View{})
		c.must(record.Decode(body, &all[len(all)-1]))
	}
	return all
}

func property(v record.View, name string) string {
	value, _ := v.Property(name)
	return string(value)
}

// join sends a heartbeat as a consumer.
func (c *classicClient) join(kind, expression string) *classicClient {
	c.t.Helper()
	c.call(0, 34, nil, fmt.Sprintf(`{"clientID":%q,"consumerDataSet":[{"groupName":%q,"messageModel":"CLUSTERING",
		"subscriptionDataSet":[{"topic":%[2]q,"expressionType":%q,"subString":%q}]}]}`,
		c.id, c.name.GetName(), kind, expression))
	return c
}

func (c *classicClient) awaitMembers(ids ...string) {
	c.t.Helper()
	want, _ := json.Marshal(map[string]any{"consumerIdList": ids})
	c.eventually(38, nil, "", func(a reply) bool { return string(a.body) == string(want) })
}

func (c *classicClient) lockBody() string {
	return fmt.Sprintf(`{"clientId":%q,"consumerGroup":%q,"mqSet":[{"brokerName":"broker-a","queueId":0,"topic":%[2]q}]}`,
		c.id, c.name.GetName())
}

func (c *classicClient) locks() bool {
	c.t.Helper()
	return strings.Contains(string(c.eventually(41, nil, c.lockBody(), succeeds).body), "queueId")
}
