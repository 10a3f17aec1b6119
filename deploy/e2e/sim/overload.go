package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client/admin"
)

const (
	overloadOnceIn            = 5
	overloadTopic, burstTopic = "overload", "bursts"
	loadQueues                = 16
	// Around an overload and its bursts, the senders offer baseLoad of the capacity, at first for leadTime.
	baseLoad, leadTime = 0.3, 3 * time.Second
	// An overload is judged from settleTime after its beginning, or after the pause that its fault explains.
	overloadTime, settleTime = 20 * time.Second, 5 * time.Second
	// So much of the capacity must be confirmed, without and with a fault or a planned step.
	leastShare, leastDisturbedShare = 0.8, 0.5
	// leastFlushedShare replaces leastShare for a disk with SYNC_FLUSH. A tenth of what its log writes is no message,
	// such as the zeros ahead of small flushes.
	leastFlushedShare = 0.9 * leastShare
	// flushedShare is the part of a disk that sends get with SYNC_FLUSH. The rest goes to the other files, and to syncs.
	flushedShare = 0.8
	// A burst offers burstWork of the bottleneck's time within burstTime. The base load follows for burstPause.
	burstWork, burstTime, burstPause = 2 * time.Second, 200 * time.Millisecond, 6 * time.Second
)

// The bottlenecks have the names by which a status must call them.
const linkLimit, diskLimit = "link", "disk"

// IsOverloadRun reports whether a series that mixes its runs plays this one with an overload.
func IsOverloadRun(seed uint64, layout string, form world.Form) bool {
	return turnOf(seed, layout, form) == 0
}

// IsCrowdRun is IsOverloadRun for a crowd.
func IsCrowdRun(seed uint64, layout string, form world.Form) bool {
	return turnOf(seed, layout, form) == 1
}

// turnOf lets the combinations of layout and form take turns, from a place that the seed chooses. A layout with many
// broker groups has no turn.
func turnOf(seed uint64, layout string, form world.Form) int {
	i := slices.IndexFunc(world.Layouts(), func(l world.Layout) bool { return l.Name == layout })
	if i < 0 {
		return -1
	}
	place := i*len(world.Forms()) + slices.Index(world.Forms(), form)
	return (place + rand.New(rand.NewPCG(seed, 1)).IntN(overloadOnceIn)) % overloadOnceIn
}

// overloadPlan is what the seed has chosen for an overload run.
type overloadPlan struct {
	limit string
	// capacity is the bytes a second of the limit, and factor how many times as much is offered.
	capacity int
	factor   float64
	senders  []apps.Sender
	// syncFlush makes a disk the limit by SYNC_FLUSH, and not by maxUnflushedTime.
	syncFlush bool
	// meanwhile happens during the overload. Its name is empty if nothing does.
	meanwhile                     step
	burstsFirst, promotesInABurst bool
}

// chooseOverload has dice of its own, so that it changes no plan of faults.
func chooseOverload(o Options, stream uint64) *overloadPlan {
	dice := rand.New(rand.NewPCG(^o.Seed, ^stream))
	p := &overloadPlan{
		limit: pick(dice, []string{linkLimit, diskLimit}), capacity: pick(dice, []int{2e6, 3e6}),
		factor: pick(dice, []float64{1.5, 2, 3, 5}), syncFlush: dice.IntN(2) == 0,
		burstsFirst: dice.IntN(2) == 0, promotesInABurst: dice.IntN(2) == 0,
	}
	if o.Layout.Required == 0 { // An asynchronous master does not wait for the link.
		p.limit = diskLimit
	}
	protocols := pick(dice, [][]bool{{true}, {false}, {true, false}})
	sizes := []int{2 << 10, 16 << 10, 128 << 10, 300 << 10}
	if dice.IntN(3) > 0 {
		sizes = []int{pick(dice, sizes)}
	}
	for range 1 + dice.IntN(3) {
		for _, classic := range protocols {
			p.senders = append(p.senders, apps.Sender{Classic: classic, Size: pick(dice, sizes)})
		}
	}
	names := []string{"promote"}
	if o.Layout.Failover {
		names = append(names, "promote", "master-crash", "master-silence", "master-restart", "crash", freezeStep)
	}
	if name := pick(dice, names); dice.IntN(2) == 0 {
		steps := append(ordinarySteps(), step{freezeStep, (*episode).freezeSlave})
		p.meanwhile = steps[slices.IndexFunc(steps, func(s step) bool { return s.name == name })]
	}
	return p
}

func (p *overloadPlan) String() string {
	return fmt.Sprintf("the %s carries %d MB/s, and %v times as much is offered by %+v; meanwhile: %q; a promote in a "+
		"burst: %t", p.limit, p.capacity/1e6, p.factor, p.senders, p.meanwhile.name, p.promotesInABurst)
}

// configure leaves out the tiny maxLogSize and quota, which have no room for a load, and the local routes, which would
// lead the load's consumer over the full link.
func (p *overloadPlan) configure(cluster *world.Options) {
	cluster.Overload, cluster.Retention, cluster.Quota, cluster.LocalRoutes = true, world.NoRetention, false, false
	if p.limit == diskLimit {
		cluster.AsyncFlush, cluster.BoundsUnflushed = !p.syncFlush, !p.syncFlush
	}
}

func (p *overloadPlan) steps() []step {
	steps := []step{{overloadTopic, (*episode).overloadGroup}, {burstTopic, (*episode).offerBursts}}
	if p.burstsFirst {
		slices.Reverse(steps)
	}
	return steps
}

func (p *overloadPlan) stretch(lasts time.Duration, factor float64) apps.Stretch {
	return apps.Stretch{Lasts: lasts, Rate: factor * float64(p.capacity)}
}

const freezeStep = "freeze"

func (e *episode) freezeSlave(_ context.Context, g *world.Group) impact {
	m := pick(e.dice, without(g.Nodes, e.now.viewOf(g).master))
	cost := e.impactOf(fallsSilent, m)
	e.begin(m.Name+": SIGSTOP", m).heal = inTurn(each(m.Services, (*world.Service).Freeze)...)
	return e.comeBack(cost)
}

// overloadGroup offers a broker group more than it can carry.
func (e *episode) overloadGroup(ctx context.Context, g *world.Group) impact {
	p, cost := e.overload, impact{at: time.Now()}
	o := judge.Overload{Capacity: p.capacity, LeastShare: leastShare, Patience: e.clientPause()}
	if p.limit == diskLimit && p.syncFlush {
		o.LeastShare = leastFlushedShare
	}
	stretches := []apps.Stretch{
		p.stretch(leadTime, baseLoad), p.stretch(overloadTime, p.factor), p.stretch(o.Patience+leadTime, baseLoad),
	}
	var status string
	var rose time.Time
	o.Sends = e.offer(ctx, g, overloadTopic, stretches, func() {
		rose = time.Now()
		o.Settled, o.End = rose.Add(settleTime), rose.Add(overloadTime)
		if p.meanwhile.name == "" {
			time.Sleep(overloadTime)
			defer e.now.lock()()
			status = e.now.problems
			return
		}
		time.Sleep(e.between(0, settleTime))
		cost = p.meanwhile.play(e, ctx, g)
		o.Settled, o.LeastShare = cost.at.Add(max(cost.pauses[g], plannedPause)+settleTime), leastDisturbedShare
		if cost.proxy { // The consumer finds another proxy after a request's time, and its link has little to spare.
			o.CatchUp = requestTime
		}
	})
	cost.queued = settleTime
	if len(o.Sends) == 0 {
		return cost
	}
	// An overload looks like a burst until it has filled the clients' time, and any send may fail then
	// (deploy/docs/guides/sizing.md#overload).
	onset := o.Settled.Sub(rose) + time.Duration(float64(requestTime)/(p.factor-1))
	o.Recognized = rose.Add(onset)
	for _, s := range apps.Streams() {
		a := judge.Allowance{Step: overloadTopic, Topic: s.Topic, At: rose, Sends: onset, Waits: onset}
		e.history.Allow(a)
		if hasClassicGroup(s) { // Its consumer sends a failed message back in two ways, and either may be stored too late.
			a.Repeats = requestTime
			e.history.Allow(a)
			e.history.Allow(a)
		}
	}
	e.logFault("run", "the overload has had %.2f of the capacity confirmed", o.Share())
	if !cost.proxy || cost.how != fallsSilent { // The load is over before a client leaves a silent proxy.
		e.report(o.Check()...)
	}
	// All nodes have the same slow disks, so a slave's disk can be the limit as well as the master's.
	namesLimit := strings.Contains(status, p.limit) || p.limit == diskLimit && strings.Contains(status, "slaves are slow")
	if p.meanwhile.name == "" && (!namesLimit || !strings.Contains(status, "refuses some sends")) {
		e.reportf(judge.StatusWrong, "the %s has been full for %v, and the status says: %s", p.limit, overloadTime, status)
	}
	return cost
}

// offerBursts offers two bursts, with an average below the capacity.
func (e *episode) offerBursts(ctx context.Context, g *world.Group) impact {
	p, cost := e.overload, impact{at: time.Now()}
	burst, pause := p.stretch(burstTime, float64(burstWork/burstTime)), p.stretch(burstPause, baseLoad)
	if p.limit == diskLimit && p.syncFlush {
		burst.Rate *= flushedShare
	}
	stretches := []apps.Stretch{p.stretch(leadTime, baseLoad), burst, pause, burst, pause}
	sends := e.offer(ctx, g, burstTopic, stretches, func() {
		if p.promotesInABurst {
			time.Sleep(pick(e.dice, []time.Duration{0, burstTime + burstPause}) + e.between(0, burstWork))
			cost = e.promoteSlave(ctx, g)
		}
	})
	e.report(sends.CheckBursts(p.promotesInABurst)...)
	cost.queued = burstWork
	return cost
}

// offer plays a load behind the bottleneck, and checks what is stored. It calls beside after the first stretch.
func (e *episode) offer(ctx context.Context, g *world.Group, topic string, stretches []apps.Stretch, beside func(),
) (sends judge.LoadSends) {
	load := apps.Load{Topic: topic, LightTopic: topic + "-light", Senders: e.overload.senders, Stretches: stretches}
	b, err := e.createLoadTables(ctx, g, load.Topic, loadQueues)
	if _, lightErr := e.createLoadTables(ctx, g, load.LightTopic, 1); err != nil || lightErr != nil {
		e.reportf(judge.CallFails, "create the topics of a load: %v", errors.Join(err, lightErr))
		return nil
	}
	var offering sync.WaitGroup
	widen := e.narrow(g)
	offering.Go(func() {
		defer widen()
		sends = e.apps.Offer(ctx, load, e.clientPause())
	})
	time.Sleep(apps.LoadStartTime + stretches[0].Lasts)
	e.logFault("LOAD", "%s: the load rises", topic)
	beside()
	offering.Wait()
	e.logFault("LOAD", "%s: %v", topic, sends)
	if e.recover(ctx, nil) {
		e.checkStored(ctx, b, load, sends)
	}
	return sends
}

func (e *episode) checkStored(ctx context.Context, b *admin.Broker, load apps.Load, sends judge.LoadSends) {
	time.Sleep(calmTime) // The reader may ask a slave that the last sends have not waited for.
	copies := map[string]int{}
	for _, topic := range []string{load.Topic, load.LightTopic} {
		if err := readTopic(ctx, b, topic, func(stored entry) { copies[stored.id]++ }); err != nil {
			e.reportf(judge.CallFails, "read the topic %s: %v", topic, err)
			return
		}
	}
	e.report(sends.CheckStored(copies)...)
}

// narrow gives the disks of a broker group, or the links between its nodes, the plan's capacity, until widen is called.
// The clients' links lose their limit, as no server can refuse what waits there.
func (r *run) narrow(g *world.Group) (widen func()) {
	c, p := r.conditions, r.overload
	for _, m := range r.world.Machines {
		m.Host.SetPath(r.clients, simnet.Path{RoundTrip: c.pathBetween(r.siteOf(m), site{"clients", c.clients}).RoundTrip})
	}
	for i, m := range g.Nodes {
		if p.limit == diskLimit {
			m.SetDiskRate(p.capacity)
			continue
		}
		for _, other := range g.Nodes[:i] {
			path := c.pathBetween(r.siteOf(m), r.siteOf(other))
			path.Rate = p.capacity
			m.Host.SetPath(other.Host, path)
		}
	}
	return func() {
		for i, m := range g.Nodes {
			m.SetDiskRate(0)
			for _, other := range g.Nodes[:i] {
				m.Host.SetPath(other.Host, simnet.Path{})
			}
		}
		r.layPaths()
	}
}

// errNeedsReplay refuses an overload on an unchanged Go, whose clock stops when a write waits under a mutex.
var errNeedsReplay = errors.New("an overload needs the runtime of package replay")

func (r *run) planOverload(cluster *world.Options, stream uint64) error {
	if !r.Overload {
		return nil
	}
	if !replay.Available() {
		return errNeedsReplay
	}
	r.overload = chooseOverload(r.Options, stream)
	r.overload.configure(cluster)
	r.countCase("overload runs", "%v", r.overload)
	return nil
}
