package sim

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
)

const (
	crowdTopic, besideTopic, uploadTopic = "crowd", "beside", "uploads"
	crowdQueues                          = 8
	// All groups of a crowd together read at most crowdBytes, and each at most crowdMessages. That bounds the CPU time.
	crowdBytes, crowdMessages = 600e6, 64
	// The sites of a crowd and of its uploads are siteTrip from the proxy. Their sockets hold siteWindow unread bytes.
	siteTrip, siteWindow = 20 * time.Millisecond, 128 << 10
	// An upload keeps uploadQueue of a thin link's time under way, and lasts for uploadTime.
	thinRate, uploadQueue, uploadTime = 5e6, time.Second, 5 * time.Second
	// catchUpBound has room for the 130 s after which a silent push consumer's batch comes again.
	catchUpBound = 3 * time.Minute
	// readWindow is how many bytes a proxy reads from one broker group at a time.
	readWindow = 8 << 20
	// A healthy producer sends besideSize bytes in each besidePause.
	besideSize, besidePause = 1000, 200 * time.Millisecond
)

// plight is what happens to a crowd.
type plight string

const (
	freezes   plight = "freezes"
	losesLink plight = "loses its link"
	trickles  plight = "reads at a trickle"
)

// crowdPlan is what the seed has chosen for a crowd run.
type crowdPlan struct {
	plight plight
	lasts  time.Duration
	// The groups take the kinds in turn.
	kinds           []apps.ConsumerKind
	groups, members int
	messages, size  int
	// backlog sends the messages before the crowd asks for them. Otherwise it waits at the ends of the queues.
	backlog   bool
	uploaders []apps.Sender
}

func consumerKinds() []apps.ConsumerKind {
	return []apps.ConsumerKind{apps.ClassicPush, apps.GRPCPush, apps.GRPCSimple}
}

// chooseCrowd has dice of its own, so that it changes no plan of faults.
func chooseCrowd(o Options, stream uint64) *crowdPlan {
	dice, all := rand.New(rand.NewPCG(^o.Seed, stream+1)), consumerKinds()
	p := &crowdPlan{
		plight: pick(dice, []plight{freezes, losesLink, trickles}), lasts: pick(dice, []time.Duration{15, 40}) * time.Second,
		kinds: pick(dice, [][]apps.ConsumerKind{all[:1], all[1:], all}), members: pick(dice, []int{1, 1, 4}),
		size: pick(dice, []int{8 << 10, 64 << 10, 256 << 10, 1e6, 4e6}), backlog: dice.IntN(2) == 0,
	}
	p.groups = min(pick(dice, []int{200, 300, 400})/p.members, crowdBytes/p.size)
	p.messages = min(crowdBytes/p.size/p.groups, crowdMessages)
	size := pick(dice, []int{8 << 10, 40e3, 256 << 10})
	for _, classic := range pick(dice, [][]bool{{false}, {true}, {false, true}}) {
		p.uploaders = append(p.uploaders, apps.Sender{Classic: classic, Size: size})
	}
	return p
}

func (p *crowdPlan) String() string {
	return fmt.Sprintf("a crowd of %d groups of %d %v %s for %v, with %d messages of %d bytes; these are a backlog: %t; "+
		"%+v upload", p.groups, p.members, p.kinds, p.plight, p.lasts, p.messages, p.size, p.backlog, p.uploaders)
}

// planCrowd leaves out the tiny maxLogSize and quota, which have no room for large messages.
func (r *run) planCrowd(cluster *world.Options, stream uint64) error {
	switch {
	case !r.Crowd:
		return nil
	case r.Overload:
		return errors.New("a run ends with either an overload or a crowd")
	case !replay.Available():
		return errors.New("a crowd needs the runtime of package replay")
	}
	r.crowd = chooseCrowd(r.Options, stream)
	cluster.Crowd, cluster.Retention, cluster.Quota = true, world.NoRetention, false
	r.countCase("crowd runs", "%v", r.crowd)
	return nil
}

// crowdScene is a crowd, the uploads and the healthy clients, all at one proxy.
type crowdScene struct {
	*episode
	broker             *admin.Broker
	proxy              *world.Machine
	groups, neighbours []*apps.Subscribers
	host               *simnet.Host // of the crowd
	site               *apps.Site   // of the crowd
	seen               judge.Crowd
	// linkTime is how long a thin link from the master needs for the crowd's messages.
	linkTime time.Duration
	// lagTime is how long the healthy consumers may lag because of that.
	lagTime time.Duration
}

// playCrowd lets hundreds of consumers fail to take their answers, which no other client may notice.
func (e *episode) playCrowd(ctx context.Context, g *world.Group) impact {
	p, cost := e.crowd, impact{at: time.Now()}
	s := &crowdScene{episode: e, proxy: pick(e.dice, e.world.Proxies)}
	s.seen = judge.Crowd{Messages: p.messages, Patience: e.clientPause(), HeapLimit: world.HeapLimit}
	if master := e.now.viewOf(g).master; master != nil && e.conditions.far && e.siteOf(master) != e.siteOf(s.proxy) {
		s.shareLinkFromMaster(e.conditions.rate)
	}
	for n := range p.groups {
		s.groups = append(s.groups, &apps.Subscribers{
			Kind: p.kinds[n%len(p.kinds)], Topic: crowdTopic, Group: fmt.Sprint(crowdTopic, "-", n), Members: p.members,
		})
	}
	for _, kind := range consumerKinds() {
		group := fmt.Sprint(besideTopic, "-", kind)
		s.neighbours = append(s.neighbours, &apps.Subscribers{Kind: kind, Topic: besideTopic, Group: group, Members: 1})
	}
	if err := s.createTables(ctx, g); err != nil {
		e.reportf(judge.CallFails, "create the topics and groups of a crowd: %v", err)
		return cost
	}
	uploads := s.play(ctx)
	e.logFault("LOAD", "%s: %v; %s: %v", besideTopic, s.seen.Sends, uploadTopic, uploads)
	e.notePeakHeap(s.seen.PeakHeap)
	e.report(slices.Concat(s.seen.Check(), uploads.CheckBursts(false))...)
	if e.recover(ctx, nil) {
		load := apps.Load{Topic: uploadTopic, LightTopic: besideTopic}
		e.checkStored(ctx, s.broker, load, slices.Concat(uploads, s.seen.Sends))
	}
	return cost
}

// shareLinkFromMaster allows for a crowd that fills a distant proxy's link, as the manual does in "Slow and frozen
// consumers". A notice and a read may each wait for a window of the crowd's reads. On the thinnest link, a consumer's
// share can be less than it needs, so it may lag until the crowd has read.
func (s *crowdScene) shareLinkFromMaster(rate int) {
	s.linkTime = crowdBytes * time.Second / time.Duration(rate)
	if rate > thinRate {
		s.seen.Patience += 2 * readWindow * time.Second / time.Duration(rate)
	} else {
		s.lagTime = s.linkTime
	}
}

func (s *crowdScene) createTables(ctx context.Context, g *world.Group) (err error) {
	for _, topic := range []string{crowdTopic, besideTopic, uploadTopic} {
		if s.broker, err = s.createLoadTables(ctx, g, topic, crowdQueues); err != nil {
			return err
		}
	}
	tables, err := s.broker.Config()
	if err != nil {
		return err
	}
	var creations errgroup.Group
	creations.SetLimit(parallelPuts)
	for _, group := range slices.Concat(s.groups, s.neighbours) {
		creations.Go(func() error {
			_, err := tables.Groups().Create(ctx, &config.Group{Name: group.Group}, nil)
			return err
		})
	}
	return creations.Wait()
}

// play runs all clients until the crowd has caught up, and notes what they have seen. It returns the uploads.
func (s *crowdScene) play(ctx context.Context) (uploads judge.LoadSends) {
	if s.crowd.backlog {
		s.sendToCrowd(ctx)
	}
	var consumers, producers sync.WaitGroup
	defer consumers.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s.host = s.newSiteHost(zoneRate)
	s.site = s.siteAt(s.host)
	healthy, uploader := s.siteAt(s.clients), s.siteAt(s.newSiteHost(thinRate))
	ready, sending := time.Now().Add(apps.LoadStartTime), make(chan struct{})
	onset, asks := ready.Add(leadTime), ready
	if s.crowd.backlog { // The first requests have then reached the proxy, and no answer has come back.
		asks = onset.Add(-siteTrip * 3 / 4)
	}
	for _, g := range s.groups {
		consumers.Go(func() { s.site.Consume(ctx, g, asks) })
	}
	for _, g := range s.neighbours {
		consumers.Go(func() { healthy.Consume(ctx, g, time.Now()) })
	}
	var sends, uploaded [2]judge.LoadSends // by producer
	for i, classic := range []bool{false, true} {
		u := apps.Upload{Topic: besideTopic, Count: math.MaxInt, UnderWay: -1, Pause: besidePause}
		u.Classic, u.Size = classic, besideSize
		producers.Go(func() { sends[i] = healthy.Send(ctx, u, ready, sending) })
	}
	for i, sender := range s.crowd.uploaders {
		each := time.Duration(sender.Size*len(s.crowd.uploaders)) * time.Second / thinRate
		u := apps.Upload{Sender: sender, Topic: uploadTopic, LinkTime: each}
		u.Count, u.UnderWay = int(uploadTime/each), int(uploadQueue/each)
		producers.Go(func() { uploaded[i] = uploader.Send(ctx, u, onset.Add(leadTime), sending) })
	}
	time.Sleep(time.Until(onset))
	s.afflict(ctx)
	close(sending)
	producers.Wait()
	time.Sleep(s.seen.Patience + s.lagTime/10) // The link is free again.
	s.seen.Patience += s.lagTime
	s.seen.Sends, s.seen.Groups, s.seen.Neighbours = slices.Concat(sends[:]...), intakes(s.groups), intakes(s.neighbours)
	return slices.Concat(uploaded[:]...)
}

func sitePath(rate int) simnet.Path {
	return simnet.Path{RoundTrip: siteTrip, Rate: rate, Buffer: linkBuffer, Window: siteWindow}
}

func (s *crowdScene) newSiteHost(rate int) *simnet.Host {
	h := s.world.Net.NewHost()
	h.SetPath(s.proxy.Host, sitePath(rate))
	return h
}

func (s *crowdScene) siteAt(h *simnet.Host) *apps.Site {
	return s.apps.NewSite(h.NewSockets(), netip.AddrPortFrom(s.proxy.IP(), world.ProxyPort))
}

func intakes(groups []*apps.Subscribers) (all []judge.Intake) {
	for _, g := range groups {
		all = append(all, g.Intake())
	}
	return all
}

// afflict plays the crowd's plight, and then waits until each of its groups has all messages.
func (s *crowdScene) afflict(ctx context.Context) {
	p, began := s.crowd, time.Now()
	s.logFault("LOAD", "the crowd at %s %s", s.proxy.Name, p.plight)
	var heal func()
	switch p.plight {
	case freezes:
		heal = s.site.Freeze()
	case losesLink:
		heal = cutBothWays(s.proxy)(s.host)
	case trickles:
		s.host.SetPath(s.proxy.Host, sitePath(thinRate))
		heal = func() {
			s.seen.ClosedWhileReading = s.site.ClosedByProxy()
			s.host.SetPath(s.proxy.Host, sitePath(zoneRate))
		}
	}
	if !p.backlog {
		s.sendToCrowd(ctx)
	}
	s.watchHeap(func() bool { return time.Since(began) >= p.lasts })
	heal()
	s.logFault("LOAD", "the crowd reads at full speed")
	began = time.Now()
	s.watchHeap(func() bool {
		lacks := func(g *apps.Subscribers) bool { return len(g.Intake().Got) < p.messages }
		return time.Since(began) >= catchUpBound+s.linkTime || !slices.ContainsFunc(s.groups, lacks)
	})
	s.logFault("LOAD", "the crowd has read for %v, and the proxy has closed %d of its connections",
		time.Since(began).Round(time.Second), s.site.ClosedByProxy())
}

// watchHeap waits until isOver. Each look at the proxy's heap costs a collection, so their distance doubles.
func (s *crowdScene) watchHeap(isOver func() bool) {
	for looks, next := 1, 1; !isOver(); looks++ {
		if time.Sleep(lookInterval); looks == next {
			s.seen.PeakHeap, next = max(s.seen.PeakHeap, s.proxy.Services[0].LiveHeap()), 2*next
		}
	}
}

func (s *crowdScene) sendToCrowd(ctx context.Context) {
	storages, err := s.broker.Storage()
	if err == nil {
		producer := storages.Producer(client.ProducerOptions{})
		var puts errgroup.Group
		for n := range s.crowd.messages {
			puts.Go(func() error {
				body := fmt.Append(make([]byte, 0, s.crowd.size), crowdTopic, "-", n, " ")[:s.crowd.size]
				m := &client.Message{Topic: crowdTopic, QueueId: new(int32(n % crowdQueues)), Body: body}
				if result, err := producer.Put(ctx, m); !client.Stored(result.GetStatus()) {
					return err
				}
				return nil
			})
		}
		err = puts.Wait()
	}
	if err != nil {
		s.reportf(judge.CallFails, "send the messages of a crowd: %v", err)
	}
}
