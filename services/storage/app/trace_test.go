package app

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// tracedBy lets nodes export to spans as n0, n1 and so on. Their ratio is 0, so they only follow their callers.
func tracedBy(spans *spantest.Recorder) func(*Config) {
	return func(c *Config) {
		c.Telemetry.Exporter, c.Telemetry.SampleRatio = telemetry.Stdout, 0
		c.Telemetry.SpanWriter, c.Telemetry.ShutdownTimeout = spans.Writer(fmt.Sprint("n", c.BrokerID)), testkit.Patience
		c.SlaveTimeout, c.HAHousekeepingInterval = testkit.Patience, testkit.Patience
	}
}

// tracedPut puts a message by a client that exports to spans, or with nil by a client that requests a trace.
func tracedPut(n *node, spans *spantest.Recorder, properties map[string]string) *client.Result {
	n.t.Helper()
	ctx, o := tracing.Request(n.t.Context()), client.Options{Addresses: []string{n.cfg.Listen}}
	if spans != nil {
		ctx, o.TracerProvider = n.t.Context(), spans.Provider("client")
	}
	c, err := client.Dial(ctx, o)
	testkit.Must(n.t, err)
	defer c.Close()
	m := &client.Message{Topic: "TopicTrace", Body: []byte("a private body"), Properties: properties}
	result, err := c.Producer(client.ProducerOptions{}).Put(ctx, m)
	if result == nil { // The spans show the status of a result.
		n.t.Fatal(err)
	}
	return result
}

func startInSync(g []*node) {
	for _, n := range g {
		n.start()
	}
	g[0].awaitWritable().awaitSlaves(int32(len(g) - 1))
}

// TestASyncPutIsOneTrace follows one put from the client through the master to the slave's log.
func TestASyncPutIsOneTrace(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	g := group(t, syncMaster, 1, tracedBy(spans))
	startInSync(g)
	r := tracedPut(g[0], spans, nil)
	tree := spans.AwaitTree(t, fmt.Sprintf(`
		put TopicTrace | @client messaging.message.id=%[1]s
		  Put | @client
		    Put | @n0 messaging.message.id=%[1]s
		      write | messaging.destination.name=TopicTrace tandem.offset=*
		      wait for slaves | acks=1 tandem.acks=1 tandem.slaves.confirmed=[1] tandem.slaves.behind=[]
		  slave append | @n1 offset=%d topic=TopicTrace node_id=1 tandem.node.id=1 tandem.offset=* tandem.bytes=%d
		    receive
		    write`, r.GetMessageId(), r.GetOffset(), r.GetSize()))
	text := tree.Tree(spantest.Span.Details)
	if len(tree) != 8 || tree[0].Trace != r.GetTraceId() || !strings.Contains(text, "[appended]") ||
		strings.Contains(text, "private") {
		t.Errorf("the result is %v, and the trace:\n%s", r, text)
	}
	if tree.Named("receive")[0].End.After(tree.Named("wait for slaves")[0].End) {
		t.Errorf("the slave has received the message after it has confirmed it:\n%s", text)
	}

	r = tracedPut(g[0], nil, nil)
	tree = spans.AwaitTree(t, `
		Put | @n0 tandem.trace.requested=true
		  wait for slaves
		  slave append | @n1`)
	if root := tree.Named("Put")[0]; root.Trace != r.GetTraceId() ||
		!strings.Contains(tracing.Parent(tracing.WithRoot(t.Context(), root.Trace)), "-"+root.ID+"-") {
		t.Errorf("the result %v does not lead to the root %v", r, root)
	}
}

func TestATraceTellsASlowLinkFromASlowDisk(t *testing.T) {
	t.Parallel()
	const delay = 200 * time.Millisecond
	spans, disk := &spantest.Recorder{}, memfs.New()
	g := group(t, syncMaster, 1, tracedBy(spans), func(c *Config) { c.FlushDiskType = syncFlush })
	g[1].fs = disk
	link := behind(g[0])
	startInSync(g)
	g[0].fill(1)
	slowIn := func(step string) {
		t.Helper()
		tree := spans.AwaitTree(t, `
			Put | messaging.message.id=`+tracedPut(g[0], nil, nil).GetMessageId()+`
			  wait for flush | @n0
			  wait for slaves
			  slave append | @n1
			    receive
			    write
			    flush`)
		if tree.Named(step)[0].Duration() < delay/2 {
			t.Errorf("the delay is not in %q:\n%s", step, tree.Tree(spantest.Span.Details))
		}
	}
	link.Delay(testkit.Down, delay)
	slowIn("receive")
	link.Delay(testkit.Down, 0)
	disk.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindSync && strings.Contains(op.Name, "commitlog") {
			backoff.Sleep(t.Context(), 3*delay) // The flusher may begin before the write has returned.
		}
		return memfs.Proceed
	})
	slowIn("flush")
	disk.SetHook(nil)
}

func TestASlowPutHasALateTraceThatNamesTheSlowSlave(t *testing.T) {
	t.Parallel()
	const delay = 500 * time.Millisecond
	spans, disks := &spantest.Recorder{}, [3]*memfs.FS{memfs.New(), memfs.New(), memfs.New()}
	g := group(t, syncMaster, 2, tracedBy(spans), func(c *Config) { c.FlushDiskType, c.HA.Required = syncFlush, 2 })
	for i, disk := range disks {
		g[i].fs = disk
	}
	startInSync(g)
	c, err := client.Dial(t.Context(), client.Options{Addresses: []string{g[0].cfg.Listen}})
	testkit.Must(t, err)
	defer c.Close()
	putBeside := func(slow *memfs.FS, step, attributes string) {
		t.Helper()
		slow.SetHook(func(op memfs.Op) memfs.Action {
			if op.Kind == memfs.KindSync && strings.Contains(op.Name, "commitlog") {
				backoff.Sleep(t.Context(), delay)
			}
			return memfs.Proceed
		})
		defer slow.SetHook(nil)
		result, err := c.Producer(client.ProducerOptions{}).Put(t.Context(), &client.Message{Topic: "T", Body: []byte("x")})
		testkit.Must(t, err)
		late := spans.Await(t, "the late trace", func(all spantest.Spans) bool {
			return slices.ContainsFunc(all, func(s spantest.Span) bool {
				return s.Attributes["messaging.message.id"] == result.GetMessageId() && s.Attributes["tandem.trace.late"] == "slow"
			})
		}).Where(func(s spantest.Span) bool { return s.Name == step && s.Duration() > delay/2 })
		if len(late) == 0 || late[len(late)-1].Attributes["tandem.slaves.awaited"] != attributes {
			t.Errorf("the delay is not in %q:\n%s", step, spans.Spans().Tree(spantest.Span.Details))
		}
	}
	putBeside(disks[2], "wait for slaves", "[2]")
	putBeside(disks[0], "wait for flush", "")
}

func TestASlowWriteOfTheMasterHasItsSpan(t *testing.T) {
	t.Parallel()
	const delay = 200 * time.Millisecond
	spans, disk := &spantest.Recorder{}, memfs.New()
	g := group(t, syncMaster, 1, tracedBy(spans))
	g[0].fs = disk
	startInSync(g)
	disk.SetHook(func(op memfs.Op) memfs.Action {
		if (op.Kind == memfs.KindWrite || op.Kind == memfs.KindWritev) && strings.Contains(op.Name, "commitlog") {
			backoff.Sleep(t.Context(), delay)
		}
		return memfs.Proceed
	})
	tracedPut(g[0], nil, nil)
	disk.SetHook(nil)
	tree := spans.AwaitTree(t, "Put\n write | @n0")
	if tree.Named("write").Where(func(s spantest.Span) bool { return s.Process == "n0" })[0].Duration() < delay {
		t.Errorf("the delay is not in the master's write:\n%s", tree.Tree(spantest.Span.Details))
	}
}

func TestAFailedPutHasErrorSpans(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	g := group(t, syncMaster, 1, tracedBy(spans), func(c *Config) { c.SlaveTimeout = 50 * time.Millisecond })
	link := behind(g[0])
	startInSync(g)
	link.Stall(testkit.Down)
	tracedPut(g[0], spans, nil)
	spans.AwaitTree(t, `
		put TopicTrace | ERROR error.type=FLUSH_SLAVE_TIMEOUT
		  Put | @client
		    Put | @n0 ERROR error.type=FLUSH_SLAVE_TIMEOUT
		      wait for slaves | ERROR tandem.slaves.confirmed=[] tandem.slaves.behind=[1]`)
	link.Resume(testkit.Down)

	tracedPut(g[1], spans, nil)
	spans.AwaitTree(t, `
		Put | @client ERROR
		  Put | @n1 ERROR error.type=NOT_MASTER`)
}

func TestATraceTakesNoRoomFromProperties(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	n := alone(t, tracedBy(spans)).start().awaitWritable()
	full := map[string]string{"UNIQ_KEY": "1", "a": strings.Repeat("a", record.MaxProperties-40)}
	for _, exporter := range []*spantest.Recorder{spans, nil} {
		if r := tracedPut(n, exporter, full); r.GetStatus() != client.StatusOK {
			t.Error(r)
		}
	}
}

func TestAFormerMasterReturnsInOneTrace(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	g := group(t, asyncMaster, 1, tracedBy(spans), func(c *Config) { c.HA.MasterRole = asyncMaster })
	startInSync(g)
	g[0].fill(5)
	shared := g[0].end64()
	g[1].awaitEnd(shared)
	g[1].halt()
	tracedPut(g[0], nil, nil)
	lost := g[0].end64()
	g[0].halt()

	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	if _, err := g[1].start().admin().Promote(ctx, &storagev1.PromoteRequest{Force: true}); err != nil {
		t.Fatal(err)
	}
	g[1].fill(20)
	spans.AwaitTree(t, `
		promotion | @n1 tandem.change.forced=true
		  master change | tandem.change.cause=operator tandem.epoch=*
		    begin epoch`)

	missed := tracedPut(g[1], nil, nil)
	g[1].fill(20)
	end := g[1].end64()
	g[0].start()
	spans.AwaitTree(t, fmt.Sprintf(`
		slave connection | @n0 tandem.trace.event=true server.address=127.0.0.1
		  handshake | tandem.log.end=%[2]d tandem.peer.log.end=%[3]d
		  truncate | tandem.offset.from=%[1]d tandem.offset.to=%[2]d tandem.bytes=%[4]d
		  connect
		  catch up | tandem.offset.from=%[1]d tandem.offset.to=%[3]d tandem.bytes=%[5]d`,
		shared, lost, end, lost-shared, end-shared))
	spans.AwaitTree(t, `
		Put | messaging.message.id=`+missed.GetMessageId()+`
		  slave append | @n0
		    receive
		      wait for connection`)
	g[0].halt()
	if all := spans.Spans().Named("slave append"); len(all) != 1 {
		t.Errorf("no slave has received the truncated message, but there are the spans %v", all)
	}
}

func TestAPlannedPromotionLeavesNoTraceOfAStaleEpoch(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	g := group(t, syncMaster, 2, tracedBy(spans), func(c *Config) {
		c.HA.Failover, c.HA.FailoverTimeout = true, 8*time.Second
	})
	startInSync(g)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	for _, next := range []*node{g[1], g[2], g[0]} {
		for _, n := range g {
			n.await("failover", func(s *storagev1.StatusResponse) bool {
				return s.GetFailover().GetGroupReady() && s.GetFailover().GetObstacle() == ""
			})
		}
		if _, err := next.admin().Promote(ctx, &storagev1.PromoteRequest{}); err != nil {
			t.Fatal(err)
		}
		next.awaitWritable().awaitSlaves(2)
	}
	for _, n := range []*node{g[1], g[2], g[0]} {
		n.halt()
	}
	links := spans.Spans().Named("slave connection")
	stale := links.Where(func(s spantest.Span) bool { return s.Attributes["error.type"] == "STALE_EPOCH" })
	if len(links) == 0 || len(stale) > 0 {
		t.Errorf("%d of %d connections have failed for their epoch", len(stale), len(links))
	}
}

func TestASlaveThatIsRefusedAgainAndAgainLeavesOneTrace(t *testing.T) {
	t.Parallel()
	spans := &spantest.Recorder{}
	master := alone(t).start().awaitWritable()
	master.fill(1)
	s := follower(t, 1, master, tracedBy(spans), func(c *Config) { c.MappedFileSizeCommitLog *= 2 }).start()
	testkit.Eventually(t, "three attempts", func() bool {
		calls, _ := master.metric("rpc_server_call_duration_seconds_count", "ReplicationService/Follow")
		return calls >= 3
	})
	s.halt()
	spans.AwaitTree(t, `
		slave connection | ERROR error.type=FILE_SIZE_DIFFERS
		  handshake | ERROR`)
	refused := func(s spantest.Span) bool { return s.Attributes["error.type"] == "FILE_SIZE_DIFFERS" }
	if all := spans.Spans().Named("slave connection").Where(refused); len(all) != 1 {
		t.Errorf("there are %d traces", len(all))
	}
}
