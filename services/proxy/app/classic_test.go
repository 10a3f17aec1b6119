package app

import (
	"bytes"
	"compress/zlib"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

const long = 20 * time.Second

func TestBothProtocolsShareATopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, "", func(c *Config) { c.AutoCreateTopicEnable, c.Classic.Advertise = true, []string{"10.1.2.3:99"} })
	c := r.classic()
	c.header.Encoding = frame.Binary
	c.call(17, 105, nil, "")
	c.call(0, 105, fields{"topic": "TBW102"}, "")
	var packed bytes.Buffer
	w := zlib.NewWriter(&packed)
	w.Write([]byte("classic"))
	w.Close()
	sent := c.call(0, 310, with(c.sendFields("UNIQ_KEY=ID1", "TAGS=tag", "KEYS=a b", "p=ü", "WAIT=true"), "f", "1"), packed.String())
	route := `{"brokerDatas":[{"brokerAddrs":{"0":"10.1.2.3:99"},"brokerName":"broker-a","cluster":"DefaultCluster",` +
		`"enableActingMaster":false}],"filterServerTable":{},"queueDatas":[{"brokerName":"broker-a","perm":6,"readQueueNums":2,"topicSysFlag":0,"writeQueueNums":2}]}`
	if got := c.call(0, 105, nil, ""); string(got.body) != route || !strings.HasPrefix(sent.Fields["msgId"], "0A01020300000063") {
		t.Errorf("route %s, id %s", got.body, sent.Fields["msgId"])
	}
	m := r.take(1, &request{Group: &v2.Resource{Name: r.name.GetName() + "-grpc"}})[0]
	if sys := m.GetSystemProperties(); string(m.GetBody()) != "classic" || sys.GetMessageId() != "ID1" || sys.GetTag() != "tag" ||
		!slices.Equal(sys.GetKeys(), []string{"a", "b"}) || fmt.Sprint(m.GetUserProperties()) != "map[p:ü]" {
		t.Errorf("received %v", m)
	}

	held := c.join("TAG", "other").begin(11, pullFields(1, long), "")
	for _, tag := range []string{"tag", "tag", "other", "other"} { // the two queues take turns
		r.send(r.message("grpc", &props{Tag: &tag, Keys: []string{"k"}, MessageId: "ID2"}))
	}
	v := c.records(held())[0]
	if string(v.Body) != "grpc" || v.QueueOffset != 2 || v.StoreHost.String() != "10.1.2.3:99" ||
		property(v, "UNIQ_KEY") != "ID2" || property(v, "TAGS") != "other" || property(v, "KEYS") != "k" {
		t.Errorf("pulled %+v", v)
	}
	if a := c.call(19, 11, pullFields(3, time.Millisecond), ""); a.Fields["nextBeginOffset"] != "3" {
		t.Errorf("after an empty pull: %v", a.Fields)
	}
	if a := c.call(21, 11, pullFields(9, long), ""); a.Fields["nextBeginOffset"] != "3" {
		t.Errorf("beyond the end: %v", a.Fields)
	}
}

// A client that has connected anew pulls before its heartbeat names its filter, and before the group knows of it.
func TestAPullGetsAsManyAsFromRocketMQ(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	usual := r.classic()
	for range 35 {
		usual.put("x")
	}
	raised := r.twin(func(c *Config) { c.Classic.MaxPullMessages = 34 }).classic()
	for c, want := range map[*classicClient]int{usual: 32, raised: 34} {
		if got := c.records(c.begin(11, with(pullFields(0, long), "maxMsgNums", "50"), "")()); len(got) != want {
			t.Errorf("%d messages, want %d", len(got), want)
		}
	}
}

func TestAPullBeforeTheHeartbeat(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	back, other := r.classic(), r.twin().classic().join("TAG", "*")
	other.awaitMembers(other.id)
	other.put("no", "n=1")
	other.put("yes", "n=2")
	held := back.begin(11, with(pullFields(0, long), "expressionType", "SQL92"), "")
	other.eventually(38, nil, "", func(a reply) bool { return a.Code == 1 })
	if got := back.join("SQL92", "n > 1").records(held()); len(got) != 1 || string(got[0].Body) != "yes" {
		t.Errorf("pulled %+v", got)
	}
	other.awaitMembers(back.id, other.id)

	committing := r.classic()
	committing.header.Flag = frame.FlagOneWay
	committing.begin(15, fields{"commitOffset": "0"}, "")
	other.eventually(38, nil, "", func(a reply) bool { return a.Code == 1 })
}

func TestMembersAndLocksHoldAtAllProxies(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	a, b := r.classic().join("TAG", "*"), r.twin().classic().join("TAG", "*")
	a.awaitMembers(a.id, b.id)
	a.put("x")
	if !a.locks() || b.locks() {
		t.Fatal("the first has not got the queue alone")
	}
	a.begin(15, fields{"commitOffset": "1"}, "")
	a.call(0, 42, nil, a.lockBody())
	b.pushed(40)
	if !b.locks() || b.call(0, 14, nil, "").Fields["offset"] != "1" {
		t.Fatal("the second has not got the queue at the offset of the first")
	}

	held := a.begin(11, pullFields(1, long), "")
	a.call(0, 30, nil, "") // the pull has been read
	r.must(r.running.Stop())
	a.is(1, held())
	c := b.rig.classic().join("TAG", "*")
	b.awaitMembers(a.id, b.id, c.id)
	c.nc.Close()
	b.awaitMembers(a.id, b.id)
}

func TestOneProtocolServesAGroup(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c := r.classic().join("TAG", "*")
	c.awaitMembers(c.id)
	c.put("first")
	c.put("second")
	r.expectNothing()
	c.begin(15, fields{"commitOffset": "1"}, "")
	c.call(0, 35, fields{"clientID": c.id}, "")
	if m := r.take(1, &request{})[0]; string(m.GetBody()) != "second" {
		t.Errorf("received %q", m.GetBody())
	}

	c.join("TAG", "*").eventually(38, nil, "", func(a reply) bool { return a.Code == 16 })
	c.call(19, 11, pullFields(1, time.Millisecond), "")
	held := c.begin(11, pullFields(1, long), "")
	r.expect(v2.Code_OK)(r.NotifyClientTermination(r.ctx(), &v2.NotifyClientTerminationRequest{Group: r.name}))
	c.records(held())
}

func TestAResetReachesARunningConsumer(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c, reset := r.classic().join("TAG", "*"), fields{"timestamp": "0", "isForce": "true"}
	c.put("a")
	c.put("b")
	c.call(0, 14, nil, "")
	c.call(0, 15, fields{"commitOffset": "2"}, "")
	c.call(16, 222, reset, "")
	c.call(0, 42, nil, c.lockBody()) // the commit is made
	r.twin(func(c *Config) { c.Classic.AllowAdmin = true }).classic().call(0, 222, reset, "")

	moved := c.call(21, 11, with(pullFields(2, long), "sysFlag", "3", "commitOffset", "2"), "")
	c.call(0, 15, fields{"commitOffset": "2"}, "") // clients go on committing the old offset for a while
	if offset := c.call(0, 14, nil, "").Fields["offset"]; offset != "0" || moved.Fields["nextBeginOffset"] != "0" {
		t.Fatalf("the group is at %s, and the client is sent to %v", offset, moved.Fields)
	}
	c.records(c.begin(11, pullFields(0, long), "")())
	c.call(0, 15, fields{"commitOffset": "2"}, "")
	c.call(0, 15, fields{"commitOffset": "3", "queueId": "1"}, "") // beyond the end: it must not hold up the other
	if offset := c.call(0, 14, nil, "").Fields["offset"]; offset != "2" {
		t.Errorf("the group is at %s after it has consumed again", offset)
	}
}

func offsetOf(sent reply) string {
	id := sent.Fields["msgId"]
	offset, _ := strconv.ParseInt(id[len(id)-16:], 16, 64)
	return fmt.Sprint(offset)
}

func TestACopyWithoutItsAttempts(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	name := c.name.GetName()
	send := func(level string) {
		c.call(0, 310, with(c.sendFields(), "b", "%RETRY%"+name, "i", "RETRY_TOPIC\x01"+name+"\x02DELAY\x01"+level), level)
	}
	send("5")  // it waits
	send("18") // it is the 16th retry, and waits too
	send("19")
	if !c.locks() {
		t.Fatal("no lock")
	}
	send("6")
	if got := c.bodiesIn("%DLQ%"+name, 2); !slices.Equal(got, []string{"19", "6"}) {
		t.Errorf("the dead letters have the levels %v", got)
	}
}

func TestSendBack(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	name := c.name.GetName()
	sent := c.put("x", "UNIQ_KEY=ID")
	back := fields{"offset": offsetOf(sent), "delayLevel": "1", "maxReconsumeTimes": "1"}
	c.call(1, 36, fields{"offset": back["offset"] + "1", "delayLevel": "1"}, "")
	c.call(1, 36, with(back, "originMsgId", "OTHER"), "")
	c.call(0, 36, with(back, "originMsgId", "ID"), "")
	v := c.records(c.begin(11, with(pullFields(0, long), "topic", "%RETRY%"+name), "")())[0]
	if v.ReconsumeTimes != 1 || property(v, "RETRY_TOPIC") != name {
		t.Errorf("the retry is %+v", v)
	}
	c.call(0, 36, with(back, "offset", fmt.Sprint(v.PhysicalOffset)), "")
	v = c.records(c.begin(11, with(pullFields(0, long), "topic", "%DLQ%"+name), "")())[0]
	if v.ReconsumeTimes != 2 || property(v, "RETRY_TOPIC") != name ||
		property(v, "ORIGIN_MESSAGE_ID") != sent.Fields["msgId"] {
		t.Errorf("the dead letter is %+v", v)
	}
	if v := c.records(c.begin(33, fields{"offset": offsetOf(c.put("x", "DELAY=99"))}, "")())[0]; property(v, "DELAY") != "18" {
		t.Errorf("a level above the highest is stored as %s", property(v, "DELAY"))
	}
	v = c.records(c.begin(33, fields{"offset": offsetOf(c.put("x", "DELAY=-1"))}, "")())[0]
	if string(v.Topic) != name || property(v, "DELAY") != "-1" {
		t.Errorf("a negative level is stored as %q in %s", property(v, "DELAY"), v.Topic)
	}

	c.header.Language = frame.Go // it would take any answer for a success
	c.begin(36, with(back, "originMsgId", "OTHER"), "")
	c.awaitMetric(`proxy_call_duration_seconds_count{code="NO_ANSWER"`, 1)
}

func TestATransactionEndsByItsOffsetAndID(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	plain := c.put("plain", "UNIQ_KEY=A")
	c.put("half", "UNIQ_KEY=A", "TRAN_MSG=true", "CHECK_IMMUNITY_TIME_IN_SECONDS=0")
	check := c.checked()
	end := fields{"producerGroup": "producers", "commitOrRollback": "8", "msgId": "A", "commitLogOffset": offsetOf(plain)}
	c.call(1, 37, end, "")
	c.call(1, 37, with(end, "commitLogOffset", check.Fields["commitLogOffset"], "msgId", "B"), "")
	c.call(16, 37, with(end, "msgId", "A", "producerGroup", "others"), "")
	c.call(19, 11, pullFields(1, time.Millisecond), "")
	c.call(0, 37, with(end, "producerGroup", "producers"), "")
	c.call(0, 37, end, "")
	if got := c.records(c.begin(11, pullFields(1, long), "")()); len(got) != 1 || string(got[0].Body) != "half" {
		t.Errorf("pulled %+v", got)
	}
}

func TestSeveralBrokerGroupsForClassicClients(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	port := servicetest.FreeAddr(t)
	r := newRig(t, "NORMAL", both, func(c *Config) { c.Classic.Listen = []string{"broker-b/" + port} })
	r.must(second.AddTopic(r.ctx(), r.name.GetName(), "NORMAL"))
	shared, own := r.classic(), r.classicAt(port)
	if route := string(shared.call(0, 105, nil, "").body); !strings.Contains(route, port+`"},"brokerName":"broker-b"`) ||
		!strings.Contains(route, r.cfg.Listen+`"},"brokerName":"broker-a"`) {
		t.Errorf("route %s", route)
	}
	for name, want := range map[string]int{"DefaultCluster": 2, "broker-b": 1} { // createTopic asks for these
		route := string(shared.call(0, 105, fields{"topic": name}, "").body)
		if strings.Count(route, "brokerAddrs") != want || !strings.Contains(route, port) {
			t.Errorf("the route of %s is %s", name, route)
		}
	}
	shared.call(16, 310, shared.sendFields(), "to which?")
	shared.call(14, 310, with(shared.sendFields(), "n", "broker-c"), "to none")
	shared.call(0, 310, with(shared.sendFields(), "n", "broker-a"), "to a")
	own.put("to b")
	for name, want := range map[string]string{"broker-a": "to a", "broker-b": "to b"} {
		got := shared.records(shared.begin(11, with(pullFields(0, long), "bname", name), "")())
		if len(got) != 1 || string(got[0].Body) != want {
			t.Errorf("%s has %+v", name, got)
		}
	}
}

func TestClassicClientsFollowThePortsRules(t *testing.T) {
	t.Parallel()
	cert, further := servicetest.SelfSigned(t), servicetest.FreeAddr(t)
	r := newRig(t, "NORMAL", func(c *Config) {
		c.TLS.CertFile, c.TLS.KeyFile, c.TLS.CAFile = cert+".crt", cert+".key", cert+".crt"
		c.AllowPlainText, c.TLS.RequireClientCert, c.Classic.Listen = false, true, []string{further}
	})
	pair, err := tls.LoadX509KeyPair(cert+".crt", cert+".key")
	r.must(err)
	for _, addr := range []string{r.cfg.Listen, further} {
		secured := func(certs ...tls.Certificate) *classicClient {
			nc := r.classicAt(addr).nc
			io.WriteString(nc, "PROXY TCP4 10.0.0.1 10.0.0.2 1 2\r\n")
			return r.classicOver(tls.Client(nc, &tls.Config{InsecureSkipVerify: true, Certificates: certs}))
		}
		if route := secured(pair).call(0, 105, nil, ""); !bytes.Contains(route.body, []byte(`"10.0.0.2:2"`)) {
			t.Errorf("behind a balancer the route is %s", route.body)
		}
		for _, c := range []*classicClient{secured(), r.classicAt(addr)} {
			c.nc.Write(c.frame(105, nil, ""))
			if answer, _ := io.ReadAll(c.nc); len(answer) > 0 {
				t.Errorf("a client without a certificate got %q", answer)
			}
		}
	}
}

func TestBadClassicRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", func(c *Config) { c.MaxMessageSize = 1 << 10 })
	c := r.classic()
	for _, tc := range []struct {
		want, code int32
		fields     fields
		body, says string
	}{
		{3, 1006, nil, "", "tandemctl status"},
		{3, 12345, nil, "", "12345 not supported"},
		{16, 215, nil, "", "classic.allowAdmin"},
		{13, 310, with(c.sendFields(), "e", "x"), "x", "e: "},
		{13, 310, c.sendFields(), "", "body"},
		{13, 310, c.sendFields(), strings.Repeat("x", 1025), "maxMessageSize"},
		{13, 310, c.sendFields("DELAY=soon"), "x", "DELAY"},
		{13, 320, c.sendFields(), strings.Repeat("\x00\x00\x00\x18", 6), "no complete message"},
		{14, 310, with(c.sendFields(), "e", "4"), "x", "no write queue 4"},
		{16, 310, with(c.sendFields(), "b", "SCHEDULE_TOPIC_XXXX"), "x", "system topic"},
		{17, 310, with(c.sendFields(), "b", "missing"), "x", "topic create"},
		{1, 11, with(pullFields(0, 0), "maxMsgNums", "-1"), "", "maxMsgNums"},
		{16, 11, with(pullFields(0, 0), "queueId", "4"), "", "no read queue 4"},
		{1, 14, fields{"queueId": ""}, "", "queueId"},
		{1, 34, nil, `{"clientID":`, "JSON"},
		{1, 34, nil, `{}`, "clientID"},
		{23, 46, nil, `{"subscriptionData":{"expressionType":"SQL92","subString":"a >"}}`, "expression"},
		{1, 33, fields{"offset": "1"}, "", "offset"},
		{1, 370, fields{"recallHandle": "x"}, "", "recallHandle"},
	} {
		if a := c.begin(tc.code, tc.fields, tc.body)(); a.Code != tc.want || !strings.Contains(a.Remark, tc.says) {
			t.Errorf("%d with %v: code %d, %q", tc.code, tc.fields, a.Code, a.Remark)
		}
	}
	good := string(c.frame(310, c.sendFields(), "body"))
	for _, bytes := range []string{"\x02\x00\x00\x00" + good[4:], good[:4] + "\x07" + good[5:], good[:8] + "[" + good[9:], good[:len(good)-1]} {
		broken := r.classic()
		io.WriteString(broken.nc, bytes)
		broken.nc.(*net.TCPConn).CloseWrite()
		if answer, _ := io.ReadAll(broken.nc); len(answer) > 0 {
			t.Errorf("%.12q is answered with %q", bytes, answer)
		}
	}
	if end := c.call(0, 30, nil, "").Fields["offset"]; end != "0" {
		t.Errorf("the queue has %s messages", end)
	}
}

func TestClientsThatVanishOrNeverReadLeaveNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c := r.classic().join("TAG", "*")
	c.put(strings.Repeat("x", 1<<20))
	deaf := r.classic()
	for range 500 {
		deaf.begin(11, pullFields(0, long), "") // On a slow machine, a short pull would end before the last one begins.
	}
	r.must(r.broker.Await(r.ctx(), "parked pulls", func() bool { return r.metric("proxy_waiting_memory") > 400<<10 }))
	if held := r.metric("proxy_classic_memory") + r.metric("proxy_answers_memory"); held > 32<<20 {
		t.Errorf("500 MiB of unread answers hold %v bytes", held)
	}
	c.records(c.begin(11, pullFields(0, 0), "")())
	for range 300 {
		gone := r.classic().join("TAG", "*")
		gone.begin(11, pullFields(1, long), "")
		gone.nc.Close()
	}
	deaf.nc.Close()
	c.awaitMembers(c.id)
	c.nc.Close()
	r.awaitMetric("proxy_classic_connections", 0)
	r.awaitMetric("proxy_classic_memory", 0)
	r.awaitMetric("proxy_answers_memory", 0)
}
