package app

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
)

func TestMqadminDropsTheBacklogOfADeletedTopic(t *testing.T) {
	t.Parallel()
	c := newRig(t, "NORMAL", allowingAdmin).classic()
	name := c.name.GetName()
	retries := "%RETRY%" + name + "_" + name
	c.must(c.broker.AddTopic(c.ctx(), retries, "NORMAL"))
	c.putRetry(retries)
	c.putAll(3)
	_, err := c.broker.Config.Offsets().Commit(c.ctx(), &config.Offset{Group: name, Topic: name, Offset: 1}, true)
	c.must(err)
	c.call(0, 215, nil, "")
	c.must(c.broker.AddTopic(c.ctx(), name, "NORMAL"))
	c.eventually(310, c.sendFields(), "new", succeeds)
	if got := string(c.take(1, &request{})[0].GetBody()); got != "new" {
		t.Errorf("the group has got %q", got)
	}
	c.expectNothing()
}

func (c *classicClient) putRetry(topic string) {
	c.t.Helper()
	c.must(c.broker.Await(c.ctx(), "a put", func() bool {
		m := &client.Message{Topic: topic, QueueId: new(int32(0)), Body: []byte("retry")}
		_, err := c.broker.Client.Producer(client.ProducerOptions{}).Put(c.ctx(), m)
		return err == nil
	}))
}

// recreate deletes the topic as mqadmin does, creates it again, and sends one message.
func (c *classicClient) recreate() {
	c.t.Helper()
	c.call(0, 215, nil, "")
	c.must(c.broker.AddTopic(c.ctx(), c.name.GetName(), "NORMAL"))
	c.eventually(310, c.sendFields(), "new", succeeds)
}

// firstPulled returns the offset of the first message that a pull gets.
func (c *classicClient) firstPulled(from int) int64 {
	c.t.Helper()
	return c.records(c.eventually(11, pullFields(from, long), "", succeeds))[0].QueueOffset
}

func TestTheMessagesOfADeletedTopicReachNoClassicConsumer(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", allowingAdmin)
	running := r.classic().joinAs(broadcasting)
	running.putAll(5)
	running.pulls(11, 0, 2)
	running.recreate()
	r.must(r.broker.Await(r.ctx(), "the running broadcaster's skip", func() bool { return running.firstPulled(2) == 5 }))

	if got := r.classic().joinAs(broadcasting).firstPulled(0); got != 5 {
		t.Errorf("a new broadcaster begins at %d", got)
	}
	connector := r.classic()
	for _, lookup := range []reply{
		connector.call(0, 31, nil, ""),
		connector.call(0, 29, fields{"timestamp": "0"}, ""),
		connector.call(0, 29, fields{"timestamp": "0", "boundaryType": "upper"}, ""),
	} {
		if lookup.Fields["offset"] != "5" {
			t.Errorf("a lookup gives %v", lookup.Fields)
		}
	}

	r.reset(1)
	afterReset := r.classic().joinAs(broadcasting)
	afterReset.pulls(11, 1, 6)
}
