package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
)

const (
	steadyTopic, fanTopic, crowdTopic = "steady", "fan", "crowd"

	steadyRate = 500 // messages a second
	// fanRate is low enough that no server falls behind: it would then deliver several messages in one pull.
	fanGroups, fanRate        = 100, 40
	crowdClients, crowdGroups = 2000, 50
	// crowdTime is the period in which RocketMQ looks for parked pulls whose time is over.
	crowdTime = 5 * time.Second
)

// join connects so many consumers, which describe fills in. They have not started to pull.
func (s *site) join(ctx context.Context, count int, describe func(i int, c *light.Consumer)) []*light.Consumer {
	all := make([]*light.Consumer, count)
	var joining errgroup.Group
	joining.SetLimit(8)
	for i := range all {
		all[i] = &light.Consumer{Conn: s.conn(ctx), ID: fmt.Sprint("client-", i), Queues: queuesOfLoad}
		describe(i, all[i])
		joining.Go(all[i].Join)
	}
	must.Do(joining.Wait())
	return all
}

func start(all []*light.Consumer) {
	for _, c := range all {
		c.Start()
	}
}

// broadcast is a sender, and groups that each read all its messages as they come.
type broadcast struct {
	sender   *light.Producer
	groups   int
	audience light.Audience
}

// startBroadcast returns when each group has had a new message from each queue, and so waits at the end of the topic.
func (s *site) startBroadcast(ctx context.Context, topic string, groups int) *broadcast {
	b := &broadcast{sender: s.producer(ctx, 1, topic), groups: groups}
	since := time.Now()
	start(s.join(ctx, groups, func(i int, c *light.Consumer) {
		c.Group, c.Topic, c.Since, c.Audience = fmt.Sprint(topic, i), topic, since, &b.audience
	}))
	b.sender.Flood(ctx, 1, queuesOfLoad, lightTimeout)
	b.outcome(ctx)
	return b
}

// outcome waits until each group has all messages that were confirmed since the last call.
func (b *broadcast) outcome(ctx context.Context) (sends, deliveries light.Counts) {
	sends = allGood("sends", b.sender.Take())
	want := sends.Good * b.groups
	late := wait.Limit{Patience: 2 * lightTimeout, Pause: time.Millisecond}.Until(ctx, "the deliveries", func() bool {
		return b.audience.Good() >= want
	})
	deliveries = allGood("deliveries", b.audience.Take())
	must.Dof(late, "%d of %d messages have come", deliveries.Good, want)
	return sends, deliveries
}

// times returns the figures of all sends since the last call.
func (b *broadcast) times(ctx context.Context) figures {
	sends, deliveries := b.outcome(ctx)
	return figures{
		"done": float64(deliveries.Good), p50: micros(sends, 50), p99: micros(sends, 99),
		listenerP99: micros(deliveries, 99),
	}
}

// release sends a message to each queue of a topic whose consumers have left. RocketMQ keeps their pulls parked until
// then, and would answer them during the measurement of another server.
func (s *site) release(ctx context.Context, topic string) {
	p := s.producer(ctx, 1, topic)
	p.Flood(ctx, 1, queuesOfLoad, lightTimeout)
	allGood("sends that release parked pulls", p.Take())
}

// fanOut measures deliveries to many groups.
func fanOut(ctx context.Context, t trial) figures {
	connected, leave := context.WithCancel(ctx)
	defer leave()
	b := t.site.startBroadcast(connected, fanTopic, fanGroups)
	t.site.settle(ctx)
	got := t.watched(func() figures {
		b.sender.PaceFor(ctx, fanRate, t.length)
		return b.times(ctx)
	})
	leave()
	t.site.release(ctx, fanTopic)
	return got
}

// besideCrowd measures a steady sender beside clients whose pulls are parked at each queue of an idle topic.
func besideCrowd(ctx context.Context, t trial) figures {
	connected, leave := context.WithCancel(ctx)
	defer leave()
	var crowd light.Audience
	ends := must.Get(t.site.conn(connected).Ends(crowdTopic, queuesOfLoad))
	start(t.site.join(connected, crowdClients, func(i int, c *light.Consumer) {
		c.Group, c.Topic, c.From, c.Audience = fmt.Sprint(crowdTopic, i%crowdGroups), crowdTopic, ends, &crowd
		c.FirstWait = time.Second + light.PullWait*time.Duration(i)/crowdClients
	}))
	must.Sleep(ctx, time.Second) // from now on, pulls end and are renewed at a steady rate
	b := t.site.startBroadcast(connected, steadyTopic, 1)
	t.length = crowdTime
	got := t.watched(func() figures {
		b.sender.PaceFor(ctx, steadyRate, t.length)
		return b.times(ctx)
	})
	pulls := crowd.Take()
	if got[refusedPulls] = float64(pulls.Failed); pulls.Failed > 0 {
		t.v.say("%s: the first refused pull: %v", t.name, pulls.FirstError)
	}
	leave()
	t.site.release(ctx, crowdTopic)
	return got
}
