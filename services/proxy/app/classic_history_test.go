package app

import (
	"fmt"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
)

// at directs the client's requests to a queue of a broker group.
func (c *classicClient) at(broker string, queue int) *classicClient {
	c.common["bname"], c.common["queueId"] = broker, fmt.Sprint(queue)
	return c
}

// putFirst returns when the client's queue has its first message.
func (c *classicClient) putFirst() {
	c.t.Helper()
	c.eventually(310, with(c.sendFields(), "n", c.common["bname"], "e", c.common["queueId"]), "x", succeeds)
	c.eventually(30, nil, "", func(a reply) bool { return a.Fields["offset"] == "1" })
}

func TestALateTaskIsNewToTheHistoryOfAnotherBrokerGroup(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	r := newRigAt(t, ownGroup(t), "NORMAL", both)
	const complete = "broker-a:4:6 broker-b:4:6"
	for topic, extended := range map[string]bool{r.name.GetName() + "-both": false, r.name.GetName() + "-added": true} {
		r.name.Name = topic
		r.must(r.broker.AddTopic(r.ctx(), topic, "NORMAL"))
		_, err := r.broker.Config.Groups().Create(r.ctx(),
			&config.Group{Name: topic, Attributes: map[string]string{"consume.from": "latest"}}, nil)
		r.must(err)
		c := r.classic().joinAs(pulling)
		extend := func() {
			r.must(second.AddTopic(r.ctx(), topic, "NORMAL"))
			c.awaitRoute(topic, complete)
			c.at("broker-b", 0).putFirst()
		}
		if !extended {
			extend()
		}
		c.at("broker-a", 0).putFirst()
		c.call(22, 14, nil, "")
		c.call(19, 11, pullFields(1, time.Millisecond), "") // the first task begins at the end, and commits
		c.commit(1)
		c.call(0, 14, nil, "")
		if extended {
			extend()
		}
		c.at("broker-b", 1).putFirst()

		if a := c.at("broker-b", 0).begin(14, nil, "")(); extended && a.Fields["offset"] != "0" || !extended && a.Code != 22 {
			t.Errorf("%s: the task of the first queue gets code %d and %v", topic, a.Code, a.Fields)
		}
		if got := c.at("broker-b", 1).call(0, 14, nil, "").Fields["offset"]; got != "0" {
			t.Errorf("%s: a queue that was empty when the group started begins at %s", topic, got)
		}
	}
}
