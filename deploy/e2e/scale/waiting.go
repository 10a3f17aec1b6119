package scale

import (
	"context"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

const (
	idleQueues = 100 // each waiting client has one request at each of them
	idleGroups = 50
	steadyRate = 200 // sends a second
	timeAlone  = 10 * time.Second
	wakeWithin = 10 * time.Second
)

// waited is what a server has done beside a crowd.
type waited struct {
	alone, beside light.Counts
	crowd         crowdReport // after the message that wakes it
	held, early   int         // before that message
	undelivered   int         // of the steady sender's messages
}

// addresses says where the steady sender and the crowd connect.
type addresses struct{ sender, crowd string }

func (r *run) besideWaiting(ctx context.Context, l *cluster.Launcher, c crowd) {
	var rocketP99 time.Duration
	if r.rocketMQ {
		rocketP99 = r.rocketMQBound(ctx, l, c)
	}
	r.onSite(ctx, l, 1, 0, func(s *site) {
		at := addresses{sender: s.proxy(), crowd: s.proxy()}
		w := r.playCrowd(ctx, l, at, c, s.memory, func(load func()) { s.profiled(ctx, c.wait, load) })
		want, alone, beside := c.clients*idleQueues, w.alone.Percentile(99), w.beside.Percentile(99)
		// A few requests are always on their way between an empty answer and the next try.
		r.Check(c.name+": waiting at the end", w.held, fmt.Sprint("98 % of ", want), w.held*100 >= want*98)
		r.Check(c.name+": answered early and empty", w.early, "1 % at most", w.early*100 <= want)
		r.Check(c.name+": refused requests", w.crowd.Failed, "0", w.crowd.Failed == 0)
		if w.crowd.Failed > 0 {
			r.Say("the first refusal: %s", w.crowd.FirstError)
		}
		r.checkFailures(c.name+": failed sends without them", w.alone)
		r.checkFailures(c.name+": failed sends beside them", w.beside)
		r.Check(c.name+": confirmed but not delivered", w.undelivered, "0", w.undelivered == 0)
		r.Check(c.name+": woken by one message", w.crowd.Delivered, fmt.Sprint(c.woken), w.crowd.Delivered >= c.woken)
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
	ctx context.Context, l *cluster.Launcher, at addresses, c crowd, memory func() string, around func(load func()),
) (w waited) {
	ctx, leave := context.WithTimeout(ctx, 2*cluster.Patience)
	defer leave()
	var listener light.Audience
	sender := newProducer(liveTopic, liveQueues, 1<<10, light.NewConn(ctx, at.sender))
	awaitSend(ctx, sender)
	consumer := &light.Consumer{
		Conn: light.NewConn(ctx, at.sender), ID: liveTopic, Group: liveTopic, Topic: liveTopic, Queues: liveQueues,
		Since: time.Now(), Audience: &listener,
	}
	must.Do(consumer.Join())
	consumer.Start()
	sender.PaceFor(ctx, steadyRate, time.Second) // makes the files of the queues
	first := sender.Take()
	r.Say("timing the sender alone for %v", timeAlone)
	sender.PaceFor(ctx, steadyRate, timeAlone)
	w.alone = sender.Take()

	p := c.spawn(at.crowd, l.Dir+"/crowd.log")
	defer p.Kill() //nolint:errcheck // report says if it has ended by itself
	defer every(ctx, progressEvery, func() { r.Say("%d %s wait; %s", p.last.Load().Waiting, c.name, memory()) })()
	must.Do(wait.Limit{Patience: cluster.Patience, Pause: reportEvery}.Until(ctx, "the start of the crowd", func() bool {
		return p.report().Started
	}))
	r.Say("timing the sender beside the %s for %v", c.name, c.wait+time.Second)
	around(func() { sender.PaceFor(ctx, steadyRate, c.wait+time.Second) })
	w.beside, w.held, w.early = sender.Take(), p.report().Waiting, p.report().Early

	newProducer(idleTopic, 1, 8, sender.Conns...).Flood(ctx, 1, 1, sendTimeout)
	confirmed := first.Good + w.alone.Good + w.beside.Good
	_ = wait.Limit{Patience: wakeWithin, Pause: reportEvery}.Until(ctx, "deliveries", func() bool {
		return p.report().Delivered >= c.woken && listener.Good() >= confirmed
	}) // the verdict says what is missing
	w.crowd, w.undelivered = p.report(), max(0, confirmed-listener.Good())
	return w
}
