package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const (
	// linkRate is the bytes a second between the master and its slave, and linkBody the bytes of a message.
	linkRate, linkBody = 10e6, 128 << 10
	// A load lasts for linkSeconds, of which the first adaptSeconds do not count.
	linkSeconds, adaptSeconds = 23, 8
	// longestLag is how long a confirmed message may need to reach its listener.
	longestLag = 3 * time.Second
	// Two broker groups get spillFactor times the link's rate. The one with room must store leastSpilled of all bytes,
	// which it cannot do with first attempts alone.
	spillFactor, leastSpilled = 3, 0.58
)

// javaApplication is a JVM with a producer and a consumer of one of RocketMQ's Java clients.
type javaApplication struct {
	*rocketmq.Program
	process *spawn.Process
	// name is also the name of its topic and of its consumer group.
	name    string
	classic bool
}

// linkLoad is asynchronous sends, of which each application makes an equal part.
type linkLoad struct {
	name         string
	factor       float64 // times the link's rate
	applications []javaApplication
}

// offered is what the applications have counted after adaptSeconds. The lag is of all confirmed messages.
type offered struct {
	begun, confirmed, failed, unconsumed int
	lag                                  time.Duration
}

// shareOfLink returns how much of the link's rate so many messages are.
func shareOfLink(messages int) float64 {
	return float64(messages) * linkBody / linkRate / (linkSeconds - adaptSeconds)
}

func (r *run) playFullLink(ctx context.Context, l *cluster.Launcher) {
	rig.Need("java", "javac", "mvn")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	classic, grpc := r.startJava(ctx, l, "classic", clients.Classic), r.startJava(ctx, l, "grpc", clients.Java)
	both := []javaApplication{classic, grpc}
	loads := []linkLoad{
		{"classic, 1.5 times", 1.5, both[:1]}, {"gRPC, 1.5 times", 1.5, both[1:]}, {"both, 5 times", 5, both},
	}
	r.onThinPair(ctx, "link-alone", both, false, func(link *thinLink, _ []*cluster.Cluster) {
		for _, load := range loads {
			r.judgeLinkLoad("link: "+load.name, load.factor, r.offer(ctx, link, load, "async"))
		}
	})
	r.onThinPair(ctx, "link-beside", both, true, func(link *thinLink, groups []*cluster.Cluster) {
		for _, a := range both {
			r.spill(ctx, link, a, groups)
		}
	})
	if r.rocketMQ {
		r.fullLinkOnRocketMQ(ctx, l, both, loads)
	}
}

func (r *run) startJava(ctx context.Context, l *cluster.Launcher, name, client string) javaApplication {
	dir := filepath.Join(l.Dir, name)
	cmd := clients.Loads(ctx, dir, client)
	var process *spawn.Process
	program := must.Get(rocketmq.Connect(ctx, cmd, func() (err error) {
		if process, err = spawn.Start(name, dir+".log", cmd); err == nil {
			r.Cleanup(func() { _ = process.Kill() }) // The end of ctx may have ended it.
		}
		return err
	}))
	return javaApplication{program, process, name, clients.IsClassic(client)}
}

// open starts the producer and the consumer, and returns what stops them.
func (a javaApplication) open(ctx context.Context, endpoint string, bodyBytes int) (leave func()) {
	_, _, err := a.Ask(ctx, "%s %s 0 open %s %d", endpoint, a.name, a.name, bodyBytes)
	must.Do(err)
	return func() { _, _, _ = a.Ask(ctx, "- - 0 leave") } // A failure shows at the next command.
}

// onThinPair calls play with a master whose slave is behind a link, and with applications at that master's proxy. A
// second broker group has one node, and the same topics.
func (r *run) onThinPair(
	ctx context.Context, name string, applications []javaApplication, withSecond bool,
	play func(*thinLink, []*cluster.Cluster),
) {
	pair := r.Launcher(name, "a").UsualGroup(2)
	groups := []*cluster.Cluster{pair}
	if withSecond {
		l := r.Launcher(name, "b")
		pair.Broker, l.Broker = "broker-a", "broker-b"
		groups = append(groups, l.UsualGroup(1))
	}
	master := pair.Nodes[0]
	link, stop := startThinLink(ctx, master.HAAddr)
	defer stop()
	master.Set(cluster.Storage, "haAdvertise="+link.addr)
	var storages, syncs []string
	for _, g := range groups {
		for _, n := range g.Nodes {
			storages, syncs = append(storages, g.Broker+"/"+n.Addr), append(syncs, g.Broker+"/"+n.SyncAddr)
		}
	}
	master.Add(cluster.Proxy, "storages="+strings.Join(storages, ","), "configsyncs="+strings.Join(syncs, ","))
	for _, g := range slices.Backward(groups) {
		must.Do(g.Launch(ctx))
		for _, a := range applications {
			must.Do(g.AddTopic(ctx, a.name, "NORMAL"))
			must.Get(g.Config.Groups().Create(ctx, &config.Group{Name: a.name}, nil))
		}
	}
	must.Do(pair.AddProxy(ctx, master))
	for _, a := range applications {
		defer a.open(ctx, master.ProxyAddr, linkBody)()
	}
	play(link, groups)
	for _, g := range groups {
		must.Do(errors.Join(g.Deaths(), g.Close()))
		for _, n := range g.Nodes {
			must.Do(os.RemoveAll(n.Dir))
		}
	}
}

// offer plays a load behind the link. It then lifts the limit, and waits until the slave has caught up.
func (r *run) offer(ctx context.Context, link *thinLink, load linkLoad, mode string) (sum offered) {
	r.Say("offering %s the link's rate for %d s", load.name, linkSeconds)
	link.rate.Store(linkRate)
	perSecond := load.factor * linkRate / linkBody / float64(len(load.applications))
	answers := make([]string, len(load.applications))
	var asking errgroup.Group
	for i, a := range load.applications {
		asking.Go(func() (err error) {
			answers[i], _, err = a.Ask(ctx, "- - 0 offer %f %d %d %s", perSecond, linkSeconds, adaptSeconds, mode)
			return err
		})
	}
	must.Do(asking.Wait())
	for _, answer := range answers {
		var one offered
		var lagMillis int
		_, err := fmt.Sscan(answer, &one.begun, &one.confirmed, &one.failed, &one.unconsumed, &lagMillis)
		must.Dof(err, "read the answer %q", answer)
		sum.begun, sum.confirmed, sum.failed = sum.begun+one.begun, sum.confirmed+one.confirmed, sum.failed+one.failed
		sum.unconsumed, sum.lag = sum.unconsumed+one.unconsumed, max(sum.lag, time.Duration(lagMillis)*time.Millisecond)
		if one.failed > 0 {
			first := strings.Join(strings.Fields(answer)[5:], " ")
			r.Say("%d of %d sends have failed, the first with %.250s", one.failed, one.begun, first)
		}
	}
	link.rate.Store(0)
	for before := int64(-linkBody); link.carried.Load()-before >= linkBody; must.Sleep(ctx, sendTimeout) {
		before = link.carried.Load()
	}
	return sum
}

func (r *run) judgeLinkLoad(what string, factor float64, o offered) {
	r.checkOffered(what, factor, o)
	share := shareOfLink(o.confirmed)
	// A higher share would show that the slave's bytes do not pass the link.
	r.Check(what+": confirmed", fmt.Sprintf("%.2f of the link", share), fmt.Sprint(leastShare, " to 1.1"),
		leastShare <= share && share <= 1.1)
	r.checkConsumers(what, o)
}

func (r *run) checkOffered(what string, factor float64, o offered) {
	share := shareOfLink(o.begun)
	r.Check(what+": offered", fmt.Sprintf("%.2f of the link", share), fmt.Sprintf(">= %.2f", 0.95*factor),
		share >= 0.95*factor)
}

func (r *run) checkConsumers(what string, o offered) {
	r.Check(what+": confirmed and not consumed", o.unconsumed, "0", o.unconsumed == 0)
	r.Within(what+": longest time from a confirmation to the listener", o.lag, longestLag)
}

// spill offers synchronous sends to both broker groups, so that the pair gets 1.5 times its link's rate at first.
func (r *run) spill(ctx context.Context, link *thinLink, a javaApplication, groups []*cluster.Cluster) {
	written := func(g *cluster.Cluster) float64 {
		status := g.Status(ctx, 0)
		must.Hold(status != nil, "the master of %s does not answer", g.Broker)
		return float64(status.GetWatermarks().GetWrittenOffset())
	}
	full, free := written(groups[0]), written(groups[1])
	what := fmt.Sprintf("link: %s, synchronous, with a second broker group", a.name)
	load := linkLoad{fmt.Sprint(a.name, ", ", spillFactor, " times"), spillFactor, []javaApplication{a}}
	o := r.offer(ctx, link, load, "sync")
	full, free = written(groups[0])-full, written(groups[1])-free
	r.checkOffered(what, spillFactor, o)
	r.Check(what+": failed sends", o.failed, "0", o.failed == 0)
	r.Check(what+": stored there", fmt.Sprintf("%.2f of all", free/(free+full)), fmt.Sprint(">= ", leastSpilled),
		free >= leastSpilled*(free+full))
	r.checkConsumers(what, o)
}
