package app

import (
	"strings"
	"testing"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// The receive begins while the proxy cannot reach the broker group that gets the message.
func TestAWaitingReceiveGetsTheMessagesOfABrokerGroupThatReturns(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	link := testkit.NewProxy(t, second.Addrs[0])
	r := newRigAt(t, ownGroup(t), "NORMAL", both, func(c *Config) { c.Storages[0] = "broker-b/" + link.Addr() })
	topic, c := r.name.GetName(), r.classic()
	r.must(second.AddTopic(r.ctx(), topic, "NORMAL"))
	c.awaitRoute(topic, "broker-a:4:6 broker-b:4:6")
	r.expectNothing()
	link.Refuse(true)
	link.CutAll()
	r.must(second.Await(r.ctx(), "the proxy to miss the master", func() bool {
		return strings.Contains(r.log.String(), "the broker group has no writable master")
	}))

	var got received
	ended := make(chan error)
	go func() {
		var err error
		got, err = r.receive(&request{})
		ended <- err
	}()
	producer := second.Client.Producer(client.ProducerOptions{})
	_, err := producer.Put(r.ctx(), &client.Message{Topic: topic, Body: []byte("m")})
	link.Refuse(false)
	ending := <-ended
	r.must(err)
	r.expect(v2.Code_OK)(got, ending)
}
