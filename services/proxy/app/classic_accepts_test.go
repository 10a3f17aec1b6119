package app

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

func topicFields(read, write int) fields {
	return fields{
		"readQueueNums": fmt.Sprint(read), "writeQueueNums": fmt.Sprint(write), "perm": "6",
		"topicFilterType": "SINGLE_TAG",
	}
}

func TestEveryRefusalOfASendHasFields(t *testing.T) {
	t.Parallel()
	r := newSecuredRig(t, "NORMAL")
	for cause, send := range map[string]struct {
		by   *rig
		f    fields
		body string
	}{
		"no account":       {r, nil, "x"},
		"no right":         {r.may(sub), nil, "x"},
		"an invalid field": {r.may("Super"), fields{"f": "none"}, "x"},
		"a large header":   {r.may("Super"), fields{"i": strings.Repeat("x", frame.MaxHeader)}, "x"},
		"a large body":     {r.may("Super"), nil, strings.Repeat("x", 4<<20+1)},
	} {
		c := send.by.classic() // It connects only now, because a connection must begin to speak within 10 s.
		for _, code := range []int32{10, 310, 320, 324, 325} {
			f := c.sendFields()
			maps.Copy(f, send.f)
			a := c.begin(code, f, send.body)()
			if a.Code == 0 || a.Fields["MSG_REGION"] != "DefaultRegion" || a.Fields["TRACE_ON"] != "true" {
				t.Errorf("request %d with %s: code %d, fields %v", code, cause, a.Code, a.Fields)
			}
		}
	}
}

func TestOldClientsGetBrokerIDsAsNumbers(t *testing.T) {
	t.Parallel()
	_, both := withSecondGroup(t)
	c := newRig(t, "", both).classic()
	for _, tc := range []struct {
		version       int32
		standard, key string
	}{{373, "", `0`}, {400, "false", `0`}, {373, "true", `"0"`}, {401, "", `"0"`}, {java533, "false", `"0"`}} {
		c.header.Version = tc.version
		for _, code := range []int32{105, 106} {
			a := c.call(0, code, fields{"topic": "DefaultCluster", "acceptStandardJsonOnly": tc.standard}, "")
			if strings.Count(string(a.body), `"brokerAddrs":{`+tc.key+`:"`) != 2 {
				t.Errorf("request %d, %+v: %s", code, tc, a.body)
			}
		}
	}
}

func TestATopicMayHaveNoWriteQueues(t *testing.T) {
	t.Parallel()
	r := newRig(t, "", allowAdmin)
	c, topic := r.classic(), r.name.GetName()
	c.call(0, 17, topicFields(2, 0), "") // A new topic has no grace time for an old route.
	c.awaitRoute(topic, "broker-a:0:6")
	c.eventually(310, with(c.sendFields(), "e", "1"), "stored as in RocketMQ", succeeds)
	c.call(14, 310, with(c.sendFields(), "e", "2"), "no such queue")
	c.says(c.call(16, 310, with(c.sendFields(), "e", "-1"), "no queue to choose"), "--write-queues")
	resp, err := r.SendMessage(r.ctx(), &v2.SendMessageRequest{Messages: []*v2.Message{r.message("refused", nil)}})
	if err != nil || !strings.Contains(resp.GetStatus().GetMessage(), "--write-queues") {
		t.Errorf("a send by gRPC: %v, %v", resp, err)
	}
	if got := r.bodiesIn(topic, 1); len(got) != 1 {
		t.Errorf("stored: %q", got)
	}

	c.call(0, 17, topicFields(2, 2), "")
	c.awaitRoute(topic, "broker-a:2:6")
	r.updateTopic(&config.Topic{}, "write_queues")
	c.awaitRoute(topic, "broker-a:0:6")
	c.call(0, 17, topicFields(0, 0), "")
	c.call(1, 17, topicFields(2, -1), "")
}

func TestBatchCQGivesAnOrdinaryTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, "", allowAdmin)
	c, topic := r.classic(), r.name.GetName()
	for range 2 {
		c.call(0, 17, with(topicFields(1, 1), "attributes", "+queue.type=BatchCQ,+message.type=NORMAL"), "")
	}
	saved, err := r.broker.Config.Topics().Get(r.ctx(), topic)
	if got := fmt.Sprint(saved.GetAttributes()); err != nil || got != "map[message.type:NORMAL]" {
		t.Errorf("the topic has the attributes %s, %v", got, err)
	}
	c.eventually(320, c.sendFields(), batchBody("a", "b"), succeeds)
	if got := r.bodiesIn(topic, 2); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("stored: %q", got)
	}
}

func TestAResetNeedsItsGroupAndHoldsInEmptyQueues(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	r := newRig(t, "NORMAL", both, allowAdmin)
	c, topic := r.classic(), r.name.GetName()
	r.must(second.AddTopic(r.ctx(), topic, "NORMAL"))
	c.awaitRoute(topic, "broker-a:4:6 broker-b:4:6")
	r.classic().at("broker-a", 0).putFirst()
	for i, tc := range []struct{ timestamp, force, first string }{
		{"-1", "true", "1"}, {"-1", "false", "1"}, {"0", "true", "0"}, {"0", "false", "0"},
	} {
		group, got := fmt.Sprint(topic, "-", i), ""
		reset := fields{"group": group, "queueId": "-1", "timestamp": tc.timestamp, "isForce": tc.force}
		c.call(26, 222, reset, "")
		c.call(0, 200, nil, fmt.Sprintf(`{"groupName":%q}`, group))
		c.call(0, 222, reset, "")
		for _, tables := range []*config.Client{r.broker.Config, second.Config} {
			offsets, err := tables.Offsets().Query(r.ctx(), group, topic)
			r.must(err)
			for _, o := range offsets {
				got += fmt.Sprint(o.GetOffset())
			}
		}
		if want := tc.first + "000" + "0000"; got != want {
			t.Errorf("%+v: the queues have the offsets %q, want %q", tc, got, want)
		}
	}
}

func TestAPullWithMessagesHasTheRemarkFound(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL").classic().join("TAG", "*")
	for offset, body := range []string{"small", strings.Repeat("large", 10_000)} {
		c.put(body)
		for _, c.header.Encoding = range []frame.Encoding{frame.JSON, frame.Binary} {
			if a := c.call(0, 11, pullFields(offset, long), ""); a.Remark != "FOUND" || len(c.records(a)) != 1 {
				t.Errorf("a pull at %d has the remark %q and %d bytes", offset, a.Remark, len(a.body))
			}
		}
	}
}
