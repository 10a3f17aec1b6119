package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
)

// This file has the steps of an ordinary day in which a routine command or a rollout must hide no message.

const queuesStep, filterStep, quotaStep = "fewer-queues", "wider-filter", "one-way-quota"

// lowerQueues gives topics more queues, and later takes most of these away. Delayed messages, open transactions and the
// classic producers' old routes then still lead there. Most groups have lag there, and return only much later.
func (e *episode) lowerQueues(ctx context.Context, g *world.Group) impact {
	const most, lagTime, absence = 2 * queues, 20 * time.Second, 100 * time.Second
	streams := slices.DeleteFunc(changedStreams(), func(s apps.Stream) bool { return s.Type == v2.MessageType_LITE })
	e.setQueues(ctx, streams, most)
	for _, s := range streams {
		e.allowRebalance(s)
	}
	time.Sleep(newQueueTime)
	for i, s := range streams {
		if i == 0 || e.dice.IntN(3) > 0 {
			e.sendAway(queuesStep, s, absence)
		}
	}
	back := time.Now().Add(absence)
	time.Sleep(lagTime)
	wanted := 1 + e.dice.Int32N(queues)
	e.setQueues(ctx, streams, wanted)
	var drains sync.WaitGroup
	for _, s := range streams {
		for _, b := range e.cluster.Brokers() {
			drains.Go(func() { e.awaitDrain(ctx, b, s, most, wanted, back.Add(longestBound)) })
		}
	}
	time.Sleep(e.between(0, absence-lagTime-noticeTime))
	cost := e.promoteHalfTheTime(ctx, g)
	time.Sleep(time.Until(back))
	drains.Wait()
	e.awaitClients(newQueueTime)
	return cost
}

func (e *episode) setQueues(ctx context.Context, streams []apps.Stream, n int32) {
	e.countCase("changes of queues", "gives %d topics %d queues", len(streams), n)
	for _, s := range streams {
		topic := &config.Topic{Name: s.Topic, ReadQueues: n, WriteQueues: n}
		if err := e.updateQueues(ctx, topic); err != nil {
			e.reportf(judge.CallFails, "give %s %d queues: %v", s.Topic, n, err)
		}
	}
}

// awaitDrain returns when a broker group serves only the wanted queues of a topic. That must be so by a deadline.
func (r *run) awaitDrain(ctx context.Context, b *admin.Broker, s apps.Stream, served, wanted int32, end time.Time) {
	for ; served > wanted; time.Sleep(time.Second) {
		var topic *config.Topic
		tables, err := b.Config()
		if err == nil {
			topic, err = tables.Topics().Get(ctx, s.Topic)
		}
		if now := config.ServedQueues(topic); err == nil && now != served {
			r.logf("operator", "sees that %s serves %d queues of %s", b.Name, now, s.Topic)
			if served = now; r.apps.Members(s.Topic) > 1 {
				r.allowRebalance(s)
			}
		} else if time.Now().After(end) {
			r.reportf(judge.LagStays, "%s still serves %d queues of %s; the error: %v", b.Name, served, s.Topic, err)
			return
		}
	}
}

// allowRebalance is called when a topic's routes have got other read queues. Each classic member learns of that with
// its own next route, and several members divide the queues in different ways until all have.
func (r *run) allowRebalance(s apps.Stream) {
	if !s.Classic {
		return
	}
	a := judge.Allowance{Step: queuesStep, Topic: s.Topic, At: time.Now(), Waits: newQueueTime}
	if r.apps.Members(s.Topic) > 1 {
		a.Repeats = impact{membersChange: true}.repeats(s)
	}
	r.history.Allow(a)
}

// widenFilters lets members with an old and a wider filter run side by side, and then replaces the old ones.
func (e *episode) widenFilters(ctx context.Context, g *world.Group) (cost impact) {
	const sideBySide = 40 * time.Second
	over := e.apps.RollOut(ctx, func() {
		e.logFault("FAULT", "%d groups have a new member with a wider filter", len(e.apps.Widened()))
		time.Sleep(sideBySide / 2)
		cost = e.promoteHalfTheTime(ctx, g)
		time.Sleep(sideBySide / 2)
		for _, s := range e.apps.Widened() {
			for turn := range time.Duration(apps.MostMembers + 1) {
				stop := impact{at: time.Now().Add(turn * apps.RolloutPause), membersChange: true}
				e.history.Allow(stop.allowance(filterStep, s))
			}
		}
	})
	e.awaitClients(time.Until(over.Add(-classicMoveTime))) // Each step is followed by that time.
	return cost
}

// exceedQuotas has a one-way producer of each classic family send a burst that is 4 to 40 s of its account's quota.
func (e *episode) exceedQuotas(ctx context.Context, _ *world.Group) impact {
	const quota = 20
	cost, topic := impact{at: time.Now()}, fmt.Sprint("one-way-", e.number)
	if _, err := e.cluster.TopicTable().Create(ctx, newTopic(topic), admin.ChangeOptions{}); err != nil {
		e.reportf(judge.CallFails, "create %s: %v", topic, err)
		return cost
	}
	var all sync.WaitGroup
	defer all.Wait()
	for _, family := range []string{"java", "go"} {
		name := topic + "-" + family
		account := remoting.Credentials{AccessKey: name, SecretKey: "the secret of " + name}
		b := apps.OneWayBurst{Topic: topic, Go: family == "go", Account: account}
		for n := range quota * (4 + e.dice.IntN(37)) {
			b.IDs = append(b.IDs, fmt.Sprint(name, "-", n))
		}
		all.Go(func() {
			if err := e.exceedQuota(ctx, b, quota); err != nil {
				e.reportf(judge.CallFails, "make one-way sends as %s: %v", name, err)
			}
		})
	}
	return cost
}

// exceedQuota creates the account of a burst with a quota of messages a second, and judges the burst.
func (r *run) exceedQuota(ctx context.Context, b apps.OneWayBurst, quota int) error {
	rule := &config.Rule{Resource: "Topic:" + b.Topic, Actions: []string{"Pub"}}
	change := creation(b.Account.AccessKey, b.Account.SecretKey, rule)
	change.GetCreate().Account.Quota = &configsyncv1.Quota{SendMessages: int64(quota)}
	if err := changeRights(ctx, r.cluster, change); err != nil {
		return err
	}
	time.Sleep(changeSpread)
	needed := time.Duration(len(b.IDs)) * time.Second / time.Duration(quota)
	r.countCase("one-way bursts over a quota", "%s sends what its quota allows in %v", b.Account.AccessKey, needed)
	var failures []error
	storedAfter := func(pause time.Duration) (ids []string) {
		time.Sleep(pause)
		for _, broker := range r.cluster.Brokers() {
			failures = append(failures, readTopic(ctx, broker, b.Topic, func(e entry) { ids = append(ids, e.id) }))
		}
		return ids
	}
	err := r.apps.SendOneWay(ctx, b, func() {
		// Each proxy counts by itself, and allows a burst of one second.
		early := storedAfter(needed/time.Duration(len(r.world.Groups))/2 - time.Second)
		r.report(judge.CheckOneWay(b.IDs, early, storedAfter(needed+r.clientPause()))...)
	})
	return errors.Join(append(failures, err)...)
}
