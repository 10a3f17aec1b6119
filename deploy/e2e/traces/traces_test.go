package traces

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

// programs returns the folder that TANDEM_TEST_BIN names, or else builds the programs.
func programs(t *testing.T) string {
	bin := os.Getenv("TANDEM_TEST_BIN")
	if bin == "" {
		bin = t.TempDir()
		_, err := cluster.Output(t.Context(), "../../../services", "go", "build", "-ldflags=-s -w", "-o", bin,
			"./storage", "./configsync", "./proxy", "./broker")
		testkit.Must(t, err)
	}
	return bin
}

// group is three nodes with failover, and a gRPC client at the proxy of a slave's node.
type group struct {
	*cluster.Cluster
	t      *testing.T
	spans  *spantest.Recorder
	proxy  *cluster.Node
	member *light.Member
}

func start(t *testing.T, bin string, form cluster.Form, keys ...string) *group {
	g := &group{t: t, spans: &spantest.Recorder{}}
	collector, stop, err := g.spans.Listen(t.Context(), "127.0.0.1:0")
	testkit.Must(t, err)
	t.Cleanup(stop)
	l := cluster.NewLauncher(bin, t.TempDir())
	t.Cleanup(func() { _ = l.Close() })
	l.Form, l.Common = form, append(keys, "telemetry.tracesExporter=otlp", "telemetry.endpoint="+collector)
	const patient = "classic.sendMsgTimeout=1m" // Classic sends outlast an election.
	if form == cluster.Broker {
		l.Common = append(l.Common, "proxy."+patient)
	}
	g.Cluster, err = l.Start(t.Context(), 3, "mappedFileSizeCommitLog=8MiB")
	testkit.Must(t, err)
	for _, n := range g.Nodes {
		n.Set(cluster.Proxy, patient)
	}
	testkit.Must(t, g.AddTopic(t.Context(), "orders", "NORMAL"))
	g.connect(g.slave())
	return g
}

func (g *group) slave() *cluster.Node { return g.Nodes[(g.master().ID+1)%3] }

// connect lets the clients use the proxy of a node.
func (g *group) connect(n *cluster.Node) {
	g.proxy = n
	testkit.Must(g.t, g.AddProxy(g.t.Context(), g.proxy))
	conn, err := g.Dial(g.proxy.ProxyAddr)
	testkit.Must(g.t, err)
	g.member = &light.Member{Conn: conn, ID: "shop", Topic: "orders"}
}

// master waits until the group is healthy.
func (g *group) master() *cluster.Node {
	id, err := g.Ready(g.t.Context())
	testkit.Must(g.t, err)
	return g.Nodes[id]
}

// send returns the id of a message that the gRPC client has sent.
func (g *group) send() string {
	system := &v2.SystemProperties{MessageType: v2.MessageType_NORMAL}
	testkit.Must(g.t, g.member.Send(g.t.Context(), system))
	return system.GetMessageId()
}

func (g *group) classicProducer() *light.Producer {
	return &light.Producer{
		Conns: []*light.Conn{light.NewConn(g.t.Context(), g.proxy.ProxyAddr)}, Topics: []string{"orders"}, Queues: 1, Body: 8,
	}
}

func TestTraces(t *testing.T) {
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "50")
	bin := programs(t)
	for name, form := range map[string]cluster.Form{"services": cluster.Services, "broker": cluster.Broker} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := start(t, bin, form)
			g.checkTables()
			g.checkSends()
			g.checkIdle()
			g.checkHandOver()
			g.checkFailover()
			g.checkPromotion()
		})
	}
}

func (g *group) checkTables() {
	const copied = `
		    copy table | tandem.config.entry=orders
		      fetch table
		      save table`
	g.spans.AwaitTree(g.t, `
		CreateTopic
		  save table | tandem.config.table=topics tandem.config.entry=orders`+copied+copied)
	g.spans.Await(g.t, "the first synchronization of both slaves", func(all spantest.Spans) bool {
		return len(all.Named("full config sync")) >= 2
	})
}

func (g *group) checkSends() {
	master := g.master().ID
	stored := fmt.Sprintf(`
		  put orders
		    Put | rpc.status_code=OK
		      Put | rpc.status_code=OK
		        write
		        wait for slaves | tandem.slaves.confirmed=*
		    slave append | node_id=%d
		      receive
		      write
		    slave append | node_id=%d
		      receive
		      write`, (master+1)%3, (master+2)%3)
	g.spans.AwaitTree(g.t, "SendMessage | rpc.system.name=grpc messaging.message.id="+g.send()+stored)
	_, err := g.classicProducer().Place()
	testkit.Must(g.t, err)
	g.spans.AwaitTree(g.t, "SendMessage | network.protocol.name=remoting"+stored)
}

// checkIdle watches several rounds of heartbeats and polls.
func (g *group) checkIdle() {
	idle := time.Now()
	backoff.Sleep(g.t.Context(), 3*time.Second)
	began := g.spans.Spans().Where(func(s spantest.Span) bool { return s.Parent == "" && s.Start.After(idle) })
	if len(began) > 0 {
		g.t.Errorf("an idle group has begun traces:\n%s", began.Tree(spantest.Span.Details))
	}
}

func (g *group) checkFailover() {
	// A voter that has just started delays the election, so that each of the following sends has to wait.
	master := g.master()
	voter := g.Nodes[slices.IndexFunc(g.Nodes, func(n *cluster.Node) bool { return n != master && n != g.proxy })]
	voter.Storage().Kill()
	faults.Kill(master.Processes()...)
	testkit.Must(g.t, voter.Storage().Start())
	const pipelined = 3
	killed, classic := time.Now(), make(chan time.Duration, 1)
	go func() { classic <- g.classicProducer().Flood(g.t.Context(), pipelined, pipelined, cluster.Patience) }()
	send := g.spans.AwaitTree(g.t, `
		SendMessage | messaging.message.id=`+g.send()+`
		  put orders
		    wait for master
		    slave append`)
	if len(send.Named("wait for master")) != 1 || len(send.Named("Status")) != 0 {
		g.t.Errorf("the wait is not one span:\n%s", send.Tree(spantest.Span.Details))
	}
	<-classic
	g.spans.Await(g.t, "a wait in the trace of each send", func(all spantest.Spans) bool {
		return len(all.Named("wait for master").Where(func(s spantest.Span) bool { return s.End.After(killed) })) > pipelined
	})
	change := g.spans.AwaitTree(g.t, `
		master change | tandem.change.cause=failover tandem.epoch=*
		  detect silent master
		  collect promises | tandem.peers.silent=*
		    Promise
		      Promise
		  begin epoch
		  wait for slaves to connect
		  wait for first write
		  config sync takeover`)
	if silence := change.Named("detect silent master")[0].Duration(); silence < 2*time.Second {
		g.t.Errorf("the master was silent for only %v", silence)
	}
	g.spans.Await(g.t, "a slave's connection with a link to its promise", func(all spantest.Spans) bool {
		return slices.ContainsFunc(all.Named("slave connection"), func(connection spantest.Span) bool {
			return slices.ContainsFunc(change, func(s spantest.Span) bool { return slices.Contains(connection.Links, s.ID) })
		})
	})
	testkit.Must(g.t, g.Heal())
	g.spans.AwaitTree(g.t, `
		slave connection
		  handshake
		  connect
		  catch up | tandem.bytes=*`)
}

func (g *group) checkPromotion() {
	testkit.Must(g.t, g.ChangeMaster(g.t.Context(), g.master().ID))
	g.send()
	g.spans.AwaitTree(g.t, `
		Promote
		  promotion
		    drain old master
		    master change | tandem.change.cause=operator
		      collect promises
		      begin epoch
		      config sync takeover`)
}

func (g *group) checkHandOver() {
	testkit.Must(g.t, g.master().Storage().Terminate(cluster.Patience))
	g.spans.AwaitTree(g.t, `
		hand over
		  TakeOver
		    TakeOver
		      drain old master
		      master change | tandem.change.cause=planned
		        begin epoch
		        config sync takeover`)
	testkit.Must(g.t, g.Heal())
	g.connect(g.slave())
	g.send()
}
