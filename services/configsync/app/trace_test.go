package app

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// exporting makes the nodes export their spans as the processes node0, node1 and so on.
func exporting(spans *spantest.Recorder, ratio float64) func(*Config) {
	return func(c *Config) {
		c.Telemetry.TracesExporter, c.Telemetry.SampleRatio = telemetry.Stdout, ratio
		c.Telemetry.SpanWriter = spans.Writer(fmt.Sprint("node", c.BrokerID))
	}
}

// startInSync starts a group on disks in memory, which it returns once the slaves have the master's tables.
func startInSync(t *testing.T, nodes []*node) (disks []*memfs.FS) {
	t.Helper()
	for i, n := range nodes {
		disks = append(disks, memfs.New())
		n.fs = disks[i]
		n.start()
	}
	nodes[0].awaitOpen()
	same(t, nodes...)
	return disks
}

// newTrace begins a recorded trace, and returns its root as a W3C traceparent.
func newTrace(t *testing.T, spans *spantest.Recorder, name string) string {
	t.Helper()
	ctx, span := spans.Provider("caller").Tracer("test").Start(t.Context(), name)
	span.End()
	return tracing.Parent(ctx)
}

// sampled returns a context whose calls belong to a new recorded trace.
func sampled(t *testing.T, spans *spantest.Recorder) context.Context {
	t.Helper()
	return metadata.AppendToOutgoingContext(t.Context(), "traceparent", newTrace(t, spans, "caller"))
}

// replicated returns the outline of a call whose change node 0 saves, and nodes 1 and 2 copy.
func replicated(method string, k entry.Kind, name, version string) string {
	about := fmt.Sprintf("tandem.config.table=%v tandem.config.entry=%s tandem.config.version=%s", k, name, version)
	const slave = `
    copy table | @node%[1]d tandem.node.id=%[1]d tandem.config.previous_version=* %[2]s
      fetch table | @node%[1]d server.address=* server.port=* tandem.bytes=* %[2]s
      save table | @node%[1]d %[2]s`
	return "\n" + method + " | @node0\n  save table | @node0 tandem.node.id=0 " + about +
		fmt.Sprintf(slave, 1, about) + fmt.Sprintf(slave, 2, about)
}

func TestTraceOfEachChangeReachesTheSlaves(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	nodes := group(t, 2, exporting(spans, 0))
	startInSync(t, nodes)
	master := nodes[0]
	var outlines []string
	// The returned function takes the results of the call.
	changes := func(method string, k entry.Kind, name string) func(any, error) {
		return func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("%s: %v", method, err)
			}
			outlines = append(outlines, replicated(method, k, name, "*"))
		}
	}
	topics, groups, offsets := master.topics(), master.groups(), master.offsets()
	at := func(group string) []*configsyncv1.ConsumerOffset {
		return []*configsyncv1.ConsumerOffset{{Topic: "T", Group: group, Offset: 5}}
	}

	master.create("First")
	spans.AwaitTree(t, "\nfull config sync") // Rare events are recorded at the ratio 0.
	changes("CreateTopic", entry.Topics, "T")(topics.CreateTopic(sampled(t, spans),
		&configsyncv1.CreateTopicRequest{Topic: &configsyncv1.Topic{Name: "T"}}))
	version := master.app.registry.Snapshot(entry.Topics).Version()
	spans.AwaitTree(t, replicated("CreateTopic", entry.Topics, "T", version.String()))
	changes("UpdateTopic", entry.Topics, "T")(topics.UpdateTopic(sampled(t, spans), &configsyncv1.UpdateTopicRequest{
		Topic:      &configsyncv1.Topic{Name: "T", Attributes: map[string]string{"owner": "sales"}},
		UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"attributes"}},
	}))
	changes("CreateSubscriptionGroup", entry.Groups, "G")(groups.CreateSubscriptionGroup(sampled(t, spans),
		&configsyncv1.CreateSubscriptionGroupRequest{Group: &configsyncv1.SubscriptionGroup{Name: "G"}}))
	changes("UpdateSubscriptionGroup", entry.Groups, "G")(groups.UpdateSubscriptionGroup(sampled(t, spans),
		&configsyncv1.UpdateSubscriptionGroupRequest{
			Group:      &configsyncv1.SubscriptionGroup{Name: "G", Attributes: map[string]string{"owner": "sales"}},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"attributes"}},
		}))
	changes("Commit", entry.ConsumerOffsets, "T@Gathered")(offsets.Commit(sampled(t, spans),
		&configsyncv1.CommitRequest{Offset: at("Gathered")[0]}))
	changes("CommitBatch", entry.ConsumerOffsets, "T@Batch")(offsets.CommitBatch(sampled(t, spans),
		&configsyncv1.CommitBatchRequest{Offsets: at("Batch")}))
	changes("Commit", entry.ConsumerOffsets, "T@G")(offsets.Commit(sampled(t, spans),
		&configsyncv1.CommitRequest{Offset: at("G")[0], Durable: true}))
	changes("Reset", entry.ConsumerOffsets, "T@G")(offsets.Reset(sampled(t, spans),
		&configsyncv1.ResetRequest{Topic: "T", Group: "G", To: &configsyncv1.ResetRequest_Offset{Offset: 1}}))
	changes("RemoveOffsets", entry.ConsumerOffsets, "T@Batch")(offsets.RemoveOffsets(sampled(t, spans),
		&configsyncv1.RemoveOffsetsRequest{Group: "Batch"}))
	changes("CommitDelay", entry.DelayOffsets, "3")(offsets.CommitDelay(sampled(t, spans),
		&configsyncv1.CommitDelayRequest{Offsets: []*configsyncv1.DelayOffset{{Level: 3, Offset: 9}}}))
	changes("ResetDelay", entry.DelayOffsets, "4")(offsets.ResetDelay(sampled(t, spans),
		&configsyncv1.ResetDelayRequest{Level: 4, Offset: 2}))
	changes("DeleteSubscriptionGroup", entry.Groups, "G")(groups.DeleteSubscriptionGroup(sampled(t, spans),
		&configsyncv1.DeleteSubscriptionGroupRequest{Name: "G"}))
	changes("DeleteTopic", entry.Topics, "T")(topics.DeleteTopic(sampled(t, spans),
		&configsyncv1.DeleteTopicRequest{Name: "T"}))
	stream, err := master.admin().Import(sampled(t, spans))
	testkit.Must(t, err)
	_ = stream.Send(&configsyncv1.ImportRequest{ // CloseAndRecv returns its error.
		Mode: configsyncv1.ImportMode_IMPORT_MODE_MERGE, Kind: configsyncv1.Kind_KIND_TOPICS,
		Data: []byte(tableText(entry.Topics, entry.Version{}, 2)),
	})
	changes("Import", entry.Topics, "Topic0000")(stream.CloseAndRecv())

	for _, outline := range outlines {
		spans.AwaitTree(t, outline)
	}
	spans.AwaitTree(t, replicated("CreateTopic", entry.Topics, "First", "*")) // Its caller has no trace.
}

func TestTraceOfACommitStreamIsBounded(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	n := newNode(t, 0, asyncMaster, exporting(spans, 0)).start().awaitOpen()
	stream, err := n.offsets().CommitStream(sampled(t, spans))
	for i := int64(1); i <= 40 && err == nil; i++ {
		err = stream.Send(&configsyncv1.CommitStreamRequest{
			Sequence: uint64(i), Offsets: []*configsyncv1.ConsumerOffset{{Topic: "T", Group: "G", Offset: i}},
		})
	}
	testkit.Must(t, err)
	n.awaitOffset("T", "G", 40)
	n.halt()
	all := spans.Spans()
	if saves := all.Of(all.Named("caller")[0].Trace).Named("save table"); len(saves) != 16 {
		t.Errorf("the trace has %d saves, want those of the first 16 requests", len(saves))
	}
}

func TestTraceTellsASlowDiskFromASlowLink(t *testing.T) {
	t.Parallel()
	const delay = 60 * time.Millisecond
	spans := &spantest.Recorder{}
	nodes := group(t, 2, exporting(spans, 1))
	link := testkit.NewProxy(t, nodes[0].cfg.Listen)
	nodes[2].cfg.Peers = []string{link.Addr(), nodes[2].cfg.Listen}
	startInSync(t, nodes)[1].SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindSync && !strings.Contains(op.Name, ".json") {
			<-time.After(delay)
		}
		return memfs.Proceed
	})
	spans.AwaitTree(t, "\nfull config sync | @node2")
	link.Delay(testkit.Down, 3*delay) // The slave may begin its wait a little after the master has sent.
	nodes[0].create("T")
	trace := spans.AwaitTree(t, replicated("CreateTopic", entry.Topics, "T", "*"))
	for process, name := range map[string]string{"node1": "save table", "node2": "fetch table"} {
		slow := func(s spantest.Span) bool { return s.Process == process && s.Duration() >= delay }
		if len(trace.Named(name).Where(slow)) != 1 {
			t.Errorf("%q of %s does not show the delay:\n%s", name, process, trace.Tree(spantest.Span.Details))
		}
	}
}

func TestTraceShowsHowFarASlaveLags(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	nodes := group(t, 2, exporting(spans, 1))
	startInSync(t, nodes)
	nodes[2].halt()
	nodes[0].create("T")
	created := time.Now()
	spans.AwaitTree(t, "\nsave table | tandem.config.entry=T\n copy table | @node1")
	absence := time.Since(created)
	nodes[2].start()
	trace := spans.AwaitTree(t, replicated("CreateTopic", entry.Topics, "T", "*"))
	late := trace.Where(func(s spantest.Span) bool { return s.Process == "node2" })
	if waited := late.Named("fetch table")[0].Start.Sub(late.Named("copy table")[0].Start); waited < absence {
		t.Errorf("the copy has waited for %v, and the slave was away for %v:\n%s",
			waited, absence, trace.Tree(spantest.Span.Details))
	}
}

// fillDisk makes each write fail.
func fillDisk(disk *memfs.FS) {
	disk.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindWrite || op.Kind == memfs.KindWritev {
			return memfs.FailBefore(vfs.ErrNoSpace)
		}
		return memfs.Proceed
	})
}

// awaitRounds waits until a slave has had some more answers about its topics with a result.
func (n *node) awaitRounds(result string) {
	n.t.Helper()
	count := func() int64 { return n.app.syncer.State(entry.Topics).RoundsByResult[result] }
	want := count() + 3
	until(n.t, "more rounds", func(context.Context) (bool, string) { return count() >= want, result })
}

func frequentRounds(c *Config) { c.SyncInterval = 100 * time.Millisecond }

func TestTraceShowsAFailedSaveOnce(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	nodes := group(t, 1, exporting(spans, 1), frequentRounds)
	disks := startInSync(t, nodes)
	fillDisk(disks[0])
	refused := &configsyncv1.CreateTopicRequest{Topic: &configsyncv1.Topic{Name: "Refused"}}
	if _, err := nodes[0].topics().CreateTopic(t.Context(), refused); !strings.Contains(fmt.Sprint(err), "space") {
		t.Errorf("a change on a full disk: %v", err)
	}
	disks[0].SetHook(nil)
	failed := spans.AwaitTree(t, "\nsave table | @node0 tandem.config.entry=Refused error.type=DISK_FULL ERROR")

	fillDisk(disks[1])
	nodes[0].create("T")
	nodes[1].awaitRounds("failed")
	disks[1].SetHook(nil)
	retried := spans.AwaitTree(t, `
		save table | @node0 tandem.config.entry=T
		  copy table | @node1 ERROR
		    fetch table
		    save table | error.type=DISK_FULL ERROR
		  copy table | @node1
		    save table`)
	nodes[1].halt()
	all := spans.Spans()
	if copies := all.Named("copy table"); len(copies.Of(failed[0].Trace)) > 0 || len(copies.Of(retried[0].Trace)) > 2 {
		t.Errorf("there are too many copies:\n%s", all.Tree(spantest.Span.Details))
	}
}

func TestTraceOfAFullSync(t *testing.T) {
	t.Parallel()
	outline := func(reason string) string {
		lines := []string{"\nfull config sync | @node1 tandem.trace.event=true tandem.bytes=* server.port=*"}
		for _, k := range entry.Kinds() {
			lines = append(lines,
				fmt.Sprintf("  copy table | tandem.config.table=%v tandem.config.reason=%s", k, reason),
				"    fetch table | tandem.bytes=*", "    save table | tandem.config.version=*")
		}
		return strings.Join(lines, "\n")
	}
	t.Run("from Tandem", func(t *testing.T) {
		t.Parallel()
		spans := &spantest.Recorder{}
		startInSync(t, group(t, 1, exporting(spans, 0)))
		spans.AwaitTree(t, outline("no_table"))
	})
	t.Run("from RocketMQ", func(t *testing.T) {
		t.Parallel()
		spans, master := &spantest.Recorder{}, newFakeJava(t)
		master.fill(entry.Version{Counter: 1, Timestamp: 1}, 2)
		n := slaveOf(t, master, exporting(spans, 1), func(c *Config) { c.SyncTimeout = patience }).start()
		first := spans.AwaitTree(t, outline("rocketmq_master"))
		n.rounds("a round without a change", entries(2))
		master.fill(entry.Version{Counter: 2, Timestamp: 2}, 3)
		n.rounds("a round with changes", entries(3))
		n.halt()
		later := spans.Spans().Where(func(s spantest.Span) bool { return s.Trace != first[0].Trace })
		if len(later.Named("copy table")) != 2 || later.Match(`
			full config sync
			  copy table | tandem.config.table=topics
			  copy table | tandem.config.table=groups`) == nil {
			t.Errorf("want only the changed topics and groups:\n%s", later.Tree(spantest.Span.Details))
		}
	})
}

func TestTraceOfATakeover(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	nodes, storages := withStorages(t, 3, exporting(spans, 0))
	promote(storages, 0, 1)
	startInSync(t, nodes)
	spans.AwaitTree(t, `
		config sync takeover | @node0 tandem.epoch=1 tandem.trace.event=true
		  start coordinator`)

	nodes[1].halt()
	nodes[0].create("Missed")
	same(t, nodes[0], nodes[2])
	nodes[0].halt()
	storages[1].mu.Lock()
	storages[1].traceParent = newTrace(t, spans, "change of the master")
	storages[1].mu.Unlock()
	promote(storages, 1, 2)
	nodes[1].start()
	trace := spans.AwaitTree(t, `
		change of the master
		  config sync takeover | @node1 tandem.node.id=1 tandem.epoch=2 tandem.config.attempts=1
		    poll peer | server.port=* tandem.config.attempts=* ERROR
		    poll peer | server.port=*
		      ask for promise
		      fetch table | tandem.config.table=topics tandem.config.version=* tandem.bytes=*
		      save table | tandem.config.table=topics
		    adopt offsets
		      save table | tandem.config.table=consumer_offsets
		        copy table | @node2
		    begin epoch
		      save table | tandem.config.table=groups
		        copy table | @node2
		    start coordinator`)
	if calls := trace.Where(func(s spantest.Span) bool { return s.Name != s.ShortName() }); len(calls) > 0 {
		t.Errorf("polls have spans:\n%s", trace.Tree(spantest.Span.Details))
	}
}

func TestTraceOfATakeoverThatFails(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	nodes, storages := withStorages(t, 2, exporting(spans, 1), func(c *Config) { c.StartWait = 100 * time.Millisecond })
	storages[0].logID = 7 // The log has messages, so the silent peer may have the only tables.
	promote(storages, 0, 1)
	nodes[0].start()
	nodes[0].await("a refusal", func(st *configsyncv1.StatusResponse) bool { return st.GetReason() == "NO_TABLES" })
	storages[0].be(false, 2)
	spans.AwaitTree(t, `
		config sync takeover | ERROR
		  poll peer | ERROR
		  retry takeover | tandem.config.reason=NO_TABLES ERROR`)
}

func TestTracesLeaveOutRoutineWork(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	nodes, storages := withStorages(t, 3, exporting(spans, 1), frequentRounds)
	storages[0].set("T", 0, queueEnds{max: 10})
	promote(storages, 0, 1)
	startInSync(t, nodes)
	spans.AwaitTree(t, "\nstart coordinator")
	nodes[2].halt()
	nodes[1].awaitRounds(syncer.ResultUnchanged)

	idleSince := time.Now()
	nodes[0].commit("T", "G", 5)
	nodes[1].awaitOffset("T", "G", 5)
	nodes[1].awaitRounds(syncer.ResultUnchanged)
	nodes[0].halt()
	nodes[1].halt()
	all := spans.Spans()
	if len(all.Where(func(s spantest.Span) bool { return s.Start.After(idleSince) }))+len(all.Orphans()) > 0 {
		t.Errorf("there are spans after the start, or fragments:\n%s", all.Tree(spantest.Span.Details))
	}
}

func TestTracesHaveNoSecret(t *testing.T) {
	k, spans := newKeyed(t), &spantest.Recorder{}
	nodes := k.group(1, exporting(spans, 1))
	k.change(nodes[0], creation("admin", true))
	nodes[1].halt()
	nodes[0].halt()
	all := spans.Spans().Tree(spantest.Span.Details)
	if !strings.Contains(all, "ChangeRights") || strings.Contains(all, secretOf("admin")) {
		t.Errorf("want the change without its secret:\n%s", all)
	}
}
