package scale

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
)

const (
	// fewLiteTopics is the size with which many lite topics are compared.
	fewLiteTopics = 100
	// The goals for many lite topics.
	mostSlowdown, mostBytesEach, mostLongerFailover = 1.5, 1024, 2 * time.Second
	// liteSettleTime lets a server finish with the messages that have made the lite topics.
	liteSettleTime = 7 * time.Second
	liteTimedFor   = 10 * time.Second
)

// liteFigures are measured with one number of lite topics.
type liteFigures struct {
	latency  light.Counts
	memory   memory
	failover time.Duration
}

// manyLiteTopics is the scene lite. Both sizes get the same number of messages, each on new servers.
func (r *run) manyLiteTopics(ctx context.Context, l *cluster.Launcher) {
	play := func(count int) (f liteFigures) {
		r.Stage(filepath.Join(filepath.Base(l.Dir), fmt.Sprint(count)), func(l *cluster.Launcher) {
			r.onGroup(ctx, l, 3, liteTables(), nil, func(c *cluster.Cluster) { f = r.playLite(ctx, c, count) })
		})
		return f
	}
	few, many := play(fewLiteTopics), play(liteTopics)
	what := fmt.Sprintf("lite, %d and %d: ", fewLiteTopics, liteTopics)
	text, ratio := compareTimes(few, many, 50)
	r.Check(what+"p50 from send to listener", text, fmt.Sprint("<= ", mostSlowdown), ratio <= mostSlowdown)
	text, _ = compareTimes(few, many, 99)
	r.Note(what+"p99 from send to listener", "%s", text)
	each := bytesEach(few, many, liteTopics)
	r.Check(what+"live memory for each", fmt.Sprintf("%.0f bytes", each.live), fmt.Sprint("<= ", mostBytesEach),
		each.live <= mostBytesEach)
	r.Note(what+"resident memory for each", "%.0f bytes", each.resident)
	r.Check(what+"failover", fmt.Sprintf("%.1f s, %.1f s", few.failover.Seconds(), many.failover.Seconds()),
		fmt.Sprint(mostLongerFailover, " more at most"), many.failover <= few.failover+mostLongerFailover)
	if r.rocketMQ {
		r.liteOnRocketMQ(ctx, l)
	}
}

func compareTimes(few, many liteFigures, percent int) (text string, ratio float64) {
	a, b := few.latency.Percentile(percent), many.latency.Percentile(percent)
	ratio = float64(b) / float64(a)
	return fmt.Sprintf("%v, %v (%.2f)", rounded(a), rounded(b), ratio), ratio
}

func bytesEach(few, many liteFigures, count int) memory {
	more := float64(max(count-fewLiteTopics, 1))
	return memory{(many.memory.live - few.memory.live) / more, (many.memory.resident - few.memory.resident) / more}
}

// playLite measures a group of three. The memory is the master's and the proxy's. The proxy is at another node, which
// outlives the master.
func (r *run) playLite(ctx context.Context, c *cluster.Cluster, count int) (f liteFigures) {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	g := joinLiteGroup(ctx, proxyOf(c), liteGroupSize)
	defer g.consume(ctx)()
	f.latency = r.timeLite(ctx, g, proxyOf(c), count, liteTopics)
	master, proxy := c.Nodes[0].Processes(), c.Nodes[len(c.Nodes)-1].Process(cluster.Proxy)
	if r.Form.Of(len(c.Nodes)-1) == cluster.Broker {
		f.memory = memoryOfAll(ctx, master)
		// A broker has no figure for its proxy alone. The proxy's share is what the node holds above the other slave.
		serving, idle := memoryOfAll(ctx, []*faults.Process{proxy}), memoryOfAll(ctx, c.Nodes[1].Processes())
		f.memory.live += serving.live - idle.live
		f.memory.resident += serving.resident - idle.resident
	} else {
		f.memory = memoryOfAll(ctx, append(slices.Clip(master), proxy))
	}
	r.saveHeaps(ctx, c, fmt.Sprint("lite-", count))
	f.failover = g.timeFailover(ctx, master)
	r.Say("%d lite topics: %.0f MiB live, %.0f MiB resident; a failover takes %v",
		count, f.memory.live/(1<<20), f.memory.resident/(1<<20), rounded(f.failover))
	r.checkFailures(fmt.Sprintf("lite, %d: messages at the wrong member", count), g.deliveries.Take())
	return f
}

// timeLite makes lite topics with so many messages, and then times messages to them. The members have to consume.
func (r *run) timeLite(ctx context.Context, g *liteGroup, classicAddr string, count, messages int) light.Counts {
	began := time.Now()
	g.subscribe(ctx, liteNames{"session", count})
	r.Say("%d lite topics are subscribed after %v", count, rounded(time.Since(began)))
	g.fill(ctx, classicAddr, messages)
	g.awaitAcks(ctx, messages)
	r.Say("%d messages are consumed after %v%s", messages, rounded(time.Since(began)), failures(g.failures.Take()))
	syscall.Sync() // else the disk would write the new files during the measurement
	var timed light.Counts
	for _, length := range []time.Duration{liteSettleTime, liteTimedFor} {
		before := g.deliveries.Take()
		must.Hold(before.Failed == 0, "%v", before.FirstError)
		acked := int(g.acked.Load())
		paced, cancel := context.WithTimeout(ctx, length)
		timed = g.pace(paced)
		cancel()
		g.awaitAcks(ctx, acked+timed.Good)
	}
	must.Hold(timed.Good > 0 && timed.Failed == 0, "%d timed sends were confirmed%s", timed.Good, failures(timed))
	latency := g.deliveries.Take()
	must.Hold(latency.Failed == 0, "%v", latency.FirstError)
	r.Say("send to listener: p50 %v, p99 %v, at most %v%s", rounded(latency.Percentile(50)),
		rounded(latency.Percentile(99)), rounded(latency.Percentile(100)), failures(g.failures.Take()))
	return latency
}

// timeFailover kills the master, and returns the time until each member has got a message that was sent afterwards.
func (g *liteGroup) timeFailover(ctx context.Context, master []*faults.Process) time.Duration {
	sending, stop := context.WithCancel(ctx)
	defer stop()
	faults.Kill(master...)
	killed := time.Now()
	go g.pace(sending)
	err := patiently.Until(ctx, "a new message at each member", func() bool {
		for i := range g.newest {
			if g.newest[i].Load() < killed.UnixNano() {
				return false
			}
		}
		return true
	})
	must.Hold(err == nil, "%w%s", err, failures(g.failures.Take()))
	return time.Since(killed)
}
