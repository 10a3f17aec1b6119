package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// The loads of this file meet distance in ways that the light applications do not. They come last in a run, as their
// records would make each later restore and restart cost more CPU time.

const (
	rushTopic, backlogTopic = "rush", "backlog"
	// A rush lasts for 4 s.
	rushSends, rushPause = 800, 5 * time.Millisecond
	// A proxy makes parallelReads for a connection at a time. A pull may take pullTrips to the master.
	parallelReads, pullTrips = 8, 1.2
	// recordOverhead is the most bytes that a message of a backlog needs on a link, beside its body.
	recordOverhead = 500
	// lightRate is more bytes a second than the nodes send to all proxies without a backlog.
	lightRate = 200e3
	// A backlog is sent with fillRate bytes a second, which leaves room on each link.
	fillRate, parallelPuts = 1e6, 32
)

// playLoads reports whether the cluster has recovered. The tiny maxLogSize and quota of some runs have no room for them.
func (r *run) playLoads(ctx context.Context) bool {
	var steps []step
	switch {
	case r.Overload:
		steps = r.overload.steps()
	case r.Crowd:
		steps = []step{{crowdTopic, (*episode).playCrowd}}
	case r.conditions.far && (r.Ordinary || !r.world.Retention.Removes()) && !r.world.Quota:
		steps = []step{{rushTopic, (*episode).rush}, {backlogTopic, (*episode).readBacklog}}
	}
	for _, s := range steps {
		play := (*episode).playLoad
		if r.Ordinary {
			play = (*episode).playStep
		}
		if !play(r.newEpisode(0), ctx, s) {
			return false
		}
	}
	return true
}

// playLoad is playStep for a full simulation, which has no allowances.
func (e *episode) playLoad(ctx context.Context, s step) bool {
	time.Sleep(noticeTime)
	e.countCase("steps: "+s.name, "the step %s begins", s.name)
	if s.play(e, ctx, e.world.Groups[0]); !e.recover(ctx, nil) {
		return false
	}
	e.settle()
	return true
}

// createLoadTables creates a topic and a consumer group of the same name in one broker group, which it returns.
func (r *run) createLoadTables(ctx context.Context, g *world.Group, name string, queues int) (*admin.Broker, error) {
	b := r.cluster.Brokers()[slices.Index(r.world.Groups, g)]
	tables, err := b.Config()
	if err != nil {
		return nil, err
	}
	topic := &config.Topic{Name: name, ReadQueues: int32(queues), WriteQueues: int32(queues)}
	_, topicErr := tables.Topics().Create(ctx, topic, nil)
	_, groupErr := tables.Groups().Create(ctx, &config.Group{Name: name}, nil)
	time.Sleep(calmTime)
	return b, errors.Join(topicErr, groupErr)
}

// rush disturbs a master while many sends to one queue are under way.
func (e *episode) rush(ctx context.Context, g *world.Group) impact {
	cost, mayFail := impact{at: time.Now()}, 0
	var sends []judge.RushedSend
	b, err := e.createLoadTables(ctx, g, rushTopic, 1)
	if err == nil {
		sends, err = e.apps.Rush(ctx, rushTopic, rushSends, rushPause, func() {
			began, isFalseDeath := time.Now(), false
			time.Sleep(e.between(time.Second, 2*time.Second))
			if cost, isFalseDeath = e.disturbRush(ctx, g); isFalseDeath { // The sends up to its end may fail.
				mayFail = int(time.Since(began)/rushPause) + 1
			}
		})
	}
	var queue []int
	if err == nil && e.recover(ctx, nil) {
		time.Sleep(calmTime) // The reader may ask a slave that the last sends have not waited for.
		err = readTopic(ctx, b, rushTopic, func(stored entry) {
			number, _ := strconv.Atoi(stored.id) // The message of a wrong body counts as lost.
			queue = append(queue, number)
		})
		e.report(judge.CheckRush(sends, queue, mayFail)...)
	}
	if err != nil {
		e.reportf(judge.CallFails, "make overlapping sends: %v", err)
	}
	return cost
}

// disturbRush plays an event after which a proxy has to repeat its sends.
func (e *episode) disturbRush(ctx context.Context, g *world.Group) (_ impact, isFalseDeath bool) {
	master := e.now.viewOf(g).master
	var others []*simnet.Host
	for _, m := range without(e.world.Machines, master) {
		others = append(others, m.Host)
	}
	switch choice, separate := e.dice.IntN(4), e.Form == world.Services; {
	case choice == 1 && e.Layout.Failover && separate:
		return e.crashAndReturn(master), false
	case choice > 0 && e.Layout.Failover && !e.Ordinary && (choice == 2 || !separate):
		h := e.harmLinks(master.Name+" lives, and a firewall rejects its connections", master, others, rejectBothWays(master))
		time.Sleep(e.between(100*time.Millisecond, time.Second))
		e.heal(h)
		return impact{}, true
	case separate && (choice > 0 || e.dice.IntN(2) == 0):
		return e.resetProxies(master), false
	default:
		return e.promoteSlave(ctx, g), false
	}
}

// resetProxies may lose answers that hand messages out, as the crash of a proxy does.
func (e *episode) resetProxies(master *world.Machine) impact {
	h := e.begin("the connections of the proxies to "+master.Name+" are reset", master)
	h.heal = func() {}
	for _, proxy := range e.world.Proxies {
		proxy.Host.Reset(master.Host)
	}
	e.heal(h)
	return impact{at: time.Now(), how: crashes, proxy: true}
}

// readBacklog lets a consumer of hundreds of queues catch up, which no other application may notice. Mostly the round
// trips limit its speed, and now and then the rate of a link.
func (e *episode) readBacklog(ctx context.Context, g *world.Group) impact {
	cost := impact{at: time.Now()}
	backlog := apps.Backlog{Topic: backlogTopic, PerQueue: 8, PerPull: 2, Passes: 1}
	queues, size := 384+e.dice.IntN(129), 100
	if e.dice.IntN(3) == 0 && e.proxyTrip() > e.conditions.zone {
		backlog.PerQueue, backlog.PerPull, backlog.Passes, queues, size = 32, 32, 4, 128, 7000
	}
	if err := e.fillBacklog(ctx, g, queues, backlog.PerQueue, size); err != nil {
		e.reportf(judge.CallFails, "send a backlog: %v", err)
		return cost
	}
	messages := queues * backlog.PerQueue * backlog.Passes
	rounds := messages / backlog.PerPull / parallelReads
	bytes := messages * (size + recordOverhead)
	onLink := time.Duration(bytes) * time.Second / time.Duration(e.conditions.rate)
	bound := e.clientPause() + time.Duration(pullTrips*float64(rounds))*e.proxyTrip() + onLink
	reading, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	began, before := time.Now(), e.carriedToProxies(g)
	got, wrong := e.apps.ReadBacklog(reading, backlog)
	took, carried := time.Since(began).Round(time.Millisecond), e.carriedToProxies(g)-before
	most := bytes + int(lightRate*took.Seconds())
	text := fmt.Sprintf("the consumer of %d queues has got %d of %d messages in %v, for which the links have carried "+
		"%d bytes; the bounds are %v and %d bytes", queues, got, messages, took, carried, bound.Round(time.Millisecond), most)
	if e.logFault("run", "%s", text); got < messages || carried > most {
		e.reportf(judge.ClientStalls, "%s", text)
	}
	e.report(wrong...)
	return cost
}

// carriedToProxies returns the bytes that the nodes of a broker group have sent to the proxies of other machines.
func (r *run) carriedToProxies(g *world.Group) (bytes int) {
	for _, node := range g.Nodes {
		for _, proxy := range without(r.world.Proxies, node) {
			bytes += node.Host.Carried(proxy.Host)
		}
	}
	return bytes
}

func (e *episode) fillBacklog(ctx context.Context, g *world.Group, queues, perQueue, size int) error {
	b, err := e.createLoadTables(ctx, g, backlogTopic, queues)
	if err != nil {
		return err
	}
	storages, err := b.Storage()
	if err != nil {
		return err
	}
	producer, body := storages.Producer(client.ProducerOptions{}), fmt.Appendf(nil, "%-*s", size, backlogTopic)
	var puts errgroup.Group
	puts.SetLimit(parallelPuts)
	for n := range queues * perQueue {
		puts.Go(func() error {
			m := &client.Message{Topic: backlogTopic, QueueId: new(int32(n / perQueue)), Body: body}
			if result, err := producer.Put(ctx, m); !client.Stored(result.GetStatus()) {
				return err
			}
			return nil
		})
		time.Sleep(time.Duration(size+recordOverhead) * time.Second / fillRate)
	}
	return puts.Wait()
}
