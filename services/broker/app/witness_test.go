package app

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

func TestAWitnessGivesAPairFailover(t *testing.T) {
	const file = "nodes: [mq-0, mq-1]\nwitness: mq-2\nbrokerClusterName: c\nstorePathRootDir: /data\n"
	pair := []string{"storage.ha.witness=mq-2:10911", "storage.ha.masterRole=SYNC_MASTER", "storage.ha.failover=true"}
	load(t, "b.yaml", file).has(t, append(pair, "storage.brokerRole=SLAVE")...)
	load(t, "b.yaml", file, "node=0").has(t, append(pair, "storage.brokerRole=SYNC_MASTER")...)
	load(t, "broker.conf", "brokerRole=SLAVE\nbrokerId=1\ninSyncReplicas=1\nnodes=mq-0,mq-1\nwitness=mq-2\n").has(t, pair...)
	load(t, "b.yaml", file, "storage.brokerRole=WITNESS", "witness=mq-2:7000").has(t, "storage.listen=:7000",
		"telemetry.debugListen=127.0.0.1:7002", "storage.brokerClusterName=c", "storage.storePathRootDir=/data",
		"storage.rights.source=[mq-0:10921 mq-1:10921]")
	load(t, "", "", "storage.brokerRole=WITNESS").has(t, "storage.listen=127.0.0.1:10911")
}

func TestAWitnessNeedsASynchronousPair(t *testing.T) {
	for sets, says := range map[string]string{
		"witness=w":                                                 "nodes has 0 entries",
		"witness=w nodes=mq-0,mq-1,mq-2":                            "nodes has 3 entries",
		"witness=mq-0 nodes=mq-0,mq-1":                              "is one of nodes",
		"witness=0.0.0.0 nodes=mq-0,mq-1":                           "names no machine",
		"witness=v,w nodes=mq-0,mq-1":                               "write one host",
		"witness=w nodes=mq-0,mq-1 storage.brokerRole=ASYNC_MASTER": "needs a SYNC_MASTER",
	} {
		t.Run(sets, func(t *testing.T) { load(t, "", "", strings.Fields(sets)...).refuses(t, "witness", says) })
	}
}

func TestAPairWithAWitnessGoesOnWithOneNode(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	for name, victim := range map[string]int{"without its master": 0, "without its slave": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes, all := startPair(t)
			all[0].mustSend("before")
			all[victim].kill()
			// The send creates its topic if the new master has not got that yet.
			testkit.Eventually(t, "a send to one node", func() bool { return all[1-victim].send("after") == v2.Code_OK })
			failUntilDead(t, nodes[1-victim])
		})
	}
}

// startPair starts two nodes and a witness from one file, and waits until the pair would survive the loss of a node.
func startPair(t *testing.T) (nodes []string, all []*child) {
	t.Helper()
	nodes = freeNodes(t, 3)
	file := write(t, "broker.yaml", "nodes: ["+strings.Join(nodes[:2], ", ")+"]\nwitness: "+nodes[2]+"\n"+
		"proxy: {autoCreateTopicEnable: true}\n")
	asWitness := []string{"-config", file, "-set", "storage.brokerRole=WITNESS"}
	witness := start(t, t.TempDir(), asWitness...)
	for _, entry := range nodes[:2] {
		all = append(all, start(t, t.TempDir(), "-config", file, "-node", entry))
	}
	for i, b := range all {
		b.ready()
		admin := storagev1.NewStorageAdminServiceClient(servicetest.Dial(t, nodes[i]))
		testkit.Eventually(t, "failover to be ready", func() bool {
			st, _ := admin.Status(t.Context(), &storagev1.StatusRequest{})
			return st.GetFailover().GetGroupReady()
		})
	}
	if out, err := servicetest.Run(t, childVar, append(asWitness, "-health")...); err != nil {
		t.Errorf("-health of the witness: %v, %s", err, out)
	}
	if n := listeners(t, witness.cmd.Process.Pid); n != 2 {
		t.Errorf("the witness has %d listeners, want its own and one for debugging", n)
	}
	return nodes, all
}

// failUntilDead has a group fail on a message of a new topic at one node: it comes again, becomes a dead letter, and is
// sent back.
func failUntilDead(t *testing.T, addr string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	at, err := parseNode("", addr)
	testkit.Must(t, err)
	o := coordinator.Options{
		Storage: client.Options{Addresses: []string{addr}},
		Config:  config.Options{Addresses: []string{at.address(toConfigSync)}},
	}
	tables, err := config.Dial(o.Config)
	testkit.Must(t, err)
	defer tables.Close()
	messages, err := client.Dial(ctx, o.Storage)
	testkit.Must(t, err)
	defer messages.Close()
	c, err := coordinator.Dial(o)
	testkit.Must(t, err)
	defer c.Close()
	_, err = tables.Topics().Create(ctx, &config.Topic{Name: "fresh"}, nil)
	testkit.Must(t, err)
	_, err = tables.Groups().Create(ctx, &config.Group{Name: "g"}, nil)
	testkit.Must(t, err)
	_, err = messages.Producer(client.ProducerOptions{}).Put(ctx, &client.Message{Topic: "fresh", Body: []byte("m")})
	testkit.Must(t, err)
	receive := func() coordinator.Delivery {
		t.Helper()
		b, err := c.Receive(ctx, coordinator.Request{
			Group: "g", Topic: "fresh", Wait: testkit.Patience, MaxAttempts: -1, Start: coordinator.StartEarliest,
		})
		testkit.Must(t, err)
		defer b.Done(len(b.Messages))
		if len(b.Messages) != 1 {
			t.Fatalf("%d messages", len(b.Messages))
		}
		return b.Messages[0]
	}
	testkit.Must(t, c.ChangeInvisible(ctx, "g", "fresh", receive().Handle, time.Millisecond))
	testkit.Must(t, c.DeadLetter(ctx, "g", "fresh", receive().Handle))
	testkit.Eventually(t, "the dead letter to enter its queue", func() bool {
		resp, err := c.DeadLetterQueues(ctx, "g")
		testkit.Must(t, err)
		return len(resp.GetQueues()) > 0 && resp.GetQueues()[0].GetWaiting() == 1
	})
	results, err := c.Resend(ctx, &configsyncv1.ResendDeadLettersRequest{Group: "g", QueueOffsets: []int64{0}})
	if err != nil || results[0].GetOutcome() != configsyncv1.ResendOutcome_RESEND_OUTCOME_SENT {
		t.Fatalf("resend: %v, %v", results, err)
	}
	testkit.Must(t, errors.Join(c.Ack(ctx, "g", "fresh", receive().Handle)...))
}
