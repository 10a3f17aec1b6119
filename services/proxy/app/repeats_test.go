package app

import (
	"strings"
	"testing"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestAWindowHoldsAcrossProxiesAndProtocols(t *testing.T) {
	t.Parallel()
	r := newRigAt(t, ownGroup(t), "")
	_, err := r.broker.Config.Topics().Create(r.ctx(), &config.Topic{
		Name: r.name.GetName(), ReadQueues: 4, WriteQueues: 4,
		Attributes: map[string]string{"message.type": "MIXED", rocketmq.AttributeDedupWindow: "2m"},
	}, nil)
	r.must(err)
	_, err = r.broker.Master(r.ctx(), "the window", func(s *client.NodeStatus) bool {
		return s.GetDedup().GetTopics() == 1
	})
	r.must(err)
	c := r.classic().join("TAG", "*")
	other := r.twin(func(c *Config) { c.Storages, c.ConfigSyncs = r.cfg.Storages, r.cfg.ConfigSyncs })
	keyed := func(id, key string) *v2.Message {
		m := r.message("body", &props{MessageId: id})
		m.UserProperties = map[string]string{rocketmq.PropertyDedupKey: key}
		return m
	}

	c.put("body", "UNIQ_KEY=A", "DEDUP_KEY=")
	c.put("body", "UNIQ_KEY=B", "DEDUP_KEY=order")
	if a, b := other.send(keyed("A", "")), other.send(keyed("C", "order")); a.GetOffset() != 0 || b.GetOffset() != 1 ||
		b.GetMessageId() != "B" {
		t.Errorf("the repeats get %v and %v", a, b)
	}
	long := strings.Repeat("k", rocketmq.MaxDedupKey+1)
	r.expect(v2.Code_BAD_REQUEST)(r.trySend(keyed("D", long)))
	if a := c.call(13, 310, c.sendFields("DEDUP_KEY="+long), "body"); !strings.Contains(a.Remark, "DEDUP_KEY") {
		t.Errorf("a key that is too long: %s", a.Remark)
	}

	first := c.put("half", "UNIQ_KEY=E", "TRAN_MSG=true", "CHECK_IMMUNITY_TIME_IN_SECONDS=900", "DEDUP_KEY=payment")
	repeat := c.put("after a restart", "UNIQ_KEY=F", "TRAN_MSG=true", "DEDUP_KEY=payment")
	end := fields{"producerGroup": "producers", "commitOrRollback": "8"}
	c.call(0, 37, with(end, "commitLogOffset", offsetOf(repeat), "msgId", "F"), "")
	c.call(0, 37, with(end, "commitLogOffset", offsetOf(first), "msgId", "E"), "")
	c.put("last")
	committed := c.records(c.begin(11, pullFields(2, time.Minute), "")())
	if len(committed) != 2 || string(committed[0].Body) != "after a restart" || string(committed[1].Body) != "last" {
		t.Errorf("the transaction of a repeat ends as %+v", committed)
	}
	if v := c.records(c.begin(11, pullFields(0, time.Minute), "")())[0]; v.PreparedTransactionOffset != 0 {
		t.Errorf("a consumer sees the put id %#x", v.PreparedTransactionOffset)
	}
}

// TestASendWhoseAnswerIsLostStaysInItsBrokerGroup: another group could not know that the first one has stored it.
func TestASendWhoseAnswerIsLostStaysInItsBrokerGroup(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	link := testkit.NewProxy(t, second.Addrs[0])
	r := newRigAt(t, ownGroup(t), "NORMAL", both, func(c *Config) { c.Storages[0] = "broker-b/" + link.Addr() })
	r.must(second.AddTopic(r.ctx(), r.name.GetName(), "NORMAL"))
	r.classic().awaitRoute(r.name.GetName(), "broker-a:4:6 broker-b:4:6")
	end := func() int64 { return second.Status(r.ctx(), 0).GetWatermarks().GetWrittenOffset() }
	sent := 0
	for ; end() == 0; sent++ { // the next three go there too
		r.send(r.message("before", nil))
	}
	link.Stall(testkit.Down)
	before, answered := end(), make(chan error)
	go func() {
		_, err := r.trySend(r.message("unanswered", nil))
		answered <- err
	}()
	r.must(second.Await(r.ctx(), "the put", func() bool { return end() > before }))
	link.CutAll()
	link.Resume(testkit.Down)
	r.must(<-answered)
	r.take(sent+1, &request{})
	r.expectNothing()
}
