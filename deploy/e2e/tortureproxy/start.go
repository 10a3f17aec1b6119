package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// program is a running client.
type program struct {
	*spawn.Process
	name    string
	input   io.WriteCloser
	words   []string
	classic bool
}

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

// openHistory creates the history, which is closed when ctx ends, and the facts.
func (r *run) openHistory(ctx context.Context) {
	file := must.Get(os.OpenFile(filepath.Join(r.dir, "history"), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600))
	context.AfterFunc(ctx, func() { _ = file.Close() })
	r.historyFile, r.history, r.removedBeforeReset = file, newHistory(&tail{file: file}), map[group]int64{}
	r.facts = newFacts(r.load.kind)
}

// note adds an event of this program to the history.
func (r *run) note(what, group string, m message) {
	_, _ = fmt.Fprintln(r.historyFile, time.Now().UnixMilli(), "go", what, group, m.stream, m.number) // else it is missing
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
		r.env = append(r.env, "STEADY_TRANSACTIONS="+strings.Join(windowAndPlain, ","))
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

// tail reads a file that is also appended to.
type tail struct {
	file   *os.File
	offset int64
}

func (t *tail) Read(b []byte) (int, error) {
	n, err := t.file.ReadAt(b, t.offset)
	t.offset += int64(n)
	return n, err
}

func (r *run) stop(cancel func()) {
	cancel()
	r.background.Stop()
	for _, b := range r.brokers {
		_ = b.Close() // nothing is sent any more
	}
}

func (r *run) createTables(ctx context.Context, c *cluster.Cluster) {
	must.Do(c.AddTopic(ctx, push.topic, "MIXED"))
	must.Do(c.AddTopic(ctx, fifo.topic, "FIFO"))
	must.Do(c.AddTopic(ctx, tx.topic, "TRANSACTION"))
	must.Do(c.AddTopic(ctx, "filler", "NORMAL"))
	for _, g := range r.groups {
		must.Get(c.Config.Groups().Create(ctx, &config.Group{
			Name: g.name, ConsumeMessageOrderly: g == fifo, RetryMaxTimes: new(int32(g.retries)),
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
		r.background.Go(ctx, func(ctx context.Context) { r.supervise(ctx, r.command("python", r.endpoints[0], fragile)) })
	}
	if slices.Contains(r.groups, classic) {
		r.startClassic(ctx)
	}
}

// among returns the given groups that the scene has.
func (r *run) among(some ...group) []group {
	return slices.DeleteFunc(slices.Clone(r.groups), func(g group) bool { return !slices.Contains(some, g) })
}

func (r *run) command(name, address string, groups ...group) []string {
	words := slices.Concat(r.programs[name], []string{address, r.historyFile.Name()})
	for _, g := range groups {
		words = append(words, g.name+":"+g.topic+":"+g.tags())
	}
	return words
}

// startClient starts one that takes part in the load, as a member of these groups.
func (r *run) startClient(ctx context.Context, name, address string, groups ...group) *program {
	p := must.Get(r.startProgram(ctx, name, r.command(name, address, groups...)))
	p.classic, r.load.clients = slices.Contains(classicClients, name), append(r.load.clients, p)
	return p
}

func (r *run) startProgram(ctx context.Context, name string, words []string) (*program, error) {
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir, cmd.Env = r.dir, slices.Concat(os.Environ(), r.env, []string{"HOME=" + r.dir})
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	p, err := spawn.Start(name, filepath.Join(r.dir, name+".log"), cmd)
	return &program{Process: p, name: name, input: in, words: words}, err
}

// restartClients ends each gRPC client by closing its input, and starts it with the present environment.
func (r *run) restartClients(ctx context.Context) {
	r.load.mu.Lock()
	defer r.load.mu.Unlock()
	for _, p := range r.load.clients {
		must.Do(p.input.Close())
		p.Wait()
		next := must.Get(r.startProgram(ctx, p.name, p.words))
		p.Process, p.input = next.Process, next.input
	}
}

// supervise starts the member of the group fragile again whenever it has ended.
func (r *run) supervise(ctx context.Context, words []string) {
	const crashed = 3 // see steady.py
	for backoff.Sleep(ctx, time.Second) {
		if p, err := r.startProgram(ctx, fragile.name, words); err != nil {
			r.Say("%v", err)
		} else if p.Wait().ExitCode() == crashed {
			r.crashes.Add(1)
		}
	}
}
