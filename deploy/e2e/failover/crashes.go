package failover

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

const (
	// After a crash in a settled group, sends pause for medianOfCrashes, and in 95 of 100 for mostCrashes at most.
	medianOfCrashes, mostCrashes = 500 * time.Millisecond, 1500 * time.Millisecond
	// settleTime is how long a node that has started has no vote, with a margin.
	settleTime = timeout + timeout/4

	classicTopic, classicPace, classicTimeout = "Classic", 20 * time.Millisecond, 3 * time.Second
)

// crashes kills the storage or the broker of a settled master, while a classic client sends at another node's proxy.
func crashes(t *trial) {
	for _, n := range t.Nodes {
		t.must(t.AddProxy(t.ctx, n))
	}
	t.awaitGroup()
	t.must(t.AddTopic(t.ctx, classicTopic, "NORMAL"))
	var pauses []time.Duration
	for range pick(25, 2) {
		t.step(bounds{changes: 1, pause: replaced}, func() {
			t.wait(settleTime + rand.N(timeout/8))
			pauses = append(pauses, t.crashUnderSends())
		})
	}
	t.classicPauses = pauses
	t.within("the median pause of sends at a proxy", rig.Percentile(pauses, 50), medianOfCrashes)
	t.within("the 95th percentile of those pauses", rig.Percentile(pauses, 95), mostCrashes)
}

// crashUnderSends returns the longest time between two confirmed sends. None may fail.
func (t *trial) crashUnderSends() time.Duration {
	ctx, disconnect := context.WithCancel(t.ctx)
	defer disconnect()
	old, proxy := t.role(0), t.Nodes[t.role(1+rand.N(t.copies-1))].ProxyAddr
	p := &light.Producer{
		Conns: []*light.Conn{light.NewConn(ctx, proxy)}, Topics: []string{classicTopic}, Queues: queues, Body: 128,
		Timeout: classicTimeout,
	}
	t.await("a send at the proxy", func() bool { return p.Send() == nil })
	var (
		sends     rig.Load
		confirmed rig.Meter
		failure   error
	)
	confirmed.Mark()
	sends.Repeat(ctx, classicPace, func(context.Context) {
		if err := p.Send(); err != nil {
			failure = err
		} else {
			confirmed.Mark()
		}
	})
	defer t.inflict(crashed, old)()
	t.awaitSuccessor(old)
	enough := confirmed.Progress().Events + 10
	t.await("further sends at the proxy", func() bool { return confirmed.Progress().Events >= enough })
	sends.Stop()
	if failure != nil && !t.noisy() {
		t.bad.Add("a send has failed at a healthy proxy: %v", failure)
	}
	t.log.Printf("sends at the proxy have paused for %v", confirmed.Progress().Pause)
	return confirmed.Progress().Pause
}

// endInAnyOrder kills or stops all three voters of a settled group, in each order, and about as far apart as an
// election takes. They start in a random order, and have to return without an operator.
func endInAnyOrder(t *trial) {
	for _, h := range []harm{dead, stopped} {
		for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
			t.step(bounds{changes: 3, pause: replaced}, func() {
				t.wait(settleTime)
				voters := []int{t.role(0), t.role(1), t.role(2)}
				if t.witness != nil {
					voters[2] = witnessID
				}
				var starts []func()
				for _, i := range order {
					starts = slices.Insert(starts, rand.N(len(starts)+1), t.inflict(h, voters[i]))
					t.wait(rand.N(medianOfCrashes / 2))
				}
				for _, start := range starts {
					start()
				}
			})
		}
	}
}
