package proxyfaults

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// fullLength is the duration from which on the scene pairs ends only when it has played each step.
const fullLength = 10 * time.Minute

// pairs is the scene of that name.
type pairs struct {
	*run
	dice        *rand.Rand
	long, short time.Duration // of outages

	writable        map[string]int32 // queues, by topic
	outages, killed rig.Spans
	proxiesKilled   rig.Spans
	remaps          []time.Time // when the FIFO topic got other queues
	tails           []entry     // all that was truncated
	afterRetirement []string    // what a group still had or got when it could be removed
}

// startPairs starts a sync and an async pair, and the clients. Each node has a proxy. All are behind one address, and
// behind one more for each broker group.
func (r *run) startPairs(ctx context.Context, _ *cluster.Launcher) {
	var storages, syncs, proxies []string
	for _, role := range []string{"SYNC_MASTER", "ASYNC_MASTER"} {
		name := strings.ToLower(strings.TrimSuffix(role, "_MASTER"))
		l := r.KeyedLauncher(name)
		l.Broker = name
		b := &broker{Cluster: l.Group(2, append([]string{"ha.masterRole=" + role}, fileSettings...)...), name: name}
		b.Nodes[0].Set(cluster.Storage, "brokerRole="+role)
		b.AddSyncs()
		for _, n := range b.Nodes {
			storages, syncs = append(storages, name+"/"+n.Addr), append(syncs, name+"/"+n.SyncAddr)
			proxies = append(proxies, n.ProxyAddr)
		}
		r.brokers = append(r.brokers, b)
	}
	r.Cluster = r.brokers[0].Cluster
	all := must.Get(r.Link(proxies...))
	r.nameServer, r.endpoints = all.Addr(), [2]string{all.Addr(), all.Addr()}
	r.addProxies("storages="+strings.Join(storages, ","), "configsyncs="+strings.Join(syncs, ","))
	for _, b := range r.brokers {
		must.Do(b.Heal())
		must.Do(b.Connect(ctx, 0))
	}
	for _, b := range r.brokers {
		b.ready(ctx)
		r.createTables(ctx, b.Cluster)
	}
	r.startClients(ctx)
}

// addProxies gives each node a proxy with these settings, and with a port for each broker group.
func (r *run) addProxies(settings ...string) {
	nodes := r.nodes()
	listen, advertise := make([][]string, len(nodes)), []string(nil)
	for _, b := range r.brokers {
		ports := make([]string, len(nodes))
		for i := range nodes {
			ports[i] = r.Addr()
			listen[i] = append(listen[i], b.name+"/"+ports[i])
		}
		link := must.Get(r.Link(ports...))
		advertise = append(advertise, b.name+"/"+link.Addr())
	}
	for i, n := range nodes {
		n.Add(cluster.Proxy, settings...)
		n.Set(cluster.Proxy, "classic.listen="+strings.Join(listen[i], ","), "classic.advertise="+strings.Join(advertise, ","))
	}
}

func (r *run) nodes() (all []*cluster.Node) {
	for _, b := range r.brokers {
		all = append(all, b.Nodes...)
	}
	return all
}

// playPairs plays shuffled decks of steps. The pauses of the load do not count as its time.
func (r *run) playPairs(ctx context.Context) {
	seed := rig.Flags.Seed
	p := &pairs{run: r, dice: rand.New(rand.NewPCG(seed, 0)), long: r.duration / 5}
	p.writable = maps.Clone(r.readQueues)
	p.short = max(p.long/10, 4*time.Second) // a slave stands in after 3 s
	r.Say("seed %d", seed)
	deck := p.firstDeck(ctx)
	var names []string
	defer func() { p.judge(seed, names) }()
	var played, audited time.Duration
	least := len(deck)
	if r.steps == "" && r.duration < fullLength {
		least = 0
	}
	for len(names) < least || r.steps == "" && played < r.duration {
		if len(deck) == 0 {
			deck = p.deck(ctx)
		}
		if played-audited >= auditEvery {
			audited = played
			r.audit(ctx)
		}
		began, s := time.Now(), deck[0]
		deck, names = deck[1:], append(names, s.name)
		must.In("step "+s.name, func() { p.take(ctx, s) })
		played += time.Since(began)
	}
	r.audit(ctx)
}

// firstDeck returns the steps that -steps names, else a shuffled deck.
func (p *pairs) firstDeck(ctx context.Context) (chosen []step) {
	deck := p.deck(ctx)
	if p.steps == "" {
		return deck
	}
	for name := range strings.SplitSeq(p.steps, ",") {
		i := slices.IndexFunc(deck, func(s step) bool { return s.name == name })
		must.Hold(i >= 0, "there is no step %q; see steps.go", name)
		chosen = append(chosen, deck[i])
	}
	return chosen
}

// take plays a step, and waits until all nodes and producers are back.
func (p *pairs) take(ctx context.Context, s step) {
	p.Say("%s", s.name)
	outages := len(p.outages)
	s.do()
	p.awaitClients(ctx)
	if len(p.outages) > outages {
		p.outages[outages].To = time.Now()
	}
	backoff.Sleep(ctx, p.short/2)
	// A one-way send is lost with the proxy that has it, and so is one into a connection whose end is not known yet.
	p.history.Read()
	for m, at := range p.history.SentAt {
		if oneWay(m) && p.proxiesKilled.Near(at, time.Second, time.Second) {
			p.facts.Excused[m] = cmp.Or(p.facts.Excused[m], untaken)
		}
	}
	must.Do(ctx.Err())
}

// disturb notes that sends may fail from now until the end of the step.
func (p *pairs) disturb() {
	p.outages.Add(time.Now())
}

// kill is kill -9.
func (p *pairs) kill(all ...*faults.Process) {
	p.disturb()
	began := time.Now()
	faults.Kill(all...)
	p.killed.Add(began)
	if slices.ContainsFunc(p.nodes(), func(n *cluster.Node) bool { return slices.Contains(all, n.Process(cluster.Proxy)) }) {
		p.proxiesKilled.Add(began)
	}
}

// judge adds what the account does not show.
func (p *pairs) judge(seed uint64, steps []string) {
	h := p.history
	p.Note("pairs: seed; steps", "%d; %d", seed, len(steps))
	p.Note("pairs: sends that failed while all nodes ran", "%d", len(slices.DeleteFunc(h.Times("", "unsent", ""),
		func(at time.Time) bool { return p.outages.Near(at, 0, 3*time.Second) })))
	var log []entry
	for _, b := range p.brokers {
		log = append(log, b.log...)
	}
	queues, ways := map[message]place{}, map[string]int{}
	for _, e := range slices.Concat(p.tails, log) {
		if e.Queue.Topic == fifo.Topic {
			queues[e.message] = e.Queue
		}
	}
	for _, m := range h.Sent {
		if strings.HasPrefix(m.Stream, "normal-classic") && len(p.facts.Copies[m]) > 0 {
			ways[m.Stream]++
		}
	}
	p.Check("pairs: ways in which the classic clients have stored messages", len(ways), "6", len(ways) == 6)
	var excess []judge.Finding
	most := 0
	for _, g := range p.groups {
		copies, n := retryCopies(g, log, p.killed)
		excess, most = append(excess, h.ExcessRetries(g, copies)...), max(most, n)
		all, of := p.facts.Repeats(g, everyMessage)
		p.Note("pairs: repeats, group "+g.Name, "%d of %d", len(all), of)
	}
	p.Note("pairs: most retries and dead letters of a message in a group", "%d", most)
	p.None("pairs: more copies than attempts", judge.Texts(excess))
	p.None("pairs: keys that changed their queue without a resize or a retirement",
		judge.Texts(h.MovedKeys(queues, p.remaps)))
	p.None("pairs: two members in one ordered queue", judge.Texts(h.Overlaps(judge.SameQueue(queues), p.groups...)))
	p.None("pairs: messages left in, or sent to, a group that could be removed", p.afterRetirement)
}
