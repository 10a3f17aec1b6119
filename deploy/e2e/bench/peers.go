package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// copies is how many nodes another replicated log has, as the ledger beside it.
const copies = 3

// peers are the processes of another replicated log. The first one has the callers.
type peers []*worker.Process

// buildPeers builds the programs of peers/, a module of its own so that the product's does not need theirs, and returns
// their folder. It uses copies of go.mod and go.sum, which may follow what the product's need.
func (r *testbed) buildPeers(ctx context.Context) string {
	r.say("building NATS and hashicorp/raft")
	source, dir := filepath.Join(r.revisions[0].tree, "deploy/e2e/bench/peers"), r.folder(&r.inRun)
	must.Do(os.CopyFS(dir, os.DirFS(source)))
	must.Get(cluster.Output(ctx, source, "go", "build", "-mod=mod", "-modfile="+dir+"/go.mod", "-o", dir+"/bin/", "./..."))
	return dir + "/bin"
}

// startPeers starts so many processes of a program of peers/, and returns two free addresses for each node.
func (r *testbed) startPeers(ctx context.Context, program string, n int) (all peers, addrs []string) {
	bin := shared(&r.inRun, "peers", func() string { return r.buildPeers(ctx) })
	for range n {
		all = append(all, r.startWorker(ctx, filepath.Join(bin, program)))
	}
	port := must.Get(r.ports.Take(2 * copies))
	for i := range 2 * copies {
		addrs = append(addrs, spawn.Loopback(port+i))
	}
	return all, addrs
}

// startNATS returns a client, and three servers with a stream on all of them.
func startNATS(ctx context.Context, r *testbed) peers {
	dir := r.folder(&r.inPart)
	all, addrs := r.startPeers(ctx, "nats", 1+copies)
	for i := range copies {
		must.Get(all[1+i].Do("serve id=%d dir=%s listen=%s routes=%s", i, dir, addrs[i], strings.Join(addrs[copies:], ",")))
	}
	must.Get(all[0].Do("connect addrs=%s", strings.Join(addrs[:copies], ",")))
	return all
}

// startRaft returns the start of three nodes, of which the first one leads. With store they have a key-value store.
func startRaft(store string) func(context.Context, *testbed) peers {
	return func(ctx context.Context, r *testbed) peers {
		dir := r.folder(&r.inPart)
		all, addrs := r.startPeers(ctx, "raft", copies)
		for i, node := range slices.Backward(all) {
			must.Get(node.Do("open id=%d dir=%s nodes=%s store=%s", i, dir, strings.Join(addrs[:copies], ","), store))
		}
		return all
	}
}

// replicated measures a command of "nats", "raft" or "raft store" with so many entries of 200 bytes under way.
func replicated(program, command string, under int) measurement {
	start := map[string]func(context.Context, *testbed) peers{
		"nats": startNATS, "raft": startRaft(""), "raft store": startRaft("yes"),
	}[program]
	return func(ctx context.Context, v *revision, name string) figures {
		nodes := shared(&v.inPart, program, func() peers { return start(ctx, v.testbed) })
		all := processes{}
		for i, n := range nodes {
			all[fmt.Sprint(program, i)] = helper{n}
		}
		return v.watched(name, v.time, all, func() (worker.Answer, error) {
			return nodes[0].Do("%s under=%d time=%s", command, under, v.time)
		})
	}
}
