package app

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func allowAdmin(c *Config) { c.Classic.AllowAdmin = true }

// asked decodes the answer to a request.
func asked[T any](c *classicClient, code int32, f fields) (body T) {
	c.t.Helper()
	c.must(json.Unmarshal(c.call(0, code, f, "").body, &body))
	return body
}

// counted returns the sum of a statistic for the last day, and checks that its rate is of the same amount.
func (c *classicClient) counted(name, key string) int {
	c.t.Helper()
	day := asked[map[string]struct{ Sum, TPS float64 }](c, 315, fields{"statsName": name, "statsKey": key})["statsDay"]
	if day.TPS > day.Sum || day.TPS < day.Sum/86400 {
		c.t.Errorf("%s of %s: %+v", name, key, day)
	}
	return int(day.Sum)
}

func (c *classicClient) says(a reply, parts ...string) {
	c.t.Helper()
	for _, part := range parts {
		if !regexp.MustCompile(part).MatchString(a.Remark + string(a.body)) {
			c.t.Errorf("no %s in %s%s", part, a.Remark, a.body)
		}
	}
}

func TestRatesCoverBothProtocolsAndAllProxies(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c, tool, name := r.classic(), r.twin().classic(), r.name.GetName()
	first := c.put("classic", "UNIQ_KEY=ID")
	r.send(r.message("grpc", &props{}))
	r.send(r.message("grpc", &props{}))
	r.take(3, &request{})
	one := func(group string) fields { return with(pullFields(0, long), "consumerGroup", group, "maxMsgNums", "1") }
	c.call(0, 11, one(name+"-classic"), "")
	c.call(0, 11, one("TOOLS_CONSUMER"), "")
	c.sendBack(fields{"group": name + "-classic", "offset": offsetOf(first), "delayLevel": "1"})

	for _, tc := range []struct {
		statistic, key string
		want           int
	}{
		{"TOPIC_PUT_NUMS", name, 3},
		{"TOPIC_PUT_NUMS", name + "-idle", 0},
		{"GROUP_GET_NUMS", name + "@" + name, 3},
		{"GROUP_GET_NUMS", name + "@" + name + "-classic", 1},
		{"GROUP_GET_NUMS", name + "@TOOLS_CONSUMER", 0},
		{"GROUP_GET_SIZE", name + "@" + name, tool.counted("TOPIC_PUT_SIZE", name)},
		{"SNDBCK_PUT_NUMS", name + "@" + name + "-classic", 1},
		{"SNDBCK_PUT_NUMS", name + "@" + name, 0},
	} {
		if got := tool.counted(tc.statistic, tc.key); got != tc.want {
			t.Errorf("%s of %s is %d, want %d", tc.statistic, tc.key, got, tc.want)
		}
	}
	if size := tool.counted("TOPIC_PUT_SIZE", name); size < 3*91 { // the fixed part of a record
		t.Errorf("3 records have %d bytes", size)
	}
	tool.says(tool.call(0, 208, nil, ""), `"consumeTps":[0.]*[1-9]`)
	tool.says(tool.call(0, 208, fields{"topic": ""}, ""), `"consumeTps":[0.]*[1-9]`)
	tool.says(tool.call(0, 202, nil, ""), `"topicPutTps":[0.]*[1-9]`)
	tool.says(tool.call(0, 202, nil, ""), `"lastUpdateTimestamp":[1-9]\d{12},"maxOffset":[1-3],`)
	tool.says(tool.call(1, 315, fields{"statsName": "GROUP_GET_LATENCY", "statsKey": "a@b"}, ""), "not measured")
	tool.says(tool.call(1, 315, fields{"statsName": "GROUP_GET_NUMS", "statsKey": name}, ""), "topic@group")
}

func TestToolsSeeTheMasterOfEachBrokerGroup(t *testing.T) {
	t.Parallel()
	second, err := startBroker(t.TempDir(), 1)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = second.Close() })
	ports := []string{servicetest.FreeAddr(t), servicetest.FreeAddr(t)}
	r := newRig(t, "NORMAL", func(c *Config) {
		c.Storages = append([]string{"broker-b/" + second.Addrs[0]}, c.Storages...)
		c.ConfigSyncs = append([]string{"broker-b/" + second.SyncAddrs[0]}, c.ConfigSyncs...)
		c.Classic.Listen = []string{"broker-a/" + ports[0], "broker-b/" + ports[1]}
	})
	a, b, shared := r.classicAt(ports[0]), r.classicAt(ports[1]), r.classic()

	// `clusterRT` sends to the topic that has a broker's name, also where sends create no topics.
	b.says(b.call(0, 105, fields{"topic": "broker-b"}, ""), `"queueDatas":\[{"brokerName":"broker-b"[^{]*$`)
	b.call(0, 310, with(b.sendFields(), "b", "broker-b"), "x")
	a.call(17, 310, with(a.sendFields(), "b", "broker-b"), "x")
	if a.counted("TOPIC_PUT_NUMS", "broker-b") != 0 || b.counted("BROKER_PUT_NUMS", "DefaultCluster") != 1 {
		t.Error("the message is not counted at broker-b alone")
	}

	type info struct{ Table fields }
	table := asked[info](b, 28, nil).Table
	ratio, _ := strconv.ParseFloat(table["commitLogDiskRatio"], 64)
	if table["brokerActive"] != "true" || table["msgPutTotalTodayNow"] != "1" || table["msgGetTotalTodayNow"] != "0" ||
		table["commitLogMaxOffset"] != table["putMessageSizeTotal"] || ratio <= 0 || ratio > 1 ||
		table["earliestMessageTimeStamp"] < table["bootTimestamp"] || table["sendThreadPoolQueueSize"] != "-1" {
		t.Errorf("runtime info %v", table)
	}
	b.says(b.call(0, 26, nil, ""), "brokerName=broker-b\n", "brokerRole=A?SYNC_MASTER\n", "CommitLog=16777216\n")
	b.says(b.call(0, 907, nil, ""), `"haConnectionInfo":\[\]`, `MaxOffset":`+table["commitLogMaxOffset"]+`}`)
	a.says(a.eventually(907, nil, "", func(a reply) bool { return strings.Contains(string(a.body), `"inSync":true`) }),
		`"addr":"127.0.0.1:\d+"`, `"master":true`)
	for _, code := range []int32{26, 315, 907} {
		shared.says(shared.call(16, code, fields{"statsName": "BROKER_PUT_NUMS", "statsKey": "c"}, ""), "classic.listen")
	}
	for _, code := range []int32{304, 305} {
		names := asked[struct{ TopicList []string }](shared, code, nil).TopicList
		if !slices.Contains(names, "RMQ_SYS_TRACE_TOPIC") || !slices.Contains(names, "broker-b") {
			t.Errorf("system topics %v", names)
		}
	}

	r.must(second.Close()) // the Dashboard shows no broker at all after an error
	if table = asked[info](b, 28, nil).Table; table["brokerActive"] != "false" || table["putTps"] != "-1 -1 -1" {
		t.Errorf("without a master: %v", table)
	}
}

func TestAMessageIsResentToAMemberAtAnotherProxy(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	member, tool := r.classic().join("TAG", "a || b"), r.twin(allowAdmin).classic()
	member.awaitMembers(member.id)
	tool.says(tool.call(0, 203, nil, ""), member.id, `"tagsSet":\["a","b"\]`)
	resend := fields{"clientId": member.id, "msgId": member.put("again").Fields["msgId"]}
	member.says(member.call(16, 309, resend, ""), "classic.allowAdmin$")

	result := tool.begin(309, resend, "")
	got := member.pushed(309)
	if got.Fields["brokerName"] != "broker-a" || got.Fields["consumerGroup"] != r.name.GetName() {
		t.Errorf("the member is asked with %v", got.Fields)
	}
	got.Code = 0
	if string(member.records(got)[0].Body) != "again" {
		t.Errorf("the member got %q", got.body)
	}
	const done = `{"consumeResult":"CR_SUCCESS"}`
	_, err := member.nc.Write(
		append(frame.Append(nil, &frame.Command{Flag: frame.FlagResponse, Opaque: got.Opaque}, len(done)), done...))
	r.must(err)
	tool.says(tool.is(0, result()), done)

	for id, says := range map[string]string{
		"7F": "msgId", strings.Repeat("F", 32): "msgId", resend["msgId"][:16] + "0000000000000001": "offset",
	} {
		tool.says(tool.call(1, 309, with(resend, "msgId", id), ""), says)
	}
}

func TestToolsSeeGRPCMembersAndAllProducers(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", allowAdmin)
	tool, producer, name := r.classic(), r.twin().classic(), r.name.GetName()
	tool.call(206, 203, nil, "")
	producer.put("x")
	r.take(1, &request{})
	tool.says(tool.call(0, 203, nil, ""), `"clientId":"client-`+name, "CONSUME_POP")
	tool.says(tool.call(1, 307, fields{"clientId": "client-" + name}, ""), "is a gRPC client")

	for _, c := range []*classicClient{producer, producer.classic()} { // as with a port for each broker group
		c.call(0, 34, nil, fmt.Sprintf(`{"clientID":%q,"producerDataSet":[{"groupName":%q}]}`, producer.id, name))
	}
	for code, want := range map[int32]string{328: fmt.Sprintf(`%q:[{"clientId":%q`, name, producer.id), 204: producer.id} {
		a := tool.eventually(code, fields{"producerGroup": name}, "", func(a reply) bool {
			return strings.Contains(string(a.body), want)
		})
		if strings.Count(string(a.body), producer.id) != 1 {
			t.Errorf("the client is not listed once: %s", a.body)
		}
	}

	for namespace, want := range map[string]int32{"ORDER_TOPIC_CONFIG": 0, "other": 3, "": 1} {
		tool.call(want, 100, fields{"namespace": namespace, "key": name, "value": "broker-a:4"}, "")
	}
}

func TestTheDashboardCanListAMixedTopic(t *testing.T) {
	t.Parallel()
	c := newRig(t, "MIXED").classic()
	type topic struct{ Attributes fields }
	listed := asked[struct{ TopicConfigTable map[string]topic }](c, 21, nil).TopicConfigTable[c.name.GetName()]
	if own := asked[topic](c, 351, nil); listed.Attributes["message.type"] != "NORMAL" ||
		own.Attributes["message.type"] != "MIXED" {
		t.Errorf("the table has %v, and the topic itself %v", listed, own)
	}
}
