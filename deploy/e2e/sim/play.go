package sim

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/rights"
)

// nearStartTime is enough for a producer in a near run to connect and to get its route.
const nearStartTime = 50 * time.Millisecond

// Options say what a run plays.
type Options struct {
	Seed     uint64
	Layout   world.Layout
	Form     world.Form
	Distance Distance
	// Duration is the simulated time within which episodes begin.
	Duration time.Duration
	// Ordinary plays an ordinary day in place of episodes.
	Ordinary bool
	// Brief shortens the waits for clients on an ordinary day, for a cluster that takes long to simulate.
	Brief bool
	// Overload ends the run with loads that a link or the disks cannot carry.
	Overload bool
	// Crowd ends the run with hundreds of consumers that do not take their answers, and with uploads on a thin link.
	Crowd bool
	// Faults names the kinds of faults, or the steps of an ordinary day, that are played; empty: all.
	Faults []string
	// AtOnce limits the faults of an episode; 0: four.
	AtOnce int
	// Timeline takes all lines.
	Timeline io.Writer
}

// run is the parts of one run.
type run struct {
	Options
	*timeline
	kinds      []faultKind
	steps      []step
	dice       *rand.Rand // of the goroutine of the episodes
	world      *world.World
	busy       bool // goroutines are late now and then, on all machines
	history    *judge.History
	now        *situation
	conditions conditions
	// overload is nil unless this is an overload run.
	overload *overloadPlan
	// crowd is nil unless this is a crowd run.
	crowd *crowdPlan
	// disasters are those that the run may play. The one whose turn is next comes first.
	disasters []disaster
	// longArchive says that the run has an archive, and is at least a longRun.
	longArchive bool
	// lost is the machine that never returns; nil: all do.
	lost *world.Machine
	// truncated is when a blackout with ASYNC_FLUSH has last put the end of the logs in doubt, on an ordinary day.
	truncated time.Time

	clients *simnet.Host
	apps    *apps.Apps
	// cluster is the operator's and the monitor's. No fault touches their links.
	cluster  *admin.Cluster
	access   admin.Options
	watching *task // runs watch
	// sparesBucket is set while a long recovery is awaited, as a status rightly reports a bucket that keeps failing.
	sparesBucket atomic.Bool
	// lastLook belongs to the monitor. It outlasts a pause, so that the next look covers what has happened meanwhile.
	lastLook time.Time
	// accounts are those that the last check has found, and that the operator has not touched since.
	accounts []*config.Account
	// transcripts have what retention removes, by broker group. They belong to watch while that runs.
	transcripts map[string]*transcript
	restorer    *restorer
	// ownHours has the topics with a retention of their own.
	ownHours map[string]int

	cases      operatorCases
	groupAdded atomic.Bool
	// change belongs to watch. It is nil while none is under way.
	change *openChange
	// deletedLiteGroup belongs to watch too. It is nil until the operator has deleted a lite group.
	deletedLiteGroup *deletedLiteGroup
}

// Play plays one seed. It must be called in a bubble, and no goroutine is left when it returns, unless
// Result.Abandoned says so. Its error says that the run could not begin.
func Play(ctx context.Context, o Options) (Result, error) {
	r, err := newRun(ctx, o)
	if err != nil {
		return Result{}, err
	}
	machines, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { r.world.Run(machines) })
	if err = errors.Join(r.createTables(ctx), r.admitApplications(ctx)); err == nil {
		r.play(ctx)
	}
	simulated := time.Since(r.began)
	err = errors.Join(err, r.cluster.Close())
	stop()
	running.Wait()
	time.Sleep(time.Minute) // for the timers that closed clients have left; the bubble fails if a goroutine stays
	r.checkTraces()
	r.result.Simulated, r.result.Confirmed, r.result.Digest = simulated, r.history.Confirmed(), r.digest.Sum64()
	r.result.Exercised, r.result.Abandoned = r.history.Exercised(), r.world.Abandoned()
	r.result.Cases = r.history.Cases()
	if r.world.Archive {
		r.result.Disturbed = r.world.Bucket.Disturbed()
	}
	return r.result, err
}

func newRun(ctx context.Context, o Options) (_ *run, err error) {
	stream := fnv.New64a()
	_, _ = fmt.Fprint(stream, o.Layout.Name, o.Form) // a hash does not fail
	r := &run{
		Options: o, timeline: newTimeline(o.Timeline), history: judge.New(),
		dice: rand.New(rand.NewPCG(o.Seed, stream.Sum64())), transcripts: map[string]*transcript{},
		cases: chooseCases(o, stream.Sum64()), conditions: chooseConditions(o, stream.Sum64()),
	}
	archive := o.Layout.Standby || archives(o.Seed, stream.Sum64())
	r.longArchive = archive && o.Duration >= longRun && !o.Ordinary
	if o.Ordinary {
		r.steps, err = chooseSteps(o)
	} else {
		r.kinds, err = chooseKinds(o.Faults, r.longArchive)
	}
	if err != nil {
		return nil, err
	}
	var diskSync time.Duration
	if replay.Available() {
		diskSync, r.busy = pick(r.dice, []time.Duration{0, 1, 1, 8})*time.Millisecond, r.dice.IntN(3) == 0 && !o.Ordinary
		if r.conditions.far { // Its machines have sync times of their own, which this one only varies.
			diskSync = time.Millisecond
		}
		r.logFault("run", "a sync takes up to %v; the machines are busy: %t", diskSync, r.busy)
	}
	cluster := world.Options{
		Layout: o.Layout, Form: o.Form, AsyncFlush: r.dice.IntN(4) == 0, DiskSync: diskSync, Log: r.log,
		Truncating: r.seeLogs, AddsGroup: r.cases.adds, LocalRoutes: o.Seed%5 == 0, Quota: o.Seed%7 == 6,
		Rights: o.enforcesRights(), Retention: r.chooseRetention(),
		AgeLimit: o.Layout.Standby || o.Seed%2 == 1 && o.Seed%8 != 3, Spans: chooseSpans(o.Seed, stream.Sum64()),
		Archive: archive, Auditor: auditor{r}, Expiry: r.longArchive && o.Seed%2 == 0, Named: r.conditions.lookup > 0,
		WitnessSync: pick(r.dice, []time.Duration{0, 0, 0, 10, 100, 600}) * time.Millisecond,
		Failed:      func(service string, err error) { r.reportf(judge.ProcessFails, "%s: %v", service, err) },
	}
	if !replay.Available() { // A goroutine that waits for a mutex behind a slow sync would stop the clock.
		cluster.WitnessSync = 0
	}
	if o.Ordinary {
		cluster.Named, cluster.LocalRoutes, cluster.Spans, cluster.WitnessSync = true, false, nil, 0
	}
	if err := errors.Join(r.planOverload(&cluster, stream.Sum64()), r.planCrowd(&cluster, stream.Sum64())); err != nil {
		return nil, err
	}
	r.world = world.New(cluster)
	r.now, r.clients, r.restorer = newSituation(r.world), r.world.Net.NewHost(), newRestorer(r.world)
	r.ownHours, r.disasters = r.chooseRetentions(), r.chooseDisasters()
	r.logSettings()
	r.applyConditions()
	r.apps = apps.New(apps.Options{
		Network: network.New(r.world.WithNames(r.clients.NewSockets())), Proxies: r.addressList(), Harmed: r.isHarmed,
		JustReturned: r.hasJustReturned, StartTime: nearStartTime + r.requestDelay(),
		History: r.history, SlowConsumer: r.world.Retention.Removes() && !o.Ordinary, Absences: r.fallsBehind(),
		Dice: rand.New(rand.NewPCG(^o.Seed, stream.Sum64())), SecondLiteGroup: r.cases.secondLiteGroup,
		Ordinary: o.Ordinary, Rollouts: r.hasStep(filterStep), Log: r.log,
		NoPoison: o.Ordinary && r.world.Retention.Removes() && o.Seed%2 == 1,
	})
	return r, r.connectOperator(ctx)
}

func (r *run) connectOperator(ctx context.Context) error {
	keys, err := rights.ParseKeys([]byte(world.ClusterKey))
	if err == nil {
		sockets := r.world.WithCorrectNames(r.world.Net.NewHost().NewSockets())
		r.access = admin.Options{Network: network.New(sockets), Patience: statusPatience, Credentials: authz.Root(keys)}
		r.cluster, err = r.openCluster(ctx)
	}
	return err
}

func (r *run) logSettings() {
	w := r.world
	r.logFault("run", "seed %d, layout %s, form %s, ASYNC_FLUSH %t, rights %t, retention %q, archive %t, expiry %t",
		r.Seed, w.Layout.Name, w.Form, w.AsyncFlush, w.Rights, w.Retention, w.Archive, w.Expiry)
	r.logFault("run", "a sync of a separate witness takes %v; routes are local: %t; catch-ups have a quota: %t",
		w.WitnessSync, w.LocalRoutes, w.Quota)
	r.logf("run", "the topics' own retentions in hours: %v", r.ownHours)
	for _, m := range w.Machines {
		r.logf("run", "%s is %s", m.Name, m.Host.Addr)
	}
}

// longRun is the Duration from which a run has the time for the archive's expiry, and for its faults.
const longRun = 3 * time.Minute

// archives leaves one run in four without an archive, as only such a master resumes its epoch after a stop. It has dice
// of its own, so that it changes no plan of faults.
func archives(seed, stream uint64) bool { return rand.New(rand.NewPCG(stream, seed)).IntN(4) > 0 }

// openCluster makes the operator's client, for the present addresses of the nodes.
func (r *run) openCluster(ctx context.Context) (*admin.Cluster, error) {
	layout := admin.Layout{Clustered: true}
	for _, g := range r.world.Groups {
		layout.Brokers = append(layout.Brokers, nodesOf(g, r.liveReplicas(g)))
	}
	return admin.OpenAt(ctx, layout, r.access)
}

func nodesOf(g *world.Group, machines []*world.Machine) admin.Nodes {
	return admin.Nodes{
		Name: g.Name, Storages: world.Addresses(machines, world.StoragePort),
		ConfigSyncs: world.Addresses(machines, world.ConfigSyncPort),
	}
}

// play runs the applications through the episodes, and then accounts for their messages.
func (r *run) play(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	sending, stopSending := context.WithCancel(ctx)
	defer stopSending()
	if r.busy {
		defer r.keepBusy(ctx)()
	}
	r.now.beginProbes()
	r.watching = startTask(sending, r.watch)
	healthy := r.recover(ctx, nil)
	r.world.SetLookupTime(r.conditions.lookup)
	all.Go(func() { r.apps.Run(ctx, sending.Done()) })
	if r.Ordinary {
		defer func() {
			r.seeLogs()
			r.report(r.history.BeyondAllowances(r.clientPause())...)
		}()
		healthy = healthy && r.playOrdinaryDay(ctx) && r.playLoads(ctx)
	} else {
		healthy = healthy && r.playEpisodes(ctx)
	}
	stopSending()
	r.watching.stop()
	if healthy {
		r.account(ctx)
	}
}

// playEpisodes reports whether the cluster has recovered from each episode.
func (r *run) playEpisodes(ctx context.Context) bool {
	for n, end := 1, time.Now().Add(r.Duration); time.Now().Before(end); n++ {
		if n == 2 && !r.playProcedure(ctx) || !r.playEpisode(ctx, n) {
			return false
		}
	}
	if !r.playLoads(ctx) || !r.playJobs(ctx) {
		return false
	}
	r.loseForGood(ctx)
	return true
}

// watch monitors the cluster, transcribes its logs and restores its archive, until ctx ends.
func (r *run) watch(ctx context.Context) {
	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() {
		pause := transcriptInterval
		if r.Ordinary { // Its loads make the logs long, and its outages are much shorter than its retention.
			pause = world.ShortAge / 6
		}
		for r.world.Retention.Removes() && backoff.Sleep(ctx, pause) {
			_ = r.transcribeLogs(ctx) // a fault or a removal was in the way, and the next look comes soon enough
		}
	})
	if !r.Ordinary { // Its archive is restored only at the end.
		beside.Go(func() { r.watchArchive(ctx) })
	}
	beside.Go(func() { r.consumeProbes(ctx) })
	beside.Go(func() { r.tendApplications(ctx) })
	r.monitor(ctx)
}
