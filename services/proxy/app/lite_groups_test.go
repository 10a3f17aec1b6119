package app

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

func TestABrokerGroupThatMissesAnUnsubscriptionDoesNotGoOnDelivering(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	second, both := withSecondGroup(t)

	tables, storage := testkit.NewProxy(t, second.SyncAddrs[0]), testkit.NewProxy(t, second.Addrs[0])
	r := newRigAt(t, ownGroup(t), "LITE", both, func(c *Config) { c.ConfigSyncs[0] = "broker-b/" + tables.Addr() })
	topic := r.name.GetName()
	r.must(second.AddTopic(r.ctx(), topic, "LITE"))
	r.bindGroup()
	r.classic().awaitRoute(topic, "broker-a:4:6 broker-b:4:6")
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), partialAdd, "a", "b"))
	for _, name := range []string{"a", "b"} {
		m := &client.Message{Topic: topic, Body: []byte(name + "0")}
		r.must(client.SetLiteTopic(m, name))
		_, err := second.Client.Producer(client.ProducerOptions{}).Put(r.ctx(), m)
		r.must(err)
	}

	tables.Refuse(true)
	tables.CutAll()
	brief, cancel := context.WithTimeout(r.ctx(), 1500*time.Millisecond)
	defer cancel()
	if got, err := r.syncLite(brief, partialRemove, "a"); err == nil && got.GetStatus().GetCode() == v2.Code_OK {
		t.Error("an unsubscription is confirmed without a broker group that has a master")
	}

	// The next proxy would send its clients to this one, if it lacked the master for long enough.
	r.must(r.running.Stop())

	// This proxy finds the group without a master, so any proxy may have confirmed an unsubscription without it.
	storage.Refuse(true)
	other := newRigAt(t, func() (*cluster.Cluster, error) { return r.broker, nil }, "", both, func(c *Config) { c.Storages[0] = "broker-b/" + storage.Addr() })
	other.name = r.name
	r.must(second.Await(r.ctx(), "the proxy to miss the master", func() bool {
		return strings.Contains(other.log.String(), "the broker group has no writable master")
	}))
	storage.Refuse(false)
	other.classic().awaitRoute(topic, "broker-a:4:6 broker-b:4:6")
	other.awaitMetric(`proxy_configsync_up{.*broker="broker-b"`, 1)
	// The returning group gets the lite topics from the other one, without a list of the client.
	if body := string(other.take(1, &request{})[0].GetBody()); body != "b0" {
		t.Errorf("received %q", body)
	}
	other.expectNothing()
}

func TestLiteSubscriptionsReachABrokerGroupThatIsAddedLater(t *testing.T) {
	t.Parallel()
	second, both := withSecondGroup(t)
	r := newRig(t, "LITE", both)
	topic := r.name.GetName()
	r.bindGroup()
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), completeAdd))
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), partialAdd, "a"))
	r.expectNothing()

	r.must(second.AddTopic(r.ctx(), topic, "LITE"))
	r.classic().awaitRoute(topic, "broker-a:4:6 broker-b:4:6")
	r.expect(v2.Code_OK)(r.syncLite(r.ctx(), partialAdd, "b"))
	m := &client.Message{Topic: topic, Body: []byte("a0")}
	r.must(client.SetLiteTopic(m, "a"))
	_, err := second.Client.Producer(client.ProducerOptions{}).Put(r.ctx(), m)
	r.must(err)
	if body := string(r.take(1, &request{})[0].GetBody()); body != "a0" {
		t.Errorf("received %q", body)
	}
}
