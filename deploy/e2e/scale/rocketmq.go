package scale

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
)

const rocketVersion, warmUpTopic = "5.5.0", "warm-up"

// rocketMQBound returns RocketMQ's p99 of a send beside a crowd. A crowd that it cannot hold is halved, at most twice,
// which only makes the bound stricter.
func (r *run) rocketMQBound(ctx context.Context, l *cluster.Launcher, c crowd) time.Duration {
	for range 3 {
		if p99 := r.onRocketMQ(ctx, l, c); p99 > 0 {
			return p99
		}
		c.clients = (c.clients + 1) / 2
		c.woken = min(c.woken, c.clients)
	}
	return 0
}

// onRocketMQ plays a crowd on one broker of RocketMQ, and returns the p99 of a send beside it, or 0 if the broker has
// not held the crowd. For a crowd of gRPC clients the broker has the proxy in its process.
func (r *run) onRocketMQ(ctx context.Context, l *cluster.Launcher, c crowd) time.Duration {
	r.Say("starting RocketMQ %s", rocketVersion)
	ctx, cancel := context.WithTimeout(ctx, rocketWarmUp+3*cluster.Patience)
	defer cancel()
	dir := fmt.Sprint(l.Dir, "/rocketmq-", c.clients)
	resolve := rocketmq.ResolveProxy
	if c.classic {
		resolve = rocketmq.Resolve
	}
	servers := resolve(ctx, dir, rocketVersion).Servers(dir)
	defer os.RemoveAll(servers.Store("broker")) //nolint:errcheck // the end of the scene removes what is left
	defer servers.Close()
	// The limits on waiting receives are lifted: by default RocketMQ keeps only 1,024 of a group.
	settings := []string{
		"bindAddress=127.0.0.1", "diskMaxUsedSpaceRatio=95",
		fmt.Sprint("timerWheelEnable=", !c.classic), // it refuses receives without its timer
		fmt.Sprint("popPollingSize=", 2*crowdReceives), fmt.Sprint("maxPopPollingSize=", 2*crowdReceives),
	}
	var broker *rocketmq.Server
	if c.classic {
		broker = servers.StartBroker(ctx, "broker", rocketmq.Recommended, settings...)
	} else {
		servers.StartNameServer(ctx, rocketmq.Quick)
		broker = servers.StartBrokerWithProxy(ctx, "broker", rocketmq.Recommended, settings...)
	}
	servers.Await(ctx)
	r.warm(ctx, light.NewConn(ctx, broker.Addr))
	at := addresses{sender: broker.Addr, crowd: cmp.Or(broker.Endpoint, broker.Addr)}
	w := r.playCrowd(ctx, l, at, c, func() string { return "on RocketMQ" }, func(load func()) { load() })
	r.Note(c.name+": RocketMQ's p99, without and beside them", "%v, %v",
		rounded(w.alone.Percentile(99)), rounded(w.beside.Percentile(99)))
	r.Note(c.name+": at RocketMQ", "%d wait, %d were refused, %d sends failed", w.held, w.crowd.Failed, w.beside.Failed)
	if w.crowd.Failed > 0 {
		r.Say("RocketMQ's first refusal: %s", w.crowd.FirstError)
	}
	if w.held*100 < c.clients*idleQueues*98 || w.crowd.Failed > 0 {
		r.Note(c.name+": RocketMQ's p99 is no bound", "it has not held as many requests")
		return 0
	}
	return w.beside.Percentile(99)
}

// warm makes the topics and groups at RocketMQ, and gives its compilers work and time.
func (r *run) warm(ctx context.Context, conn *light.Conn) {
	must.Do(errors.Join(conn.CreateTopic(liveTopic, liveQueues), conn.CreateTopic(idleTopic, idleQueues),
		conn.CreateTopic(warmUpTopic, liveQueues)))
	for i := range idleGroups { // its proxy creates none
		must.Do(conn.CreateGroup(groupOf(i)))
	}
	r.Say("warming it up for %v", rocketWarmUp)
	newProducer(warmUpTopic, liveQueues, 1<<10, conn).Flood(ctx, 64, math.MaxInt, rocketWarmUp)
	syscall.Sync() // else the disk would write the warm-up's files during the measurement
}
