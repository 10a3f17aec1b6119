package app

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

func bodiesOf(all []record.View) (bodies []string) {
	for _, v := range all {
		bodies = append(bodies, string(v.Body))
	}
	return bodies
}

func TestABatchIsBoundedOnlyByItsBytes(t *testing.T) {
	t.Parallel()
	const count = 5000
	c := newRig(t, "NORMAL", func(c *Config) { c.Classic.SendMsgTimeout = long }).classic()
	item := append(binary.BigEndian.AppendUint32(nil, 23), make([]byte, 12)...)
	item = append(binary.BigEndian.AppendUint32(item, 1), 'x', 0, 0)
	sent := c.call(0, 320, c.sendFields("UNIQ_KEY=BATCH"), strings.Repeat(string(item), count))
	if id := sent.Fields["transactionId"]; id != "BATCH" {
		t.Errorf("the answer has the transaction id %q", id)
	}
	if ids := strings.Count(sent.Fields["msgId"], ",") + 1; ids != count {
		t.Errorf("the answer has %d ids", ids)
	}
	c.eventually(30, nil, "", func(a reply) bool { return a.Fields["offset"] == fmt.Sprint(count) })
}

func TestWhatIsTooLargeIsRefusedOnAnOpenConnection(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	for _, c.header.Encoding = range []frame.Encoding{frame.JSON, frame.Binary} {
		c.says(c.call(13, 310, c.sendFields("p="+strings.Repeat("x", 70_000)), "x"), "properties")
		c.says(c.call(13, 310, c.sendFields("p="+strings.Repeat("x", frame.MaxHeader)), "x"), "header")
	}
	c.says(c.call(13, 310, c.sendFields(), strings.Repeat("x", frame.DefaultMaxFrame)), "maxMessageSize")
	c.header.Encoding = frame.JSON // in which each separator takes six bytes
	c.put("x", slices.Repeat([]string{"a=b"}, 8000)...)
}

func TestAHeartbeatIsBoundedOnlyByMemory(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	c.join("TAG", strings.Repeat("t", 1<<20)).awaitMembers(c.id)
}

func TestAPullGetsTheConfiguredBytes(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	usual := r.classic()
	for range 4 {
		usual.put(strings.Repeat("x", 100<<10))
	}
	raised := r.twin(func(c *Config) { c.Classic.MaxPullBytes = 350 << 10 }).classic()
	for c, want := range map[*classicClient]int{usual: 2, raised: 3} {
		if got := c.records(c.begin(11, pullFields(0, long), "")()); len(got) != want {
			t.Errorf("%d messages, want %d", len(got), want)
		}
	}
}

func TestAQueryGoesByItsIndexType(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	c.put("id", "UNIQ_KEY=K")
	for i := range 8 {
		tag := map[bool]string{true: "K", false: "other"}[i < 4]
		c.call(0, 310, with(c.sendFields("TAGS="+tag), "e", fmt.Sprint(i%2)), fmt.Sprint(i))
	}
	c.put("key", "KEYS=K")
	query := func(index string) fields { return fields{"key": "K", "maxNum": "3", "indexType": index} }
	c.eventually(12, query("K"), "", func(a reply) bool { return succeeds(a) && len(c.records(a)) == 2 })
	for index, want := range map[string][]string{"U": {"id"}, "T": {"3", "2", "1"}} {
		if got := bodiesOf(c.records(c.begin(12, query(index), "")())); !slices.Equal(got, want) {
			t.Errorf("the index %s has %q, want %q", index, got, want)
		}
	}
	c.call(22, 12, with(query("T"), "endTimestamp", "1"), "")
}

func TestAQueryReturnsSeveralLargeMessages(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	for range 3 {
		c.put(strings.Repeat("x", 700<<10), "KEYS=K")
	}
	c.eventually(12, fields{"key": "K", "maxNum": "32"}, "", func(a reply) bool {
		return succeeds(a) && len(c.records(a)) == 3
	})
}

func TestOnlyQueuesThatCanBePulledAreAssigned(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	name := c.name.GetName()
	c.awaitMembers(c.id)
	for topic, want := range map[string]int{name: 4, "%RETRY%" + name: 1, "%RETRY%" + name + "_" + name: 0, "missing": 0} {
		a := c.call(0, 400, nil, fmt.Sprintf(
			`{"topic":%q,"consumerGroup":%q,"clientId":%q,"strategyName":"AVG"}`, topic, name, c.id))
		if got := strings.Count(string(a.body), "queueId"); got != want {
			t.Errorf("%s: %s", topic, a.body)
		}
	}
}

func TestRetriesFollowRetryQueueNums(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL", allowingAdmin).classic()
	name := c.name.GetName()
	back := fields{"offset": offsetOf(c.put("x")), "delayLevel": "1"}
	c.call(0, 200, nil, fmt.Sprintf(`{"groupName":%q,"retryQueueNums":2}`, name))
	c.eventually(36, back, "", func(reply) bool { // the queue is chosen at random
		stats := c.begin(30, fields{"topic": "%RETRY%" + name, "queueId": "1"}, "")()
		return succeeds(stats) && stats.Fields["offset"] != "0"
	})

	without := name + "-without"
	_, err := c.broker.Config.Groups().Create(c.ctx(), &config.Group{Name: without, RetryQueues: new(int32(0))}, nil)
	c.must(err)
	c.sendBack(with(back, "group", without))
	if got := c.bodiesIn("%DLQ%"+without, 1); !slices.Equal(got, []string{"x"}) {
		t.Errorf("the dead letters of a group without retry queues are %q", got)
	}
}

func TestASendCreatesATopicOfDeadLetters(t *testing.T) {
	t.Parallel()
	c := newRig(t, "", func(c *Config) { c.AutoCreateTopicEnable = true }).classic()
	topic := "%DLQ%" + c.name.GetName()
	c.call(0, 310, with(c.sendFields(), "b", topic), "x")
	if got := c.bodiesIn(topic, 1); !slices.Equal(got, []string{"x"}) {
		t.Errorf("the topic has %q", got)
	}
}

func TestEverySendIsAnsweredWithItsTransactionID(t *testing.T) {
	t.Parallel()
	if got := newRig(t, "NORMAL").classic().put("x", "UNIQ_KEY=ID").Fields["transactionId"]; got != "ID" {
		t.Errorf("the transaction id is %q", got)
	}
}

func TestADeadLetterKeepsItsTransactionAndItsTime(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	name := c.name.GetName()
	failed := c.sendFields("RETRY_TOPIC="+name, "TRAN_MSG=true", "TIMER_DELAY_SEC=3600")
	c.call(0, 310, with(failed, "b", "%RETRY%"+name, "j", "17"), "x")
	c.bodiesIn("%DLQ%"+name, 1)
	v := c.records(c.begin(11, with(pullFields(0, long), "topic", "%DLQ%"+name), "")())[0]
	if property(v, "TRAN_MSG") != "true" || property(v, "TIMER_DELAY_SEC") != "3600" {
		t.Errorf("the dead letter has the properties %q", v.Properties)
	}
}

func TestAGroupWithALongNameHasDeadLetters(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic()
	group := c.name.GetName() + strings.Repeat("g", 200)
	c.sendBack(fields{"group": group, "offset": offsetOf(c.put("x")), "delayLevel": "-1"})
	pull := with(pullFields(0, long), "consumerGroup", group, "topic", "%DLQ%"+group)
	if got := bodiesOf(c.records(c.begin(11, pull, "")())); !slices.Equal(got, []string{"x"}) {
		t.Errorf("the dead letters are %q", got)
	}
}
