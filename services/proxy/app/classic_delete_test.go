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
