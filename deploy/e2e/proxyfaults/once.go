package proxyfaults

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

const (
	// The topics of the scene once, and of the transactions in the scene faults. Only the first has dedup.window.
	windowTopic, plainTopic = "window", "plain"
	// sendEvery is the pause between two sends of a stream.
	sendEvery = 200 * time.Millisecond
	// unanswered is how long answers are kept back: each stream sends meanwhile, and has time left for a repeat.
	unanswered = 500 * time.Millisecond
	// batchSize is BATCH_SIZE of Classic.java.
	batchSize = 3
)

var (
	windowAndPlain = []string{windowTopic, plainTopic}
	// ways are how each client sends. The gRPC client has no batches.
	ways = map[string][]string{
		"java":    {"sync", "async", "fifo", "delayed", "tx"},
		"classic": {"sync", "async", "fifo", "delayed", "tx", "batch"},
	}
)

func streamOf(topic, client, way string) string { return topic + "-" + client + "-" + way }

// waits reports whether a message of the scene once is stored in an internal topic first.
func waits(m message) bool {
	return strings.HasSuffix(m.Stream, "-delayed") || transactional(m)
}

func transactional(m message) bool { return strings.HasSuffix(m.Stream, "-tx") }

// once is the scene in which clients and proxies have to send again.
type once struct {
	*run
	tap        tap
	toStorages []*faults.Link // of the proxies that are processes of their own

	failovers   int
	lostAnswers int             // of storages to proxies
	dropped     map[string]int  // by topic, from the metrics of all processes so far
	sends       map[message]int // records in the log that a send has made
	deliveries  map[message]int // of the messages that wait
}

func (r *run) createWindowAndPlain(ctx context.Context) {
	for _, name := range windowAndPlain {
		t := &config.Topic{Name: name, ReadQueues: 4, WriteQueues: 4}
		t.Attributes = map[string]string{"message.type": "MIXED"}
		if name == windowTopic {
			t.Attributes[rocketmq.AttributeDedupWindow] = "2m"
		}
		must.Get(r.Config.Topics().Create(ctx, t, nil))
	}
	must.Do(r.AwaitWindows(ctx, 1))
}

func (o *once) start(ctx context.Context, l *cluster.Launcher) {
	o.startOnly(ctx, l, 3, "transactionTimeOut=2s", "transactionCheckInterval=4s")
	o.createWindowAndPlain(ctx)
	o.linkStorages()
	o.startProxies(ctx, true)
	for _, link := range o.links {
		link.Tap(o.tap.readClient)
	}
	o.programs = clients.SteadyJava(ctx, o.dir)
	o.load.Env = []string{"STEADY_TOPICS=" + strings.Join(windowAndPlain, ",")}
	o.startClient(ctx, "java", o.endpoints[1]) // in the form mixed, proxy 1 is a process of its own
	o.startClient(ctx, "classic", o.nameServer)
}

// linkStorages leaves the proxy of a broker as it is, so that its way within the process is played too.
func (o *once) linkStorages() {
	if o.Form == cluster.Broker {
		return
	}
	var addrs []string
	for _, addr := range o.Addrs {
		link := must.Get(o.Link(addr))
		link.Tap(o.tap.readProxy)
		o.toStorages, addrs = append(o.toStorages, link), append(addrs, link.Addr())
	}
	for _, n := range o.Nodes {
		if o.Form.Of(n.ID) == cluster.Services {
			n.Set(cluster.Proxy, "storages="+strings.Join(addrs, ","))
		}
	}
}

// order has each client send to each topic in each of its ways.
func (o *once) order(context.Context) {
	o.load.mu.Lock()
	defer o.load.mu.Unlock()
	for _, p := range o.load.Clients {
		for _, topic := range windowAndPlain {
			for _, way := range ways[p.Name] {
				kind, count := "good", 1
				switch way {
				case "delayed":
					kind = way
				case "batch":
					count = batchSize
				}
				for range count {
					p.Send(o.load.next(streamOf(topic, p.Name, way), kind, 0, 0))
				}
			}
		}
	}
}

// awaitAnswers waits until the clients have the outcome of as many sends as are ordered now.
func (o *once) awaitAnswers(ctx context.Context) {
	o.load.mu.Lock()
	ordered := len(o.load.kinds)
	o.load.mu.Unlock()
	h := o.history
	o.await(ctx, "the outcomes of the sends", func() bool { return h.Count("sent")+h.Count("unsent") >= ordered })
}

func (o *once) play(ctx context.Context) {
	o.order(ctx)
	o.awaitAnswers(ctx) // the JVMs have started
	var load rig.Load
	defer load.Stop()
	load.Repeat(ctx, sendEvery, o.order)
	kinds := len(o.plan(ctx, 0))
	for i, began := 0, time.Now(); o.needsMore(i/kinds) || time.Since(began) < o.duration; i++ {
		master := must.Get(o.Ready(ctx))
		fault := o.plan(ctx, master)[i%kinds]
		o.Say("%s (node %d leads)", fault.name, master)
		fault.do()
		o.awaitAnswers(ctx)
		must.Sleep(ctx, time.Second) // sends without a fault
	}
	load.Stop()
	o.awaitAnswers(ctx)
	for _, n := range o.Nodes {
		o.countDropped(ctx, n)
	}
	o.readLog(ctx)
}

// needsMore reports whether so many rounds of all faults are too few, however long they took. A whole round can miss
// the links to the storages: clients may stay at a broker's proxy, and a proxy may dial a master that a node has named.
func (o *once) needsMore(rounds int) bool {
	const mostRounds = 5
	return rounds == 0 || rounds < mostRounds && len(o.toStorages) > 0 && o.lostAnswers == 0
}

// plan has the faults. The master changes while answers are kept back, so that a repeat meets another node or another
// process than its first copy did.
func (o *once) plan(ctx context.Context, master int) []step {
	node, nothing := o.Nodes[master], func() {}
	kill := func() {
		o.countDropped(ctx, node)
		node.Storage().Kill()
	}
	var plan []step
	for _, side := range []struct {
		name  string
		links []*faults.Link
	}{{"answers to clients are dropped", o.links}, {"answers to proxies are dropped", o.toStorages}} {
		drop := func(meanwhile func()) { o.dropAnswers(ctx, side.links, meanwhile) }
		if len(side.links) == 0 {
			continue
		}
		plan = append(plan,
			step{side.name, func() { drop(nothing) }},
			step{side.name + "; kill -9 of the master", func() {
				drop(kill)
				must.Do(o.KillMaster(ctx, master))
				o.failovers++
			}},
			step{side.name + "; planned change of the master", func() {
				drop(func() { must.Do(o.ChangeMaster(ctx, master)) })
			}},
			step{side.name + "; kill -9 of the master, which starts again at once", func() {
				drop(kill)
				must.Do(node.Storage().Start())
			}})
	}
	return plan
}

// dropAnswers lets requests pass the links without an answer, and then closes their connections.
func (o *once) dropAnswers(ctx context.Context, links []*faults.Link, meanwhile func()) {
	for _, l := range links {
		l.Hold(faults.Down)
	}
	before := o.tap.addPuts(0)
	must.Sleep(ctx, unanswered)
	if slices.Equal(links, o.toStorages) {
		o.lostAnswers += o.tap.addPuts(0) - before
	}
	meanwhile()
	for _, l := range links {
		l.Disconnect()
		l.Heal()
	}
}

// countDropped adds the metric of a storage. It is called once for each process, before its end.
func (o *once) countDropped(ctx context.Context, n *cluster.Node) {
	for line := range strings.Lines(must.Get(rig.Fetch(ctx, "http://"+n.Storage().Debug+"/metrics"))) {
		for _, topic := range windowAndPlain {
			if strings.HasPrefix(line, "storage_dedup_dropped_total{") && strings.Contains(line, `topic="`+topic+`"`) {
				_, value, _ := strings.Cut(strings.TrimSpace(line), "} ")
				o.dropped[topic] += int(must.Get(strconv.ParseFloat(value, 64)))
			}
		}
	}
}

// readLog counts the records in the master's files, as soon as all that is confirmed and waits has been delivered.
// The half messages that a client's repeats have left are committed by their checks.
func (o *once) readLog(ctx context.Context) {
	o.await(ctx, "the end of all transactions", func() bool {
		d := o.Status(ctx, must.Get(o.Ready(ctx))).GetDelivery()
		return d.GetDelivering() && d.GetOpenTransactions() == 0
	})
	o.await(ctx, "the delivery of the delayed and committed messages", func() bool {
		log, _ := readLog(o.Nodes[must.Get(o.Ready(ctx))].Dir, "", 0)
		o.sends, o.deliveries = countRecords(log)
		waiting := slices.ContainsFunc(o.history.Sent, func(m message) bool {
			return waits(m) && o.sends[m] > 0 && o.deliveries[m] == 0
		})
		if waiting {
			must.Sleep(ctx, time.Second) // each look reads the whole log
		}
		return !waiting
	})
}
