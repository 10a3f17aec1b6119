package app

import (
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
)

func TestABacklogAtTheNamedBrokerGroupDoesNotStarveAnother(t *testing.T) {
	t.Parallel()
	const backlog = 100
	second, both := withSecondGroup(t)
	r := newRig(t, "LITE", both)
	topic := r.name.GetName()
	r.must(second.AddTopic(r.ctx(), topic, "LITE"))
	r.bindGroup()
	r.classic().awaitRoute(topic, "broker-a:4:6 broker-b:4:6")
	r.awaitMetric(`proxy_broker_up{.*broker="broker-b"`, 1)
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), completeAdd, "a", "b"))
	put := func(at *cluster.Cluster, liteTopic string) {
		m := &client.Message{Topic: topic, Body: []byte(liteTopic)}
		r.must(client.SetLiteTopic(m, liteTopic))
		_, err := at.Client.Producer(client.ProducerOptions{}).Put(r.ctx(), m)
		r.must(err)
	}
	put(second, "b")
	for range backlog {
		put(r.broker, "a")
	}
	queue := &v2.MessageQueue{Topic: r.name, Broker: &v2.Broker{Name: "broker-a"}}
	for _, group := range []*v2.Resource{r.name, {Name: topic + "-ordinary"}} {
		var bodies []string
		for !slices.Contains(bodies, "b") {
			m := r.take(1, &request{Group: group, MessageQueue: queue, BatchSize: 1})[0]
			if bodies = append(bodies, string(m.GetBody())); group == r.name {
				r.expect(v2.Code_OK)(r.ack(handleOf(m)))
			}
		}
		if len(bodies) > backlog {
			t.Errorf("%s has received %s", group.GetName(), strings.Join(bodies, ""))
		}
	}
}
