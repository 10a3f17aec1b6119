package app

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

func allowingAdmin(c *Config) { c.Classic.AllowAdmin = true }

var queueStats = regexp.MustCompile(`"queueId":(\d+),"topic":"([^"]+)"\}:\{"brokerOffset":(\d+),"consumerOffset":(\d+)`)

// progress returns the rows of consumerProgress as topic/queue offset..end, with $ for the rig's name.
func (c *classicClient) progress(a reply) (rows []string) {
	c.t.Helper()
	for _, m := range queueStats.FindAllStringSubmatch(string(c.is(0, a).body), -1) {
		rows = append(rows, fmt.Sprintf("%s/%s %s..%s", strings.ReplaceAll(m[2], c.name.GetName(), "$"), m[1], m[4], m[3]))
	}
	slices.Sort(rows)
	return rows
}

func (c *classicClient) awaitProgress(f fields, want ...string) {
	c.t.Helper()
	var got []string
	defer func() {
		if c.t.Failed() {
			c.t.Logf("progress for %v: %q, want %q", f, got, want)
		}
	}()
	c.eventually(208, f, "", func(a reply) bool { got = c.progress(a); return slices.Equal(got, want) })
}

// fourQueues is the progress in the rig's topic, of which only queue 0 has messages.
func fourQueues(first string) []string {
	return []string{"$/0 " + first, "$/1 0..0", "$/2 0..0", "$/3 0..0"}
}

func TestStatisticsListEveryQueueOfATopic(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL", allowingAdmin).classic()
	name, all := c.name.GetName(), fields{"topic": ""}
	c.awaitProgress(nil, fourQueues("0..0")...)
	c.put("a")
	c.put("b")
	c.awaitProgress(nil, fourQueues("0..2")...)
	c.awaitProgress(fields{"topic": "", "topicList": name + ";" + name + "-missing"}, fourQueues("0..2")...)
	c.awaitProgress(all)

	c.call(0, 200, nil, fmt.Sprintf(`{"groupName":%q}`, name))
	c.awaitProgress(nil, fourQueues("0..2")...)
	_, err := c.broker.Config.Offsets().Commit(c.ctx(), &config.Offset{Group: name, Topic: name, Offset: 1}, true)
	c.must(err)
	c.awaitProgress(nil, fourQueues("1..2")...)
	c.awaitProgress(all, fourQueues("1..2")...)

	c.call(0, 207, fields{"groupName": name}, "")
	c.awaitProgress(nil, fourQueues("1..2")...) // it would go on there
	c.call(0, 200, nil, fmt.Sprintf(`{"groupName":%q}`, name))
	c.says(c.call(1, 216, nil, ""), "keeps its route")
	c.call(0, 215, nil, "")
	c.call(0, 216, nil, "")
	c.awaitProgress(all) // tools would ask for its route, and fail
}

func TestAWaitingRetryIsLagForTools(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	c.sendBack(fields{"offset": offsetOf(c.put("a")), "delayLevel": "14"})
	c.awaitProgress(fields{"topic": ""}, "%RETRY%$/0 0..1")
}

func TestAGroupIsDeletedWithItsOffsets(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", allowingAdmin)
	c, name := r.classic(), r.name.GetName()
	r.send(r.message("old", nil))
	r.expect(20000)(r.ack(handleOf(r.take(1, &request{})[0])))
	_, err := r.broker.Config.Offsets().Commit(r.ctx(), &config.Offset{Group: name + "-other", Topic: name}, true)
	r.must(err)

	c.call(0, 207, fields{"groupName": name, "cleanOffset": "true"}, "")
	for group, want := range map[string]int{name: 0, name + "-other": 1} {
		if held, err := r.broker.Config.Offsets().Query(r.ctx(), group, name); len(held) != want || err != nil {
			t.Errorf("%s has the offsets %v, %v", group, held, err)
		}
	}
	// The group of the same name is a new one: it obeys its settings for a start.
	c.call(0, 200, nil, fmt.Sprintf(`{"groupName":%q,"attributes":{"+consume.from":"latest"}}`, name))
	r.expectNothing()
	r.send(r.message("new", nil))
	if got := r.take(1, &request{})[0]; string(got.GetBody()) != "new" {
		t.Errorf("the new group gets %v", got)
	}
}

func TestSettingsWithoutEffectAreRefused(t *testing.T) {
	t.Parallel()
	c := newRig(t, "", allowingAdmin).classic()
	topic := fields{"readQueueNums": "1", "writeQueueNums": "1", "perm": "6", "topicFilterType": "SINGLE_TAG"}
	for _, attribute := range []string{
		"cleanup.policy=COMPACTION", "queue.type=RocksDBCQ", "message.type=NONSENSE", "reserve.time=0", "a=b",
	} {
		name, _, _ := strings.Cut(attribute, "=")
		c.says(c.call(1, 17, with(topic, "attributes", "+"+attribute), ""), name)
	}
	c.call(17, 351, nil, "")
	c.call(0, 17, with(topic, "attributes", "+cleanup.policy=DELETE,+queue.type=SimpleCQ,+message.type=FIFO"), "")
	c.says(c.call(1, 17, with(topic, "attributes", "+queue.type=BatchCQ"), ""), "queue.type")
	c.call(0, 17, with(topic, "attributes", "+reserve.time=1"), "")
	c.call(0, 17, with(topic, "attributes", "-reserve.time"), "")

	group := func(settings string) string { return fmt.Sprintf(`{"groupName":%q,%s}`, c.name.GetName(), settings) }
	for _, setting := range []string{
		`"notifyConsumerIdsChangedEnable":false`, `"brokerId":1`, `"groupSysFlag":1`,
		`"attributes":{"+a":"b"}`, `"attributes":{"+lite.sub.model":"t"}`, `"groupRetryPolicy":{"type":"LINEAR"}`,
	} {
		c.call(1, 200, nil, group(setting))
	}
	// Tools send back what they have read.
	_, err := c.broker.Config.Groups().Create(c.ctx(), &config.Group{Name: c.name.GetName(), BrokerId: 4}, nil)
	c.must(err)
	c.call(0, 200, nil, group(`"notifyConsumerIdsChangedEnable":true,"brokerId":4,"groupSysFlag":0`))
}

// mqadmin sends consumeMessageOrderly=false with each change that lacks the option -o.
func TestUpdateSubGroupDoesNotEndTheOrderOfAFIFOTopic(t *testing.T) {
	t.Parallel()
	for kind, code := range map[string]int32{"FIFO": 1, "NORMAL": 0} {
		c := newRig(t, kind, allowingAdmin).classic()
		name, tables := c.name.GetName(), c.broker.Config
		const settings = `{"groupName":%q,"retryMaxTimes":3,"consumeMessageOrderly":%t}`
		c.call(0, 200, nil, fmt.Sprintf(settings, name, true))
		_, err := tables.Offsets().Commit(c.ctx(), &config.Offset{Group: name, Topic: name}, false)
		c.must(err)
		c.call(code, 200, nil, fmt.Sprintf(settings, name, false))
		if g, err := tables.Groups().Get(c.ctx(), name); err != nil || g.GetConsumeMessageOrderly() != (kind == "FIFO") {
			t.Errorf("the group of a %s topic is %v, %v", kind, g, err)
		}
	}
}

func TestMqadminSetsADedupWindow(t *testing.T) {
	t.Parallel()
	c := newRig(t, "", allowingAdmin).classic()
	topic := fields{"readQueueNums": "1", "writeQueueNums": "1", "perm": "6", "topicFilterType": "SINGLE_TAG"}
	for _, step := range []struct{ change, refusal, want string }{
		{"+message.type=FIFO,+dedup.window=2m", "", "dedup.window:2m "},
		{"+dedup.window=0d5m", "", "dedup.window:5m0s "},
		{"+dedup.window=30s", "", "dedup.window:30s "},
		{"", "", "dedup.window:30s "},
		{"+dedup.window=120", "is no duration", "dedup.window:30s "},
		{"+dedup.window", "is no duration", "dedup.window:30s "},
		{"+dedup.window=61m", "is out of range", "dedup.window:30s "},
		{"+dedup.window=-1s", "is out of range", "dedup.window:30s "},
		{"-dedup.window", "", ""},
	} {
		if request := with(topic, "attributes", step.change); step.refusal == "" {
			c.call(0, 17, request, "")
		} else {
			c.says(c.call(1, 17, request, ""), step.refusal)
		}
		have, err := c.broker.Config.Topics().Get(c.ctx(), c.name.GetName())
		c.must(err)
		if got := fmt.Sprint(have.GetAttributes()); got != "map["+step.want+"message.type:FIFO]" {
			t.Errorf("after %q: %s", step.change, got)
		}
	}
	retries := with(with(topic, "attributes", "+dedup.window=2m"), "topic", "%RETRY%"+c.name.GetName())
	c.says(c.call(1, 17, retries, ""), "dedup.window would have no effect")
}

func TestFeaturesThatTandemLacksAreNamed(t *testing.T) {
	t.Parallel()
	c := newRig(t, "").classic()
	c.says(c.call(3, 513, nil, ""), "no static topics")
	c.says(c.call(3, 200079, nil, ""), "no dispatch to trigger")
	c.says(c.call(17, 11, with(pullFields(0, long), "topic", "%LMQ%home%light"), ""), "no light queues.*MQTT")
}

func TestTheReplicatorConsumesAsASystemGroup(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL", func(c *Config) { c.AutoCreateSubscriptionGroup = false }).classic()
	c.put("a")
	group := "CID_RMQ_SYS_REPLICATOR_" + c.name.GetName()
	c.common["consumerGroup"] = group
	c.call(0, 34, nil, fmt.Sprintf(`{"clientID":%q,"consumerDataSet":[{"groupName":%q}]}`, c.id, group))
	c.awaitMembers(c.id)
	if got := c.records(c.begin(11, pullFields(0, long), "")()); len(got) != 1 {
		t.Errorf("pulled %+v", got)
	}
	for _, own := range []string{"CID_RMQ_SYS_TRANS", rocketmq.ReviveGroup, "CID_RMQ_SYS_TANDEM_DELETED"} {
		c.says(c.call(1, 15, fields{"consumerGroup": own, "commitOffset": "0"}, ""), "system group")
	}
}

func TestADroppedTransactionIsConsumedAndCheckedAgain(t *testing.T) {
	t.Parallel()
	const droppedTopic = rocketmq.TopicTransactionCheckMax
	group, err := startSecured(scratch, t.TempDir(), cluster.Services, "transactionCheckMax=1")
	if group != nil {
		t.Cleanup(func() { _ = group.Close() })
	}
	r := newRigAt(t, func() (*cluster.Cluster, error) { return group, err }, "NORMAL",
		func(c *Config) { c.Rights.Mode, c.Rights.KeyFile = authz.Enforce, group.KeyFile() })
	producer, admin, topic := r.may(pub).classic(), r.may("Super").classic(), fields{"topic": droppedTopic}
	watcher := r.may(member, sub, "Sub Topic:"+droppedTopic).classic()
	watcher.says(watcher.call(0, 105, topic, ""), `"perm":4,"readQueueNums":1`)
	admin.call(16, 310, with(admin.sendFields(), "b", droppedTopic), "x")
	admin.call(1, 215, topic, "")

	producer.put("half", "UNIQ_KEY=A", "TRAN_MSG=true", "CHECK_IMMUNITY_TIME_IN_SECONDS=0")
	producer.checked() // which it does not answer
	pull := func(topic string) fields {
		return with(pullFields(0, long), "topic", topic, "sysFlag", "6", "subscription", "*")
	}
	dropped := watcher.records(watcher.begin(11, pull(droppedTopic), "")())[0]
	if string(dropped.Body) != "half" || property(dropped, "REAL_TOPIC") != r.name.GetName() {
		t.Errorf("consumed %+v", dropped)
	}
	other := r.may(member, "Sub Topic:"+droppedTopic).classic()
	other.says(other.call(16, 11, pull(droppedTopic), ""), "the topic of the message at offset")

	admin.call(0, 323, fields{"msgId": fmt.Sprintf("%032X", dropped.PhysicalOffset)}, "")
	producer.call(0, 37, fields{
		"producerGroup": "producers", "commitOrRollback": "8", "msgId": "A",
		"commitLogOffset": producer.checked().Fields["commitLogOffset"],
	}, "")
	if got := watcher.records(watcher.begin(11, pull(r.name.GetName()), "")()); len(got) != 1 || string(got[0].Body) != "half" {
		t.Errorf("pulled %+v", got)
	}
}

func TestABatchOfTheCppLibraryIsSeveralMessages(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	const one = "\x00\x00\x00\x17" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01" + "x\x00\x00"
	stored := c.call(0, 10, fields{"producerGroup": "p", "sysFlag": "0", "flag": "0", "batch": "1"}, one+one)
	if ids := strings.Split(stored.Fields["msgId"], ","); len(ids) != 2 {
		t.Errorf("stored as %q", ids)
	}
}

func TestTheCppLibraryGetsNoHostOfIPv6(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	_, err := c.broker.Client.Producer(client.ProducerOptions{}).Put(c.ctx(),
		&client.Message{Topic: c.name.GetName(), QueueId: new(int32(0)), Body: []byte("x"), BornHost: "[2001:db8::1]:7"})
	c.must(err)
	for language, want := range map[frame.Language]string{frame.Java: "[2001:db8::1]:7", frame.CPP: "0.0.0.0:7"} {
		c.header.Language = language
		if got := c.records(c.begin(11, pullFields(0, long), "")())[0].BornHost.String(); got != want {
			t.Errorf("%v gets the born host %s, want %s", language, got, want)
		}
	}
}

// The C++ library reads the fields of these answers, or the body of 38, without a look whether there are any.
func TestASuccessIsNeverEmptyForTheCppLibrary(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	nowhere := r.twin(func(c *Config) {
		c.Storages, c.ConfigSyncs = []string{servicetest.FreeAddr(t)}, []string{servicetest.FreeAddr(t)}
	})
	f := fields{"timestamp": "0", "producerGroup": "p", "sysFlag": "0", "flag": "0"}
	var answers []func() reply
	for _, c := range []*classicClient{r.classic(), r.on("missing").classic(), r.on("bad name").classic(), nowhere.classic()} {
		c.header.Language = frame.CPP
		for _, code := range []int32{10, 29, 30, 31, 32, 38} {
			answers = append(answers, c.begin(code, f, "x"))
		}
	}
	for i, answer := range answers {
		if a := answer(); slices.Contains([]int32{0, 10, 11, 12}, a.Code) && len(a.Fields)+len(a.body) == 0 {
			t.Errorf("answer %d has the code %d and nothing else", i, a.Code)
		}
	}
}
