package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rocketmq"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const (
	idleQueues    = 100 // each waiting client has one request at each of them
	idleGroups    = 50
	steadyRate    = 200 // sends a second
	timeAlone     = 10 * time.Second
	wakeWithin    = 10 * time.Second
	rocketVersion = "5.5.0"
	warmUp        = time.Minute // of RocketMQ, for its compilers
)

// crowd is a kind of clients that wait at the idle topic.
type crowd struct {
	name    string
	clients int
	wait    time.Duration // of one request
	woken   int           // deliveries of one message
	classic bool
	start   func(ctx context.Context, addr string, i int, all *light.Audience) error
}

func groupOf(client int) string { return fmt.Sprint("idle-", client%idleGroups) }

// idleConsumer starts a broadcasting consumer of the first queues of the idle topic, which are empty.
func idleConsumer(conn *light.Conn, i, queues int, firstWait time.Duration, all *light.Audience) error {
	c := &light.Consumer{
		Conn: conn, ID: fmt.Sprint("client-", i), Group: groupOf(i), Topic: idleTopic, Queues: queues,
		From: make([]int64, queues), FirstWait: firstWait, Audience: all,
	}
	if err := c.Join(); err != nil {
		return err
	}
	c.Start()
	return nil
}

func parkedPulls(count int) crowd {
	return crowd{
		name: "pulls", clients: count / idleQueues, wait: light.PullWait, woken: count / idleQueues, classic: true,
		start: func(ctx context.Context, addr string, i int, all *light.Audience) error {
			return idleConsumer(light.NewConn(ctx, addr), i, idleQueues, 0, all)
		},
	}
}

func idleReceives(count int) crowd {
	clients := count / idleQueues
	return crowd{
		name: "receives", clients: clients, wait: light.ReceiveWait, woken: min(clients, idleGroups),
		start: func(ctx context.Context, addr string, i int, all *light.Audience) error {
			r := &light.Receiver{
				ID: fmt.Sprint("client-", i), Group: groupOf(i), Topic: idleTopic, Queues: idleQueues, Audience: all,
			}
			go r.Run(ctx, addr)
			return nil
		},
	}
}

// waited is what a server has done beside a crowd.
type waited struct {
	alone, beside, requests light.Counts
	held, woken, early      int
	undelivered             int // of the steady sender's messages
}

func (r *run) besideWaiting(ctx context.Context, l *cluster.Launcher, c crowd) {
	var rocketP99 time.Duration
	if r.rocketMQ && c.classic {
		rocketP99 = r.onRocketMQ(ctx, l, c)
	}
	r.onSite(ctx, l, 1, 0, func(s *site) {
		w := r.playCrowd(ctx, s.proxy(), c, s.memory, func(load func()) { s.profiled(ctx, c.wait, load) })
		want, alone, beside := c.clients*idleQueues, w.alone.Percentile(99), w.beside.Percentile(99)
		// A few requests are always on their way between an empty answer and the next try.
		r.Check(c.name+": waiting at the end", w.held, fmt.Sprint("98 % of ", want), w.held*100 >= want*98)
		r.Check(c.name+": answered early and empty", w.early, "1 % at most", w.early*100 <= want)
		r.checkFailures(c.name+": refused requests", w.requests)
		r.checkFailures(c.name+": failed sends without them", w.alone)
		r.checkFailures(c.name+": failed sends beside them", w.beside)
		r.Check(c.name+": confirmed but not delivered", w.undelivered, "0", w.undelivered == 0)
		r.Check(c.name+": woken by one message", w.woken, fmt.Sprint(c.woken), w.woken >= c.woken)
		r.Note(c.name+": p50 of a send, without and beside them", "%v, %v",
			rounded(w.alone.Percentile(50)), rounded(w.beside.Percentile(50)))
		r.Note(c.name+": p99 of a send without them", "%v", rounded(alone))
		bound := max(2*alone, rocketP99)
		r.Check(c.name+": p99 of a send beside them", rounded(beside), fmt.Sprint("<= ", rounded(bound)),
			0 < beside && beside <= bound)
	})
}

func rounded(d time.Duration) time.Duration { return d.Round(10 * time.Microsecond) }

func (r *run) checkFailures(what string, c light.Counts) {
	r.Check(what, c.Failed, "0", c.Failed == 0)
	if c.Failed > 0 {
		r.Say("%s, the first one: %v", what, c.FirstError)
	}
}

// playCrowd times a steady sender without and beside a crowd. It calls around with the second of these loads.
func (r *run) playCrowd(
	ctx context.Context, addr string, c crowd, memory func() string, around func(load func()),
) (w waited) {
	ctx, leave := context.WithTimeout(ctx, 2*cluster.Patience)
	defer leave()
	var listener, all light.Audience
	sender := newProducer(liveTopic, liveQueues, 1<<10, light.NewConn(ctx, addr))
	awaitSend(ctx, sender)
	consumer := &light.Consumer{
		Conn: light.NewConn(ctx, addr), ID: liveTopic, Group: liveTopic, Topic: liveTopic, Queues: liveQueues,
		Since: time.Now(), Audience: &listener,
	}
	must.Do(consumer.Join())
	consumer.Start()
	sender.PaceFor(ctx, steadyRate, time.Second) // makes the files of the queues
	first := sender.Take()
	r.Say("timing the sender alone for %v", timeAlone)
	sender.PaceFor(ctx, steadyRate, timeAlone)
	w.alone = sender.Take()

	stop := every(ctx, progressEvery, func() { r.Say("%d %s wait; %s", all.Waiting.Load(), c.name, memory()) })
	defer stop()
	// The clients come over the time for which a request waits, so their requests are renewed at a steady rate.
	began := time.Now()
	inParallel(c.clients, func(i int) error {
		backoff.Sleep(ctx, time.Until(began.Add(c.wait*time.Duration(i)/time.Duration(c.clients))))
		if err := c.start(ctx, addr, i, &all); err != nil {
			all.Fail(err)
		}
		return ctx.Err()
	})
	r.Say("timing the sender beside the %s for %v", c.name, c.wait+time.Second)
	around(func() { sender.PaceFor(ctx, steadyRate, c.wait+time.Second) })
	w.beside, w.held, w.early = sender.Take(), int(all.Waiting.Load()), int(all.Early.Load())

	newProducer(idleTopic, 1, 8, sender.Conns...).Flood(ctx, 1, 1, sendTimeout)
	confirmed := first.Good + w.alone.Good + w.beside.Good
	_ = wait.Limit{Patience: wakeWithin, Pause: 10 * time.Millisecond}.Until(ctx, "deliveries", func() bool {
		return all.Good() >= c.woken && listener.Good() >= confirmed
	}) // the verdict says what is missing
	w.requests, w.undelivered = all.Take(), max(0, confirmed-listener.Good())
	w.woken = w.requests.Good
	return w
}

// onRocketMQ plays a classic crowd on one broker of RocketMQ, and returns the p99 of a send beside it.
func (r *run) onRocketMQ(ctx context.Context, l *cluster.Launcher, c crowd) time.Duration {
	r.Say("starting RocketMQ %s", rocketVersion)
	must.Do(rocketmq.Installed())
	ports, dir := spawn.NewPorts(), l.Dir+"/rocketmq"
	defer ports.Release()
	defer os.RemoveAll(dir) //nolint:errcheck // the end of the run removes what is left
	port := must.Get(ports.Take(rocketmq.BrokerPorts))
	cmd := rocketmq.Resolve(ctx, dir, rocketVersion).Broker(dir, dir+"/store", port, rocketmq.Recommended,
		"bindAddress=127.0.0.1", "timerWheelEnable=false", "diskMaxUsedSpaceRatio=95")
	broker := must.Get(spawn.Start("rocketmq", l.Dir+"/rocketmq.log", cmd))
	defer broker.Kill() //nolint:errcheck // it may have ended by itself
	ctx, cancel := context.WithTimeout(ctx, 3*cluster.Patience)
	defer cancel()
	must.Do(broker.Printed(ctx, rocketmq.Ready))
	addr, _ := rocketmq.Addresses(port)
	conn := light.NewConn(ctx, addr)
	must.Do(errors.Join(conn.CreateTopic(liveTopic, liveQueues), conn.CreateTopic(idleTopic, idleQueues),
		conn.CreateTopic("warm-up", liveQueues)))
	r.Say("warming it up for %v", warmUp)
	newProducer("warm-up", liveQueues, 1<<10, conn).Flood(ctx, 64, math.MaxInt, warmUp)
	syscall.Sync() // else the disk would write the warm-up's files during the measurement
	w := r.playCrowd(ctx, addr, c, func() string { return "on RocketMQ" }, func(load func()) { load() })
	r.Note(c.name+": RocketMQ's p99, without and beside them", "%v, %v",
		rounded(w.alone.Percentile(99)), rounded(w.beside.Percentile(99)))
	r.Note(c.name+": at RocketMQ", "%d wait, %d were refused, %d sends failed", w.held, w.requests.Failed, w.beside.Failed)
	return w.beside.Percentile(99)
}
