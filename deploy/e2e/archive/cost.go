package archive

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const (
	costTopic, costQueues, callers = "benchmark", 8, 64
	leastRate, mostP99             = 0.85, 1.2
	// settling is within what an idle master writes its last point: 30 s, and two intervals.
	settling = 40 * time.Second
)

// costSettings let a round pay for its own tails and segments. With the defaults, the tails of its last seconds and its
// whole segment would be written during the round of another group.
var costSettings = []string{"mappedFileSizeCommitLog=64MiB", "archive.interval=1s"}

// contender is a pair of nodes, and what its rounds have found.
type contender struct {
	*cluster.Cluster
	name       string
	rate, tail []float64 // sends a second; p99 in microseconds
}

// playCost compares the sends to three pairs, which differ only in their archive. A fourth group is idle meanwhile.
func (r *run) playCost(ctx context.Context, l *cluster.Launcher) {
	frozenGate, idleGate := r.s3.newGate(ctx, "frozen"), r.s3.newGate(ctx, "idle")
	defer frozenGate.close()
	defer idleGate.close()
	archive := filepath.Join(l.Dir, "archive")
	must.Do(os.MkdirAll(archive, 0o755))
	var all []*contender
	for _, name := range []string{"plain", "folder", "frozen"} {
		stage := r.Launcher("cost", name)
		defer stage.Close() //nolint:errcheck // after a failure
		settings := map[string][]string{"folder": {"archive.url=" + archive}, "frozen": frozenGate.settings}[name]
		all = append(all, startContender(ctx, stage, name, settings))
	}
	plain, folder, frozen := all[0], all[1], all[2]
	awaitArchived(ctx, frozen.Cluster)
	frozenGate.frozen.Store(true)
	idle := r.startIdle(ctx, l, idleGate)
	defer idle.stop()

	r.playRounds(ctx, filepath.Join(l.Dir, "client"), all)
	r.Note("cost: the load", "classic Java client, %d callers, 1 KiB; %d rounds of %d", callers, costRounds, costSends)
	r.Note("cost: without an archive", "%.0f sends a second, p99 %.1f ms", median(plain.rate), median(plain.tail)/1e3)
	ratio, text := ratios(folder.rate, plain.rate)
	r.Check("cost: rate with a folder, over that", text, fmt.Sprint(">= ", leastRate), ratio >= leastRate)
	ratio, text = ratios(frozen.tail, plain.tail)
	r.Check("cost: p99 with a frozen bucket, over that", text, fmt.Sprint("<= ", mostP99), ratio <= mostP99)
	must.Hold(frozenGate.held.Load() > 0, "no request has met the frozen bucket")
	idle.judge(ctx)
	discard(plain.Cluster, folder.Cluster, frozen.Cluster, idle.Cluster)
	must.Do(os.RemoveAll(archive))
}

func startContender(ctx context.Context, l *cluster.Launcher, name string, settings []string) *contender {
	c := must.Get(l.Start(ctx, 2, slices.Concat(costSettings, settings)...))
	topic := &config.Topic{Name: costTopic, ReadQueues: costQueues, WriteQueues: costQueues}
	must.Get(c.Config.Topics().Create(ctx, topic, nil))
	must.Do(c.AddProxy(ctx, c.Nodes[0]))
	return &contender{Cluster: c, name: name}
}

// playRounds sends to the groups in turn, from one JVM. Round 0 warms it up, and does not count.
func (r *run) playRounds(ctx context.Context, home string, all []*contender) {
	cmd := clients.Loads(ctx, home, clients.Classic)
	var jvm *spawn.Process
	start := func() error { return must.Try(func() { jvm = r.start("loads", cmd) }) }
	program := must.Get(rocketmq.Connect(ctx, cmd, start))
	defer jvm.Kill() //nolint:errcheck // it may have ended
	for round := range costRounds + 1 {
		for i := range all {
			c := all[(round+i)%len(all)] // each group follows the others' disk writes equally often
			answer, _, err := program.Ask(ctx, "%s %s %d send %d normal",
				c.Nodes[0].ProxyAddr, costTopic, costSends, callers)
			var rate, tail float64
			must.Get(fmt.Sscan(must.Get(answer, err), new(float64), &rate, new(float64), &tail))
			behind := c.Status(ctx, 0).GetArchive().GetBehindBytes()
			r.Say("round %d, %s: %.0f sends a second, p99 %.1f ms, the archive lacks %d MB",
				round, c.name, rate, tail/1e3, behind/1e6)
			if round > 0 {
				c.rate, c.tail = append(c.rate, rate), append(c.tail, tail)
			}
			if c.name == "folder" {
				awaitArchived(ctx, c.Cluster)
			}
			syscall.Sync()
		}
	}
}

func median(all []float64) float64 {
	sorted := slices.Sorted(slices.Values(all))
	return (sorted[(len(all)-1)/2] + sorted[len(all)/2]) / 2
}

// ratios returns the median of the rounds' ratios, and a text that also has the least and the greatest.
func ratios(of, over []float64) (float64, string) {
	var all []float64
	for i := range of {
		all = append(all, of[i]/over[i])
	}
	return median(all), fmt.Sprintf("%.2f (%.2f to %.2f)", median(all), slices.Min(all), slices.Max(all))
}

// idleGroup has had messages and has removed files. Its consumer stays connected.
type idleGroup struct {
	*cluster.Cluster
	run     *run
	gate    *gate
	stop    func()
	settled time.Time
	before  chan int64 // the requests until it had settled
}

func (r *run) startIdle(ctx context.Context, l *cluster.Launcher, g *gate) *idleGroup {
	const messages = 100
	c := must.Get(l.Start(ctx, 3, append(g.settings, fileSize, "maxMessageSize=256KiB", "maxLogSize=1MiB")...))
	must.Do(c.AddTopic(ctx, costTopic, "NORMAL"))
	must.Do(c.AddProxy(ctx, c.Nodes[0]))
	ctx, stop := context.WithCancel(ctx)
	conn, audience := light.NewConn(ctx, c.Nodes[0].ProxyAddr), &light.Audience{}
	consumer := &light.Consumer{Conn: conn, ID: "idle", Group: "idle", Topic: costTopic, Queues: 4, Audience: audience}
	producer := &light.Producer{
		Conns: []*light.Conn{conn}, Topics: []string{costTopic}, Queues: 4, Body: 20 << 10, Timeout: cluster.Patience,
	}
	idle := &idleGroup{Cluster: c, run: r, gate: g, stop: stop, before: make(chan int64, 1)}
	must.Do(c.Await(ctx, "a consumer", func() bool { return conn.CreateGroup("idle") == nil && consumer.Join() == nil }))
	consumer.Start()
	must.Do(c.Await(ctx, "the consumer's messages", func() bool {
		producer.Flood(ctx, 4, messages-producer.Good(), time.Minute)
		return audience.Good() >= messages
	}))
	awaitFiles(ctx, c, 2)
	idle.settled = time.Now().Add(settling)
	time.AfterFunc(settling, func() { idle.before <- g.requests.Load() })
	return idle
}

// awaitFiles waits until retention has left each node so many files at most.
func awaitFiles(ctx context.Context, c *cluster.Cluster, files int64) {
	for i := range c.Nodes {
		must.Do(c.Await(ctx, fmt.Sprintf("%d local files at node %d", files, i), func() bool {
			st := c.Status(ctx, i)
			w := st.GetWatermarks()
			return w.GetFirstOffset() > 0 && w.GetWrittenOffset()-w.GetFirstOffset() <= files*st.GetFileSize()
		}))
	}
}

// judge counts the requests of all nodes since the group has settled, for a minute at least.
func (g *idleGroup) judge(ctx context.Context) {
	must.Sleep(ctx, time.Until(g.settled.Add(time.Minute)))
	before := <-g.before
	requests, length := g.gate.requests.Load()-before, time.Since(g.settled)
	must.Get(g.Master(ctx, "an idle master whose archive is sound", func(st *client.NodeStatus) bool {
		return st.GetArchive().GetFailure() == nil && st.GetArchive().GetBehindBytes() == 0
	}))
	g.run.Check("cost: requests of an idle group of three", fmt.Sprintf("%d in %.0f s", requests, length.Seconds()),
		"<= 1 a minute", float64(requests) <= length.Minutes())
}
