package app

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/client/clienttest/configtest"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/testkit"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestNodesOfAnotherGroupAreNotUsed(t *testing.T) {
	t.Parallel()
	own, err := startBroker(t.TempDir(), 1)
	testkit.Must(t, err)
	defer own.Close()
	storage, tables := clienttest.Start(t, clienttest.Options{Epoch: 9}), configtest.Start(t, 1)
	storage.OnStatus(func(s *storagev1.StatusResponse) { s.BrokerName = "broker-b" })
	tables.OnStatus(func(_ *configtest.Node, s *configsyncv1.StatusResponse) { s.BrokerName, s.Epoch = "broker-b", 9 })
	r := newRig(t, "", func(c *Config) {
		c.Storages = slices.Concat([]string{storage.Addr()}, own.Addrs)
		c.ConfigSyncs = slices.Concat(tables.Addrs(), own.SyncAddrs)
	})
	r.must(own.AddTopic(r.ctx(), r.name.GetName(), "NORMAL"))
	r.send(r.message("kept", nil))
	r.take(1, &request{})
	r.awaitMetric("proxy_nodes_refused", 2)
	r.awaitMetric("proxy_configsync_up", 1)
	r.awaitMetric("proxy_storages_without_topic_table", 0)

	own.Nodes[0].Sync().Kill()
	r.awaitMetric("proxy_configsync_up", 0)
	own.Nodes[0].Storage().Kill()
	r.awaitMetric("proxy_broker_up", 0)
	ctx, cancel := context.WithTimeout(r.ctx(), time.Second)
	defer cancel()
	resp, err := r.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{r.message("astray", nil)}})
	if err == nil && resp.GetStatus().GetCode() == v2.Code_OK || len(storage.Log()) > 0 {
		t.Errorf("%v, %v; the other group has stored %q", resp, err, storage.Log())
	}
}

func TestANameThatIsNotTheNodes(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", func(c *Config) {
		for _, list := range []*[]string{&c.Storages, &c.ConfigSyncs} {
			*list = slices.Clone(*list)
			for i, addr := range *list {
				(*list)[i] = "east/" + addr
			}
		}
	})
	r.send(r.message("x", nil))
	r.take(1, &request{})
	r.awaitMetric("proxy_nodes_refused", 0)
}

func TestAStorageWithoutTheTopicTableIsReported(t *testing.T) {
	t.Parallel()
	storage := clienttest.Start(t, clienttest.Options{Slave: true})
	r := newRigAt(t, ownGroup(t), "", func(c *Config) { c.Storages = append(slices.Clone(c.Storages), storage.Addr()) })
	r.awaitMetric("proxy_storages_without_topic_table", 1)
	storage.OnStatus(func(s *storagev1.StatusResponse) { s.TopicTable = &storagev1.TopicTableStatus{Known: true} })
	r.awaitMetric("proxy_storages_without_topic_table", 0)
}

func TestSendsGoToQueuesThatAreRead(t *testing.T) {
	t.Parallel()
	r := newRig(t, "")
	_, err := r.broker.Config.Topics().Create(r.ctx(), &config.Topic{
		Name: r.name.GetName(), ReadQueues: 2, WriteQueues: 8, Attributes: map[string]string{"message.type": "MIXED"},
	}, nil)
	r.must(err)
	for i := range 8 {
		r.send(r.message("x", nil))
		r.send(r.message("x", &props{MessageGroup: new(fmt.Sprint("group", i))}))
	}
	r.take(16, &request{BatchSize: 16})
	queues, err := r.broker.Client.Reader().Queues(r.ctx(), r.name.GetName())
	r.must(err)
	if len(queues) != 2 {
		t.Fatalf("the messages are in %v", queues)
	}
}
