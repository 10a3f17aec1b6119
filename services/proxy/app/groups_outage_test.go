package app

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// A consumer group has started at one broker group, which then fails. At the other broker group it must not start at
// the end, although the first one can no longer be asked for the time of its start.
func TestAGroupKeepsItsStartWhileItsFirstBrokerGroupIsDown(t *testing.T) {
	t.Parallel()
	start := func() *cluster.Cluster {
		c, err := startBroker(t.TempDir(), 1)
		testkit.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	first, second := start(), start()
	r := newRigAt(t, func() (*cluster.Cluster, error) { return first, nil }, "NORMAL", func(c *Config) {
		c.Storages = append([]string{"broker-b/" + second.Addrs[0]}, c.Storages...)
		c.ConfigSyncs = append([]string{"broker-b/" + second.SyncAddrs[0]}, c.ConfigSyncs...)
	})
	name := r.name.GetName()
	for _, c := range []*cluster.Cluster{first, second} {
		group := &config.Group{Name: name, Attributes: map[string]string{"consume.from": "latest"}}
		_, err := c.Config.Groups().Create(r.ctx(), group, nil)
		r.must(err)
	}
	r.expectNothing() // starts the consumer group
	r.expectNothing() // shows the proxy when that was

	_ = first.Close() // its error would be about the processes that it ends
	r.broker = second
	r.must(second.AddTopic(r.ctx(), name, "NORMAL"))
	r.must(second.Await(r.ctx(), "a put", func() bool {
		m := &client.Message{Topic: name, QueueId: new(int32(0)), Body: []byte("since")}
		_, err := second.Client.Producer(client.ProducerOptions{}).Put(r.ctx(), m)
		return err == nil
	}))
	r.awaitMetric(`proxy_configsync_up{.*broker="broker-a"`, 0)
	var got received
	r.must(second.Await(r.ctx(), "the start at the second broker group", func() bool {
		var err error
		got, err = r.receive(&request{LongPollingTimeout: durationpb.New(200 * time.Millisecond)})
		r.must(err)
		return len(got.messages) > 0
	}))
	if body := string(got.messages[0].GetBody()); body != "since" {
		t.Errorf("received %q", body)
	}
}
