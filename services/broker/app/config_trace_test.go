package app

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

func TestConfigSyncIsTraced(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	collector, stop, err := spans.Listen(t.Context(), "127.0.0.1:0")
	testkit.Must(t, err)
	t.Cleanup(stop)
	nodes := freeNodes(t, 2)
	file := write(t, "broker.yaml", "nodes: ["+strings.Join(nodes, ", ")+"]\nproxy: {autoCreateTopicEnable: true}\n"+
		"telemetry: {tracesExporter: otlp, endpoint: 'http://"+collector+"'}\n")
	var all []*child
	for i, entry := range nodes {
		name := fmt.Sprint("telemetry.instance=node", i)
		all = append(all, start(t, t.TempDir(), "-config", file, "-node", entry, "-set", name))
	}
	all[0].ready()
	spans.AwaitTree(t, `
		config sync takeover | @node0 tandem.epoch=1
		  adopt offsets
		  begin epoch
		    save table | tandem.config.table=topics
		  start coordinator`)

	conn := servicetest.Dial(t, spawn.Loopback(int(netip.MustParseAddrPort(nodes[0]).Port())+toConfigSync))
	defer conn.Close()
	all[0].mustSend("The proxy creates the topic by a call within its process.")
	_, err = configsyncv1.NewSubscriptionGroupServiceClient(conn).CreateSubscriptionGroup(t.Context(),
		&configsyncv1.CreateSubscriptionGroupRequest{Group: &configsyncv1.SubscriptionGroup{Name: "billing"}})
	testkit.Must(t, err)
	offsets := configsyncv1.NewOffsetServiceClient(conn)
	if _, err := offsets.ResetDelay(t.Context(), &configsyncv1.ResetDelayRequest{Level: 3}); err != nil {
		t.Fatal(err)
	}
	_, err = offsets.Reset(t.Context(), &configsyncv1.ResetRequest{
		Topic: "orders", Group: "billing", QueueId: new(int32(0)), To: &configsyncv1.ResetRequest_Offset{},
	})
	testkit.Must(t, err)

	for _, change := range []struct{ method, table, entry string }{
		{"CreateTopic", "topics", "orders"},
		{"CreateSubscriptionGroup", "groups", "billing"},
		{"ResetDelay", "delay_offsets", "3"},
		{"Reset", "consumer_offsets", "orders@billing"},
	} {
		spans.AwaitTree(t, fmt.Sprintf(`
			%s | @node0
			  save table | @node0 tandem.config.table=%s tandem.config.entry=%s tandem.config.version=*
			    copy table | @node1 tandem.config.table=%[2]s tandem.config.entry=%[3]s
			      fetch table | tandem.bytes=*
			      save table | tandem.config.version=*`, change.method, change.table, change.entry))
	}
	if reset := spans.AwaitTree(t, "\nReset"); len(reset.Named("wait for peers")) != 1 || reset.Named("Query") != nil {
		t.Errorf("want one span for the polls of the peers:\n%s", reset.Tree(spantest.Span.Details))
	}
	spans.AwaitTree(t, `
		full config sync | @node1 tandem.bytes=*
		  copy table | tandem.config.table=topics tandem.config.reason=no_table`)
}

func TestAnOperatorsChangesAreTracedWithoutFailedSpans(t *testing.T) {
	t.Parallel()
	for _, asBroker := range []bool{false, true} {
		spans := &spantest.Recorder{}
		collector, stop, err := spans.Listen(t.Context(), "127.0.0.1:0")
		testkit.Must(t, err)
		t.Cleanup(stop)
		r := startReadRig(t, asBroker, "proxy.classic.allowAdmin=true",
			"telemetry.tracesExporter=otlp", "telemetry.endpoint="+collector, "telemetry.sampleRatio=0")
		r.store(1)
		r.awaitMasterFound(t)
		conn := servicetest.Dial(t, r.cfg.Proxy.Listen)
		defer conn.Close()
		topics := adminv1.NewTopicServiceClient(conn)
		_, err = topics.CreateTopic(r.bounded(), &adminv1.CreateTopicRequest{Topic: &configsyncv1.Topic{Name: "bills"}})
		r.must(err)
		_, err = topics.DeleteTopic(r.bounded(), &adminv1.DeleteTopicRequest{Name: "absent", AllowMissing: true})
		r.must(err)
		mqadmin := r.pullClient()
		mqadmin.send(frame.Append(nil, &frame.Command{Code: 17, Language: frame.Java, Fields: map[string]string{
			"topic": "parcels", "readQueueNums": "1", "writeQueueNums": "1", "perm": "6",
			"topicFilterType": "SINGLE_TAG", "defaultTopic": "TBW102", "order": "false",
		}}, 0))
		mqadmin.confirmed()
		for root, call := range map[string]string{
			"CreateTopic": "CreateTopic", "DeleteTopic": "DeleteTopic", "UPDATE_AND_CREATE_TOPIC": "UpdateTopic",
		} {
			tree := spans.AwaitTree(t, root+"\n "+call+"\n  "+call)
			if tree.Where(func(s spantest.Span) bool { return s.Failed }) != nil {
				t.Errorf("broker %v: a step has failed:\n%s", asBroker, tree.Tree(spantest.Span.Details))
			}
		}
	}
}
