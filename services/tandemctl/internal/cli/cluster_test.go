package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

// twoGroups starts broker-a as two brokers, and broker-b as separate services with one proxy. All proxies list both
// groups. The stage has one address: the clients' port of a broker.
func twoGroups(t *testing.T) *stage {
	t.Helper()
	bin, s := programtest.BinDir(t, "broker", "storage", "configsync", "proxy"), &stage{t: t}
	var storages, tables []string
	for i, form := range []cluster.Form{cluster.Broker, cluster.Services} {
		l, name := cluster.NewLauncher(bin, t.TempDir()), fmt.Sprintf("broker-%c", 'a'+i)
		t.Cleanup(func() { l.Close() })
		l.Form = form
		g := l.Group(2, "brokerName="+name, "mappedFileSizeCommitLog=16MiB", "mappedFileSizeConsumeQueue=200000")
		g.AddSyncs("brokerName="+name, "routeGraceTime=2s")
		for _, n := range g.Nodes {
			storages, tables = append(storages, name+"/"+n.Addr), append(tables, name+"/"+n.SyncAddr)
		}
		s.groups = append(s.groups, g)
	}
	a, b := s.groups[0], s.groups[1]
	for _, n := range append(slices.Clone(a.Nodes), b.Nodes[0]) {
		n.Add(cluster.Proxy, "storages="+strings.Join(storages, ","), "configsyncs="+strings.Join(tables, ","),
			"autoCreateTopicEnable=true")
	}
	for _, g := range s.groups {
		s.must(g.Heal())
		s.must(g.Connect(t.Context(), cluster.Patience))
	}
	s.addr = a.Nodes[0].ProxyAddr
	s.run("status --wait", exitOK, "2 broker groups: all is well")
	return s
}

// at is the stage with other addresses.
func (s *stage) at(addrs ...string) *stage {
	other := *s
	other.addr = strings.Join(addrs, ",")
	return &other
}

// step runs a part of a test, and ends the test if that fails.
func (s *stage) step(name string, f func(*stage)) {
	ok := s.t.Run(name, func(t *testing.T) {
		part := *s
		part.t = t
		f(&part)
	})
	if !ok {
		s.t.FailNow()
	}
}

func (s *stage) lacks(r result, texts ...string) {
	s.t.Helper()
	for _, text := range texts {
		if hasAll(r, []string{text}) {
			s.t.Fatalf("the output has %q", text)
		}
	}
}

// until waits for an exit code and texts.
func (s *stage) until(line string, code int, texts ...string) {
	s.t.Helper()
	var r result
	defer func() { s.t.Helper(); s.t.Logf("$ tandemctl %s\n%s%s", line, r.out, r.err) }()
	s.await(fmt.Sprintf("%q", texts), func() bool {
		r = s.try(line)
		return r.code == code && hasAll(r, texts)
	})
}

// fill puts messages into queue 0 of a topic in one broker group, and returns the id of the last once it can be read.
func (s *stage) fill(broker int, topic string, n int) (id string) {
	s.t.Helper()
	for range n {
		id = s.put(broker, &client.Message{Topic: topic, Body: []byte("m")})
	}
	s.soon(fmt.Sprintf("queues --topic %s --broker broker-%c", topic, 'a'+broker), fmt.Sprintf("%s 0 0 %d", topic, n))
	return id
}

// send sends through the proxy, as RocketMQ's clients do.
func (s *stage) send(topic string, n int) {
	s.t.Helper()
	proxy := v2.NewMessagingServiceClient(servicetest.Dial(s.t, s.addr))
	ctx := metadata.AppendToOutgoingContext(s.t.Context(), "x-mq-client-id", "test", "x-mq-language", "JAVA")
	for i := range n {
		resp, err := proxy.SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
			Topic: &v2.Resource{Name: topic}, Body: []byte("m"),
			SystemProperties: &v2.SystemProperties{MessageId: fmt.Sprintf("%034X", i)},
		}}})
		s.must(err)
		if resp.GetStatus().GetCode() != v2.Code_OK {
			s.t.Fatal(resp)
		}
	}
}

// TestTwoBrokerGroups: with one address each command gives the whole answer, and with one group down a partial one that
// says so. With -v it shows every command and its output.
func TestTwoBrokerGroups(t *testing.T) {
	t.Parallel()
	s := twoGroups(t)
	var id string
	s.step("whole answers", func(s *stage) { id = wholeAnswers(s) })
	s.step("what an address leads to", whatAnAddressLeadsTo)
	s.step("one group is asked for", oneGroupIsAskedFor)
	s.step("differences between the tables", differencesBetweenTables)
	s.step("windows for repeats", windowsInTwoGroups)
	s.step("a frozen node", aFrozenNode)
	s.step("one group is down", func(s *stage) { oneGroupIsDown(s, id) })
	s.step("FIFO and retiring", fifoAndRetiring)
}

func wholeAnswers(s *stage) (id string) {
	a, b := s.groups[0], s.groups[1]
	s.soon("status", a.Addrs[1]+" 1 SLAVE in sync", b.Addrs[1]+" 1 SLAVE in sync", b.SyncAddrs[0]+" 0 master leading",
		a.Nodes[0].ProxyAddr, a.Nodes[1].ProxyAddr, b.Nodes[0].ProxyAddr)
	s.run("topic create orders --queues 2", exitOK, "BROKER TOPIC", "broker-a orders 2 2 rw", "broker-b orders 2 2 rw")
	s.run("group create billing", exitOK, "BROKER GROUP", "broker-a billing yes", "broker-b billing yes")
	s.fill(0, "orders", 5)
	id = s.fill(1, "orders", 50)
	s.run("offset commit -g billing -t orders --queue 0 --offset 5 --broker broker-a", exitOK)
	s.run("offset commit -g billing -t orders --queue 0 --offset 0 --broker broker-b", exitOK)
	s.run("offset lag", exitOK, "broker-a orders billing 1 0", "broker-b orders billing 1 50")
	s.run("offset lag -o json", exitOK,
		`{"broker":"broker-b","topic":"orders","group":"billing","queues":1,"unknown":0,"lag":"50"`)
	s.lacks(s.run("offset list --broker broker-b", exitOK, "broker-b orders billing 0 0 0 50 50"), "broker-a")
	s.soon("get --topic orders --id "+id, "broker-b", id)
	s.run("group update billing --consume-enable=false", exitOK, "broker-a billing no", "broker-b billing no")
	s.run("offset reset -g billing -t orders --to next --yes", exitOK, "broker-b 0 0 50 +50")
	s.run("offset reset -g billing -t orders --to first --yes", exitOK, "broker-a 0 5 0 -5", "broker-b 0 50 0 -50")
	s.run("queues --topic orders", exitOK, "broker-a orders 0 0 5 5", "broker-b orders 0 0 50 50")
	s.run("group members billing", exitOK, "broker-a: 0 members", "broker-b: 0 members")
	s.run("group create billing --consume-enable=false", exitOK)
	s.run("topic create orders", exitFailed, "with other settings")
	s.run("topic get nothing", exitFailed, "`list` shows what there is")
	s.run("topic create no/name", exitUsage)
	return id
}

func whatAnAddressLeadsTo(s *stage) {
	a, b := s.groups[0], s.groups[1]
	for _, addr := range []string{a.Addrs[1], a.SyncAddrs[0], b.Addrs[0], b.SyncAddrs[1]} {
		g := a
		if slices.Contains(slices.Concat(b.Addrs, b.SyncAddrs), addr) {
			g = b
		}
		s.lacks(s.soon("status --addr "+addr, g.Addrs[0]+" broker-", g.Addrs[1]+" broker-"), "broker groups")
		s.lacks(s.run("topic get orders --addr "+addr, exitOK, "orders 2 2 rw"), "BROKER")
		r := ctl(s.t, addr, "", "offset", "lag", "--timeout=1m")
		if !hasAll(r, []string{"orders billing"}) || hasAll(r, []string{"BROKER"}) {
			s.t.Errorf("with only %s: %+v", addrVar, r)
		}
		s.run("topic create orders --queues 2 --addr "+addr, exitFailed, "exists already")
	}
	for _, c := range []*stage{
		s.at(b.Nodes[0].ProxyAddr), s.at(a.Addrs[1], b.Addrs[0]), s.at(a.SyncAddrs[0], b.Addrs[1]),
	} {
		// The reset has given the group an offset in the empty queue too.
		c.run("offset lag", exitOK, "broker-a orders billing 2 5", "broker-b orders billing 2 50")
	}
	// That takes a proxy's report to this group.
	s.at(b.Addrs[1]).soon("offset lag --cluster", "broker-a orders", "broker-b orders")
	s.at(strings.Replace(a.Addrs[1], "127.0.0.1", "localhost", 1)).run("flush", exitOK, "localhost")
}

func oneGroupIsAskedFor(s *stage) {
	for _, line := range []string{
		"put -t orders x", "tail -t orders", "consume -t orders -g g", "config export", "recall -t orders HANDLE",
		"offset commit -g g -t orders --queue 0 --offset 0", "offset reset -g billing -t orders --to 3 --yes", "bench put",
	} {
		s.run(line, exitUsage, "there are broker-a, broker-b", "choose one with --broker NAME")
	}
	s.run("queues --broker broker-c", exitUsage, `there is no broker group "broker-c"`)
	s.run("consume -t orders -g trial --max 6 --raw --broker broker-b", exitOK, "m m m m m m")
	s.run("offset reset -g trial -t orders --to next --yes", exitOK)
	s.run("config export --tables topics --broker broker-b", exitOK, `"orders"`)
}

func differencesBetweenTables(s *stage) {
	s.run("topic create half --queues 3 --broker broker-a", exitOK)
	s.soon("status", "note: broker-b lacks topics that others have: half", "all is well")
	s.run("topic update half --perm r", exitOK, "broker-a half 3 3 r", "broker-b is left out")
	s.run("topic update half --create", exitOK, "broker-b half 3 3 r")
	s.run("topic update half --perm rw --broker broker-b", exitOK)
	_, etag, _ := strings.Cut(s.run("topic get half -o json", exitOK).out, `"clusterEtag":"`)
	etag, _, _ = strings.Cut(etag, `"`)
	s.run("topic update half --queues 5 --if-etag "+etag, exitOK, "broker-a half 5 5 r", "broker-b half 5 5 rw")
	drained := &config.Topic{Name: "drained", ReadQueues: 3}
	_, err := s.groups[0].Config.Topics().Update(s.t.Context(), drained, []string{"read_queues", "write_queues"}, true,
		config.Condition{})
	s.must(err)
	c, err := admin.Open(s.t.Context(), []string{s.addr}, admin.Options{})
	s.must(err)
	defer c.Close()
	planned, err := c.TopicTable().Update(s.t.Context(), drained, []string{"read_queues"},
		admin.ChangeOptions{Create: true, DryRun: true})
	if s.must(err); len(planned) != 2 || planned[1].Value.After.GetWriteQueues() != 0 {
		s.t.Errorf("the dry run reports %v", planned)
	}
	s.run("topic update drained --create", exitOK, "broker-b drained 3 0 rw")
	s.run("topic delete drained --yes", exitOK)
	s.run("group update billing --consume-enable --broker broker-b", exitOK)
	s.until("status", exitFailed, "consumer groups have different settings in the broker groups: billing", "1 problem")
	s.run("group update billing --consume-enable", exitOK)
	s.run("group update billing --forbidden-topics orders,half", exitOK, `billing is forbidden to read ["half" "orders"] in broker-b`)
	s.run("group list", exitOK, "billing is forbidden to read")
	s.lacks(s.run("group update billing --forbidden-topics=", exitOK), "forbidden")
	s.run("topic delete half --yes", exitOK, "the topic half is deleted in broker-a, broker-b")
	s.lacks(s.soon("status", "all is well"), "half")
}

func aFrozenNode(s *stage) {
	l, err := admin.Discover(s.t.Context(), []string{s.addr}, admin.Options{Timeout: time.Minute, Patience: time.Minute})
	s.must(err)
	c, err := admin.OpenAt(s.t.Context(), l, admin.Options{Timeout: cluster.Patience})
	s.must(err)
	defer c.Close()
	frozen := s.groups[1].Nodes[1]
	frozen.Storage().Freeze(true)
	s.await("a status that names the frozen node", func() bool {
		return slices.ContainsFunc(c.Status(s.t.Context()).Problems, func(p admin.Problem) bool {
			return p.Broker == "broker-b" && p.Address == frozen.Addr &&
				strings.HasPrefix(p.Reason, "the storage is not reached: no answer")
		})
	})
	frozen.Storage().Freeze(false)
	s.await("a healthy status", func() bool { return c.Status(s.t.Context()).Healthy() })
}

func oneGroupIsDown(s *stage, id string) {
	a, b := s.groups[0], s.groups[1]
	s.run("topic create ordered --queues 2 --attribute message.type=FIFO", exitOK)
	for _, n := range b.Nodes {
		faults.Kill(n.Processes()...)
	}
	const partial = "partial result: it covers broker-a, and not broker-b"
	s.run("topic create late --queues 1", exitFailed, "broker-a late 1 1", "tandemctl: broker-b: ", partial)
	s.run("offset lag", exitFailed, "broker-a orders billing 2 5", partial)
	s.run("get --topic orders --id "+id, exitFailed, partial)
	s.run("group update billing --retry-max-times 3", exitFailed, "broker-a billing", partial)
	s.run("offset reset -g billing -t orders --to next", exitFailed, "nothing was reset", partial)
	s.run("offset reset -g billing -t orders --to next --yes", exitFailed, "broker-a 0 0 5 +5", partial)
	s.run("queues", exitFailed, "broker-a orders", partial)
	s.at(a.Addrs[0], b.Addrs[0]).until("topic list", exitFailed, "broker-a orders", partial)
	s.run("topic describe orders", exitFailed, partial)
	s.run("topic update ordered --queues 4", exitFailed, "broker-b does not answer, and nothing was changed")
	s.lacks(s.run("retire broker-a --yes", exitFailed, "tandemctl: broker-b: "), "partial")
	s.lacks(s.run("status --addr "+b.Addrs[0], exitFailed, "start the node"), "playground")
	s.lacks(s.run("status --cluster --addr "+b.Addrs[0], exitFailed, "start the node"), "playground")
	s.run("status --wait --timeout 300ms", exitFailed, "gave up waiting")
	s.until("status", exitFailed, "broker-b: no node of the broker group answers",
		b.Nodes[0].ProxyAddr+": the proxy has not reported")

	watched, _, stop := startCtl(s.t, b.Nodes[0].ProxyAddr, "status", "-w", "--interval", "100ms")
	defer stop()
	watched.waitFor(s.t, "not reached")
	s.must(b.Heal())
	s.await("status -w to show the cluster", func() bool { return strings.Contains(watched.String(), "2 broker groups") })
	if code := stop(); code != exitOK {
		s.t.Errorf("Ctrl-C ends status -w with %d", code)
	}
	s.until("status", exitFailed, "broker-b lacks topics that others have: late", "different settings", "1 problem",
		b.Addrs[1]+" 1 SLAVE in sync")
	s.run("topic create late --queues 1", exitOK, "broker-a late 1 1", "broker-b late 1 1")
	s.run("group update billing --retry-max-times 3", exitOK)
	s.must(b.Nodes[0].Process(cluster.Proxy).Terminate(cluster.Patience))
	s.await("the stopped proxy to be gone", func() bool {
		r := s.try("status")
		return r.code == exitOK && !strings.Contains(r.out, b.Nodes[0].ProxyAddr)
	})
}

func fifoAndRetiring(s *stage) {
	s.fill(0, "ordered", 2)
	// The proxy may not have reconnected to the storages that have just returned.
	s.until("topic update ordered --queues 4", exitFailed, "2 that no group has read", "--force")
	s.run("offset commit -g pay -t ordered --queue 0 --offset 1 --broker broker-a", exitOK)
	s.run("topic update ordered --queues 4 --broker broker-b", exitFailed, "1 for pay")
	s.run("topic update ordered --perm r --broker broker-b", exitFailed, "1 for pay")
	s.run("topic update ordered --perm r", exitOK)
	s.run("topic update ordered --perm rw", exitOK, "broker-a ordered 2 2 rw", "broker-b ordered 2 2 rw")
	s.run("topic update ordered --queues 3 --force", exitOK, "FIFO order can break")

	s.run("topic create only --queues 1 --broker broker-b", exitOK)
	s.run("topic create unread --queues 1", exitOK)
	s.run("put -t unread --broker broker-b x", exitOK)
	handle := strings.Fields(s.run("put -t late --delay 1h --broker broker-b x", exitOK).out)
	s.run("retire broker-b", exitFailed, "would take no more sends", "not confirmed")
	s.run("topic get orders", exitOK, "broker-b orders 2 2 rw")
	s.until("retire broker-b --yes", exitFailed, "topic ordered: ", "1 for pay", "topic only: no other broker group",
		"orders billing 50", "1 delayed message", "cannot be removed yet")
	s.run("retire broker-a --yes", exitFailed, "no other broker group would take the messages")
	s.send("orders", 8)
	s.send("automatic", 1)
	s.run("queues --topic orders", exitOK, "broker-b orders 0 0 50 50")
	s.run("topic create fresh", exitOK, "broker-a fresh", "broker-b is left out")
	s.run("topic update orders --perm rw", exitOK, "broker-b orders 2 2 r ")
	s.lacks(s.run("topic list --broker broker-b", exitOK), "automatic", "fresh")
	s.soon("status", "broker-b: the broker group is being retired")

	s.run("topic update only --create --perm rw", exitOK, "broker-a only 1 1 rw")
	s.run("offset reset -g pay -t ordered --to next --yes", exitOK)
	s.run("offset reset -g billing -t orders --to next --yes --broker broker-b", exitOK)
	s.run("offset reset -g trial -t orders --to next --yes --broker broker-b", exitOK)
	s.run("recall -t late --broker broker-b "+handle[len(handle)-1], exitOK)
	s.run("retire broker-b", exitFailed, "only after the grace time", "producers with the old route")
	s.run("topic update ordered --perm r", exitOK)
	s.run("topic update ordered --perm rw", exitOK, "broker-a ordered 3 3 rw", "broker-b ordered 3 3 r ")
	s.run("retire broker-b --wait --force", exitOK, "lost when the group is removed: 1 message of unread",
		"broker-b can be removed")
	s.run("retire broker-b", exitFailed, "waiting for 1 message of unread that no group reads", "--force")
	s.run("offset reset -g pay -t unread --to next --yes", exitOK)
	s.run("retire broker-b", exitOK, "broker-b can be removed")
	s.run("retire broker-b --undo --yes", exitFailed, "topic update ordered --perm r")
	s.run("topic update ordered --perm r", exitOK)
	s.run("retire broker-b --undo --yes", exitOK, "no longer being retired")
	s.run("topic update ordered --perm rw", exitOK)
	s.run("topic list --broker broker-b", exitOK, "orders 2 2 rw", "ordered 3 3 rw")
}
