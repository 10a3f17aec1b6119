package app

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// Versions of the Java client.
const java497, java533 = 407, 479

// routeOf returns a route as "broker-a:4:6 ...", with write queues and permission; empty for a refusal.
func (c *classicClient) routeOf(a reply) string {
	var route struct {
		QueueDatas []struct {
			BrokerName           string
			Perm, WriteQueueNums int
		}
	}
	if a.Code == 0 {
		c.must(json.Unmarshal(a.body, &route))
	}
	var all []string
	for _, q := range route.QueueDatas {
		all = append(all, fmt.Sprintf("%s:%d:%d", q.BrokerName, q.WriteQueueNums, q.Perm))
	}
	return strings.Join(all, " ")
}

func (c *classicClient) awaitRoute(topic, want string) {
	c.t.Helper()
	c.eventually(105, fields{"topic": topic}, "", func(a reply) bool { return c.routeOf(a) == want })
}

func (c *classicClient) oneWay(f fields, body string) {
	c.header.Flag = frame.FlagOneWay
	c.begin(310, f, body)
	c.header.Flag = 0
}

// bodiesIn waits until a topic of the first broker group has so many messages, and returns them queue by queue.
func (r *rig) bodiesIn(topic string, count int) (all []string) {
	r.t.Helper()
	r.must(r.broker.Await(r.ctx(), fmt.Sprint(count, " messages in ", topic), func() bool {
		all = nil
		for id := range int32(4) {
			req := &client.GetRequest{Topic: topic, QueueId: id, MaxMessages: 64}
			for more := true; more; {
				resp, _ := r.broker.Client.Reader().Get(r.t.Context(), req)
				for _, m := range resp.GetMessages() {
					all = append(all, strings.TrimSpace(string(m.GetMessage().GetBody())))
				}
				req.QueueOffset, more = resp.GetNextQueueOffset(), len(resp.GetMessages()) > 0
			}
		}
		return len(all) >= count
	}))
	return all
}

func (r *rig) updateTopic(t *config.Topic, fields ...string) {
	r.t.Helper()
	t.Name = r.name.GetName()
	_, err := r.broker.Config.Topics().Update(r.ctx(), t, fields, false, config.Condition{})
	r.must(err)
}

// ownGroup starts a broker group of one node, and returns it as newRigAt takes it.
func ownGroup(t *testing.T) func() (*cluster.Cluster, error) {
	t.Helper()
	group, err := startBroker(t.TempDir(), 1)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = group.Close() })
	return func() (*cluster.Cluster, error) { return group, nil }
}

// withSecondGroup starts a broker group, and returns it with the change that lists it as broker-b.
func withSecondGroup(t *testing.T) (*cluster.Cluster, func(*Config)) {
	t.Helper()
	second, _ := ownGroup(t)()
	return second, func(c *Config) {
		c.Storages = append([]string{"broker-b/" + second.Addrs[0]}, c.Storages...)
		c.ConfigSyncs = append([]string{"broker-b/" + second.SyncAddrs[0]}, c.ConfigSyncs...)
	}
}

func TestRoutesWhileABrokerGroupIsDown(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	second, both := withSecondGroup(t)
	first := ownGroup(t) // in a shared one, other tests would note their broker-b
	r := newRigAt(t, first, "NORMAL", both)
	const complete = "broker-a:4:6 broker-b:4:6"
	normal := r.name.GetName()
	ordered, unknown := normal+"-ordered", normal+"-unknown"
	r.must(errors.Join(second.AddTopic(r.ctx(), normal, "NORMAL"), second.AddTopic(r.ctx(), ordered, "FIFO"),
		r.broker.AddTopic(r.ctx(), ordered, "FIFO")))
	c := r.classic()
	c.awaitRoute(normal, complete)
	c.awaitRoute(ordered, complete)
	toSecond := func(topic string) fields { return with(c.sendFields(), "n", "broker-b", "b", topic) }

	c.call(0, 310, with(c.sendFields(), "n", "broker-a", "b", ordered, "i", "UNIQ_KEY\x01ID"), "fails")
	c.eventually(12, fields{"topic": ordered, "key": "ID", "maxNum": "1", "_UNIQUE_KEY_QUERY": "true"}, "", succeeds)
	c.call(0, 310, with(toSecond("%RETRY%"+normal), "j", "17", "i", "UNIQ_KEY\x01ID\x02RETRY_TOPIC\x01"+ordered), "fails")
	r.bodiesIn("%DLQ%"+normal, 1) // beside its original

	faults.Kill(second.Nodes[0].Processes()...)
	c.oneWay(toSecond(normal), "at once")
	c.awaitRoute(normal, "broker-a:4:6 broker-b:4:4")
	c.call(14, 310, toSecond(normal), "refused")
	c.call(14, 310, toSecond(ordered), "refused")
	c.oneWay(toSecond(ordered), "never elsewhere")
	c.oneWay(toSecond(normal), "by the old route")
	fromGo := r.classic()
	fromGo.header.Language = frame.Go
	fromGo.call(0, 310, toSecond(normal), "one-way without the flag")
	fromGo.call(14, 310, with(toSecond(normal), "i", "SHARDING_KEY\x01k\x02"), "refused")
	fromGo.call(14, 310, toSecond(ordered), "refused")
	fromGo.header.Language = frame.CPP
	fromGo.call(0, 310, toSecond(normal), "likewise")
	r.awaitMetric("proxy_sends_diverted", 4)
	if got := append(r.bodiesIn(normal, 4), r.bodiesIn(ordered, 1)...); len(got) != 5 {
		t.Errorf("the first broker group has %q", got)
	}

	late := newRigAt(t, first, "", both).classic() // its proxy has never read the tables of broker-b
	late.header.Language = frame.Go
	late.call(0, 310, toSecond(normal), "past unknown tables")
	late.call(14, 310, with(toSecond(normal), "i", "SHARDING_KEY\x01k\x02"), "refused")
	r.bodiesIn(normal, 5)

	r.must(r.broker.AddTopic(r.ctx(), unknown, "FIFO"))
	for _, at := range []*classicClient{c, late} {
		if got := at.routeOf(at.call(0, 105, fields{"topic": ordered}, "")); got != complete {
			t.Errorf("the route of the ordered topic is %s", got)
		}
		at.call(1, 105, fields{"topic": unknown}, "") // broker-b may have it too
	}
	r.must(second.Heal())
	c.awaitRoute(normal, complete)
	c.awaitRoute(unknown, "broker-a:4:6")
}

// A copy in another broker group than its original would be lost by a forced promotion there.
func TestACopyIsRefusedWhileItsOriginalCannotBeLookedFor(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	r := newRigAt(t, ownGroup(t), "NORMAL", both)
	topic, c := r.name.GetName(), r.classic()
	r.must(second.AddTopic(r.ctx(), topic, "NORMAL"))
	c.awaitRoute(topic, "broker-a:4:6 broker-b:4:6")
	c.call(0, 310, with(c.sendFields("UNIQ_KEY=ID"), "n", "broker-a"), "fails")
	c.eventually(12, fields{"key": "ID", "maxNum": "1", "_UNIQUE_KEY_QUERY": "true"}, "", succeeds)
	given := with(c.sendFields("UNIQ_KEY=ID", "RETRY_TOPIC="+topic), "n", "broker-b", "b", "%RETRY%"+topic, "j", "17")

	home := r.broker.Nodes[0].Storage()
	home.Freeze(true)
	refused := c.begin(310, given, "fails")()
	home.Freeze(false)
	if succeeds(refused) {
		t.Fatal("the copy is stored in the other broker group")
	}
	c.eventually(12, fields{"key": "ID", "maxNum": "1", "_UNIQUE_KEY_QUERY": "true"}, "", succeeds)
	c.awaitRoute(topic, "broker-a:4:6 broker-b:4:6")
	c.eventually(310, given, "fails", succeeds) // A copy has little time, and a client repeats it.
	r.bodiesIn("%DLQ%"+topic, 1)
}

func TestSendsByAnOldRouteAreStored(t *testing.T) {
	t.Parallel()
	for route, change := range map[string]*config.Topic{
		"broker-a:2:6": {ReadQueues: 4, WriteQueues: 2},
		"broker-a:1:6": {ReadQueues: 1, WriteQueues: 1},
	} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "NORMAL")
			c, topic := r.classic(), r.name.GetName()
			c.awaitRoute(topic, "broker-a:4:6")
			r.updateTopic(change, "read_queues", "write_queues")
			c.awaitRoute(topic, route)
			r.must(r.broker.Await(r.ctx(), "the refusal of a put that follows no route", func() bool {
				_, err := r.broker.Client.Producer(client.ProducerOptions{}).
					Put(t.Context(), &client.Message{Topic: topic, QueueId: new(int32(3)), Body: []byte("direct")})
				return err != nil && errdefs.ClassOf(err) != errdefs.Unavailable
			}))
			before := len(r.bodiesIn(topic, 0))
			c.call(0, 310, with(c.sendFields(), "e", "3"), "sync")
			c.oneWay(with(c.sendFields(), "e", "3"), "one-way")
			r.send(r.message("gRPC", nil))
			c.call(14, 310, with(c.sendFields(), "e", "4"), "no route has had this queue")
			got := r.bodiesIn(topic, before+3) // it reads only what consumers may read
			if got := strings.Join(got, ","); !strings.Contains(got, "sync") || !strings.Contains(got, "one-way") {
				t.Errorf("stored: %s", got)
			}
		})
	}
}

func TestAnOldRouteHoldsWhileAnotherBrokerGroupTakesSends(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	r := newRig(t, "NORMAL", both)
	c, topic := r.classic(), r.name.GetName()
	r.must(second.AddTopic(r.ctx(), topic, "NORMAL"))
	readOnly, toFirst := &config.Topic{Perm: new(int32(4))}, with(c.sendFields(), "n", "broker-a")
	r.updateTopic(readOnly, "perm")
	c.awaitRoute(topic, "broker-a:4:4 broker-b:4:6")
	c.call(0, 310, toFirst, "stored")
	_, err := second.Config.Topics().Update(r.ctx(), readOnly, []string{"perm"}, false, config.Condition{})
	r.must(err)
	c.awaitRoute(topic, "broker-a:4:4 broker-b:4:4")
	c.call(16, 310, toFirst, "refused")
}

func TestWipeWritePermChangesOnlyTheRoutes(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	r := newRig(t, "NORMAL", both, func(c *Config) { c.Classic.AllowAdmin = true })
	r.must(second.AddTopic(r.ctx(), r.name.GetName(), "NORMAL"))
	c, other, named := r.classic(), r.twin(both).classic(), fields{"brokerName": "broker-b"}
	other.call(16, 205, named, "")
	c.call(1, 205, fields{"brokerName": "broker-c"}, "")
	c.call(0, 205, named, "")
	other.awaitRoute(r.name.GetName(), "broker-a:4:6 broker-b:4:4")
	other.call(0, 310, with(c.sendFields(), "n", "broker-b"), "by the old route")
	resp, err := other.queryRoute()
	r.must(err)
	for _, q := range resp.GetMessageQueues() {
		if (q.GetPermission() == v2.Permission_READ) != (q.GetBroker().GetName() == "broker-b") {
			t.Errorf("the route of gRPC clients has %v", q)
		}
	}
	c.call(0, 327, named, "")
	other.awaitRoute(r.name.GetName(), "broker-a:4:6 broker-b:4:6")
}

func TestOrderConfIsTheTopicsOrder(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL", func(c *Config) { c.Classic.AllowAdmin = true }).classic()
	entry := func(value string) fields {
		return fields{"namespace": "ORDER_TOPIC_CONFIG", "key": c.name.GetName(), "value": value}
	}
	c.call(22, 101, entry(""), "")
	c.call(1, 100, entry("broker-a:8"), "")
	c.call(3, 100, with(entry("x"), "namespace", "LMQ"), "")
	c.call(0, 100, entry("broker-a:4"), "")
	c.eventually(101, entry(""), "", func(a reply) bool { return a.Fields["value"] == "broker-a:4" })
	c.call(0, 17, with(topicFields(4, 4), "order", "false"), "") // This is updateTopic without -o.
	if stored, err := c.broker.Config.Topics().Get(c.ctx(), c.name.GetName()); !stored.GetOrder() {
		t.Errorf("updateTopic has ended the order: %v, %v", stored, err)
	}
	c.call(0, 102, entry(""), "")
	c.eventually(101, entry(""), "", func(a reply) bool { return a.Code == 22 })
}

func TestTheSendsOfAConnectionKeepTheirOrder(t *testing.T) {
	t.Parallel()
	const count = 600 // they all come at once, and the last must not run out of time on a busy machine
	c := newRig(t, "NORMAL", func(c *Config) { c.Classic.SendMsgTimeout = long }).classic()
	var frames []byte
	for i := range count {
		body := strconv.Itoa(i)
		if i%50 == 7 { // such messages leave by a call of their own
			body += strings.Repeat(" ", (i/50%2*200+20)<<10)
		}
		c.header.Flag = int32(i % 2 * frame.FlagOneWay)
		frames = append(frames, c.frame(310, c.sendFields(), body)...)
	}
	_, err := c.nc.Write(frames)
	c.must(err)
	for i, body := range c.bodiesIn(c.name.GetName(), count) {
		if body != strconv.Itoa(i) {
			t.Fatalf("message %s is at offset %d", body, i)
		}
	}
}

func TestAStoppingProxyFailsNoSend(t *testing.T) {
	t.Parallel()
	for _, version := range []int32{java497, java533} {
		t.Run(fmt.Sprint(version), func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "NORMAL")
			c := r.classic()
			c.header.Version = version
			c.put("first")
			stopped := make(chan error, 1)
			go func() { stopped <- r.running.Stop() }()
			stored, last := 1, int32(0)
			for last == 0 {
				_, err := c.nc.Write(c.frame(310, c.sendFields(), "more"))
				r.must(err)
				if next, err := c.in.Peek(1); errors.Is(err, io.EOF) || err == nil && next[0] == 0x7f {
					break // the client repeats its send on a new connection
				}
				if last = c.await(reply.Response).Code; last == 0 {
					stored++
				}
			}
			if want := map[int32]int32{java533: 1500}[version]; last != want {
				t.Errorf("the last send has got code %d, want %d", last, want)
			}
			c.oneWay(c.sendFields(), "under way")
			if version == java497 { // the connection is ending
				c.header.Language = frame.Go
				c.begin(310, c.sendFields(), "without the flag")
			} else {
				c.oneWay(c.sendFields(), "the last")
			}
			r.must(errors.Join(c.nc.Close(), <-stopped))
			if got := r.bodiesIn(r.name.GetName(), stored+2); got[stored] != "under way" {
				t.Errorf("%d messages are stored after %d confirmed ones", len(got), stored)
			}
		})
	}
}

func TestADrainingProxyNamesAnotherInItsRoutes(t *testing.T) {
	t.Parallel()
	own := ownGroup(t) // no proxy of another test reports there
	r, next := newRigAt(t, own, "NORMAL", func(c *Config) { c.DrainDelay = 3 * time.Second }), newRigAt(t, own, "")
	c := r.classic()
	c.put("first")
	stopped := make(chan error, 1)
	go func() { stopped <- r.running.Stop() }()
	c.eventually(105, nil, "", func(a reply) bool { return strings.Contains(string(a.body), next.cfg.Listen) })
	r.must(errors.Join(c.nc.Close(), <-stopped))
}
