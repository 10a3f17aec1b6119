package app

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

func TestTwoProducerGroupsSendOnOneReceivedCopy(t *testing.T) {
	t.Parallel()
	r := newRigAt(t, ownGroup(t), "")
	_, err := r.broker.Config.Topics().Create(r.ctx(), &config.Topic{
		Name: r.name.GetName(), ReadQueues: 1, WriteQueues: 1,
		Attributes: map[string]string{rocketmq.AttributeDedupWindow: "2m"},
	}, nil)
	r.must(err)
	_, err = r.broker.Master(r.ctx(), "the window", func(s *client.NodeStatus) bool {
		return s.GetDedup().GetTopics() == 1
	})
	r.must(err)
	c := r.classic()
	for _, send := range []struct{ group, id, more, offset string }{
		{"billing", "received", "MAX_OFFSET=7", "0"},
		{"shipping", "received", "MAX_OFFSET=7", "1"},
		{"billing", "received", "MAX_OFFSET=7", "0"}, // a retry
		{"billing", "new", "p=MAX_OFFSET", "2"},
		{"shipping", "new", "p=MAX_OFFSET", "2"}, // the group counts only for a message that was received
		{"billing", "looked up", "MSG_REGION=DefaultRegion", "3"},
		{"shipping", "looked up", "MSG_REGION=DefaultRegion", "4"},
	} {
		a := c.call(0, 310, with(c.sendFields("UNIQ_KEY="+send.id, send.more), "a", send.group), "body")
		if a.Fields["queueOffset"] != send.offset {
			t.Errorf("%v is stored at %s", send, a.Fields["queueOffset"])
		}
	}
}
