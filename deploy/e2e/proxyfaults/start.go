package proxyfaults

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/steady"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

// broker is a broker group.
type broker struct {
	*cluster.Cluster
	name   string // empty for the only one
	master int    // when it was last ready

	// In the scene pairs: the master's log, as far as it was read.
	log []entry
	end int64
}

func (b *broker) ready(ctx context.Context) {
	b.master = must.Get(b.Ready(ctx))
}

// fileSettings let a log have many files.
var fileSettings = []string{fmt.Sprint("mappedFileSizeCommitLog=", fileSize), "maxMessageSize=256KiB"}

// note adds an event of this program to the history.
func (r *run) note(what, group string, m message) {
	if err := r.history.Note(what, group, m); err != nil {
		r.Say("an event is missing in the history: %v", err)
	}
}

// startOnly starts the only broker group of a scene, with these settings of its storages.
func (r *run) startOnly(ctx context.Context, l *cluster.Launcher, nodes int, settings ...string) {
	r.Cluster = must.Get(l.Start(ctx, nodes, append(settings, fileSettings...)...))
	r.brokers = []*broker{{Cluster: r.Cluster}}
	r.createTables(ctx, r.Cluster)
}

// startGroup starts three nodes or a pair with a witness, and then proxies and clients. They end with ctx.
func (r *run) startGroup(ctx context.Context, l *cluster.Launcher) {
	nodes := 3
	settings := []string{fmt.Sprintf("maxLogSize=%dMiB", logSize), "transactionTimeOut=2s", "transactionCheckInterval=4s"}
	if r.layout == witnessed {
		r.witness = l.Witness("witness")
		nodes, settings = 2, append(settings, r.witness.PairSettings()...)
	}
	r.startOnly(ctx, l, nodes, settings...)
	if r.scene == "faults" {
		r.createWindowAndPlain(ctx)
		r.load.Env = append(r.load.Env, "STEADY_TRANSACTIONS="+strings.Join(windowAndPlain, ","))
	}
	r.startProxies(ctx, slices.Contains(r.groups, classic))
	if slices.Contains(r.groups, parking) {
		r.startParker(ctx)
	}
	r.startClients(ctx)
}

// startProxies starts two, and the links to them. Classic clients have one address for both.
func (r *run) startProxies(ctx context.Context, withClassic bool) {
	a, b := r.Nodes[0].ProxyAddr, r.Nodes[1].ProxyAddr
	all := [][]string{{a}, {b}}
	if withClassic {
		all = append(all, []string{a, b})
	}
	var settings []string
	for _, targets := range all {
		link := must.Get(r.Link(targets...))
		r.links = append(r.links, link)
		if len(targets) > 1 {
			r.nameServer, settings = link.Addr(), []string{"classic.advertise=" + link.Addr()}
		}
	}
	for i := range r.endpoints {
		r.endpoints[i] = r.links[i].Addr() + ";" + r.links[1-i].Addr()
	}
	for _, n := range r.Nodes[:2] {
		must.Do(r.AddProxy(ctx, n, settings...))
		must.Get(r.Ready(ctx)) // a broker is restarted for its settings
	}
}

func (r *run) stop(cancel func()) {
	cancel()
	r.background.Stop()
	for _, b := range r.brokers {
		_ = b.Close() // nothing is sent any more
	}
}

func (r *run) createTables(ctx context.Context, c *cluster.Cluster) {
	must.Do(c.AddTopic(ctx, push.Topic, "MIXED"))
	must.Do(c.AddTopic(ctx, fifo.Topic, "FIFO"))
	must.Do(c.AddTopic(ctx, tx.Topic, "TRANSACTION"))
	must.Do(c.AddTopic(ctx, "filler", "NORMAL"))
	for _, g := range r.groups {
		must.Get(c.Config.Groups().Create(ctx, &config.Group{
			Name: g.Name, ConsumeMessageOrderly: g == fifo, RetryMaxTimes: new(int32(g.Retries)),
			RetryPolicyJson: `{"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[1000]}}`,
		}, nil))
	}
}

func (r *run) startParker(ctx context.Context) {
	co := must.Get(coordinator.Dial(coordinator.Options{
		Storage: client.Options{Addresses: r.Addrs}, Config: config.Options{Addresses: r.SyncAddrs},
	}))
	r.parker = &parker{co: co, parked: map[string]message{}, note: r.note}
	r.background.Go(ctx, func(ctx context.Context) {
		r.parker.run(ctx)
		_ = co.Close()
	})
}

// install prepares the programs of the clients.
func (r *run) install(ctx context.Context) {
	r.programs = clients.Steady(ctx, r.dir)
	if slices.Contains(r.groups, classic) {
		maps.Copy(r.programs, clients.SteadyClassic(ctx, r.dir))
	}
}

func (r *run) startClients(ctx context.Context) {
	r.install(ctx)
	for i, name := range []string{"java", "python"} {
		r.startClient(ctx, name, r.endpoints[i], r.among(push, simple, fifo, tx)...)
	}
	if slices.Contains(r.groups, fragile) {
		words := r.load.Words(r.programs["python"], r.endpoints[0], fragile)
		r.background.Go(ctx, func(ctx context.Context) { r.supervise(ctx, words) })
	}
	if slices.Contains(r.groups, classic) {
		r.startClassic(ctx)
	}
}

// among returns the given groups that the scene has.
func (r *run) among(some ...group) []group {
	return slices.DeleteFunc(slices.Clone(r.groups), func(g group) bool { return !slices.Contains(some, g) })
}

// startClient starts a client that takes part in the load, as a member of these groups.
func (r *run) startClient(ctx context.Context, name, address string, groups ...group) *steady.Client {
	return r.load.Start(ctx, name, r.programs[name], address, groups...)
}

// restartClients ends each gRPC client by closing its input, and starts it with the present environment.
func (r *run) restartClients(ctx context.Context) {
	r.load.mu.Lock()
	defer r.load.mu.Unlock()
	for _, p := range r.load.Clients {
		r.load.Restart(ctx, p)
	}
}

// supervise starts the member of the group fragile again whenever it has ended.
func (r *run) supervise(ctx context.Context, words []string) {
	const crashed = 3 // see steady.py
	for backoff.Sleep(ctx, time.Second) {
		if p, err := r.load.Launch(ctx, fragile.Name, words); err != nil {
			r.Say("%v", err)
		} else if p.Wait().ExitCode() == crashed {
			r.crashes.Add(1)
		}
	}
}
