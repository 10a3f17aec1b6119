package app

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// A consumer group that starts at a proxy which does not know a broker group yet gets from that broker group all that
// was stored since, and nothing older. So does one whose offsets are older than its coordinator.
func TestAGroupStartsAtOneTimeInAllBrokerGroups(t *testing.T) {
	t.Parallel()
	second, err := startBroker(t.TempDir(), 1)
	testkit.Must(t, err)
	t.Cleanup(func() { _ = second.Close() })
	old := newRig(t, "NORMAL")
	topic := old.name.GetName()
	old.must(second.AddTopic(old.ctx(), topic, "NORMAL"))
	put := func(body string) {
		old.must(second.Await(old.ctx(), "a put", func() bool {
			m := &client.Message{Topic: topic, QueueId: new(int32(0)), Body: []byte(body)}
			_, err := second.Client.Producer(client.ProducerOptions{}).Put(old.ctx(), m)
			return err == nil
		}))
		stored := time.Now().UnixMilli()
		old.must(second.Await(old.ctx(), "a later store time", func() bool { return time.Now().UnixMilli() > stored }))
	}
	established := &v2.Resource{Name: topic + "-established"}
	for _, name := range []string{topic, established.GetName()} {
		group := &config.Group{Name: name, Attributes: map[string]string{"consume.from": "latest"}}
		_, err = old.broker.Config.Groups().Create(old.ctx(), group, nil)
		old.must(err)
	}
	offset := &config.Offset{Group: established.GetName(), Topic: topic}
	_, err = old.broker.Config.Offsets().Commit(old.ctx(), offset, true)
	old.must(err)

	put("before")
	old.expectNothing()
	put("since")
	r := old.twin(func(c *Config) {
		c.Storages = append([]string{"broker-b/" + second.Addrs[0]}, c.Storages...)
		c.ConfigSyncs = append([]string{"broker-b/" + second.SyncAddrs[0]}, c.ConfigSyncs...)
	})
	r.awaitMetric(`proxy_broker_up{.*broker="broker-b"`, 1)
	// A broker group that takes a second for a receive is left out for a while, so one receive may get nothing.
	expect := func(group *v2.Resource, want ...string) {
		var bodies []string
		r.must(r.broker.Await(r.ctx(), "the messages", func() bool {
			got, err := r.receive(&request{Group: group, LongPollingTimeout: durationpb.New(time.Second)})
			r.must(err)
			for _, m := range got.messages {
				bodies = append(bodies, string(m.GetBody()))
			}
			return len(bodies) >= len(want)
		}))
		slices.Sort(bodies)
		if !slices.Equal(bodies, want) {
			t.Errorf("%s has received %q, want %q", group.GetName(), bodies, want)
		}
	}
	expect(r.name, "since")
	r.expectNothing()
	expect(established, "before", "since")
}
