package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

const (
	storeID, snapshotID = "store", "snapshot"
	storeProgram        = "deploy/e2e/bench/store"

	store1, store64         = "put to the example store, 1", "put to the example store, 64"
	raftStore1, raftStore64 = "store on hashicorp/raft, 1", "store on hashicorp/raft, 64"
	largeSnapshot           = "snapshot of 200 MiB"
	snapshotMiB             = 200

	// The stages of largeSnapshot, and the figures that each has.
	writing, restoring            = "writing", "restoring"
	beyondState, longestPut, took = ", MiB beyond the state", ", longest put ms", ", s"
)

func storeRows() []row {
	all := []row{
		compare(storeID, store1, raftStore1, perSecond, 0),
		compare(storeID, store1, raftStore1, p50, 0),
		compare(storeID, store1, raftStore1, p99, 0),
		compare(storeID, store1, raftStore1, cpuEach, 0),
		compare(storeID, store64, raftStore64, perSecond, 1),
		compare(storeID, store64, raftStore64, p50, 0),
		compare(storeID, store64, raftStore64, p99, 0),
		compare(storeID, store64, raftStore64, cpuEach, 0),
	}
	for _, stage := range []string{writing, restoring} {
		all = append(all,
			row{id: snapshotID, of: figure{largeSnapshot, stage + beyondState}, goal: 2 * snapshotMiB},
			row{id: snapshotID, of: figure{largeSnapshot, stage + longestPut}},
			row{id: snapshotID, of: figure{largeSnapshot, stage + took}})
	}
	return all
}

func storeProbes() []probe {
	return []probe{
		{store1, putToStore(1), withClients},
		{raftStore1, replicated("raft store", "put", 1), besideLedger},
		{store64, putToStore(64), withClients},
		{raftStore64, replicated("raft store", "put", 64), besideLedger},
		{largeSnapshot, measureSnapshot, once},
	}
}

// startReplica starts a replica of the example store, and returns when it has caught up.
func (v *revision) startReplica(ctx context.Context, in *scope, g cluster.Ledger, snapshotAfter int) *worker.Process {
	dir := v.folder(in)
	w := must.Get(worker.Start(ctx, v.program(ctx, storeProgram)))
	in.atEnd(w.End)
	must.Get(w.Do("open addrs=%s dir=%s after=%d", strings.Join(g.Addrs(), ","), dir, snapshotAfter))
	return w
}

// storeGroup is a ledger and three replicas on it.
type storeGroup struct {
	client  *worker.Process // the replica that has the callers
	servers processes       // all others
}

func (v *revision) startStore(ctx context.Context) storeGroup {
	v.needs(storeProgram)
	nodes, servers := v.startLedger(ctx, &v.inRound), processes{}
	for _, n := range nodes {
		servers[n.Name] = service{n.Process}
	}
	for i := 1; i < copies; i++ {
		servers[fmt.Sprint("replica", i)] = helper{v.startReplica(ctx, &v.inRound, nodes, 0)}
	}
	return storeGroup{v.startReplica(ctx, &v.inRound, nodes, 0), servers}
}

// putToStore measures puts by so many callers in one of three replicas.
func putToStore(under int) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		g := shared(&v.inRound, "store of "+v.name, func() storeGroup { return v.startStore(ctx) })
		return v.watched(name, v.time, g.servers.with(helper{g.client}), func() (worker.Answer, error) {
			return g.client.Do("load under=%d time=%s", under, v.time)
		})
	}
}

// measureSnapshot lets a replica write a large snapshot, and a new one restore it from the log. The first replica has
// callers during both.
func measureSnapshot(ctx context.Context, v *revision, _ string) figures {
	const onlyOnRequest = 1 << 40
	v.needs(storeProgram)
	nodes, got := v.startLedger(ctx, &v.inProbe), figures{}
	first := v.startReplica(ctx, &v.inProbe, nodes, onlyOnRequest)
	underLoad := func(stage string, do func()) {
		must.Get(first.Do("busy under=4"))
		began := time.Now()
		do()
		got[stage+took] = time.Since(began).Seconds()
		got[stage+longestPut] = must.Get(first.Do("idle")).Number["longest ms"]
	}
	must.Get(first.Do("fill mib=%d", snapshotMiB))
	state := must.Get(first.Do("memory")).Number["kept MiB"]
	underLoad(writing, func() { must.Get(first.Do("snapshot")) })
	got[writing+beyondState] = must.Get(first.Do("memory")).Number["peak MiB"] - state
	awaitPurge(ctx, nodes)

	var second *worker.Process
	underLoad(restoring, func() { second = v.startReplica(ctx, &v.inProbe, nodes, onlyOnRequest) })
	// What the new replica keeps beyond the first one's state counts too.
	got[restoring+beyondState] = must.Get(second.Do("memory")).Number["peak MiB"] - state
	got["state, resident MiB"] = state
	size := must.Get(second.Do("size")).Number["MiB"]
	must.Hold(size >= snapshotMiB, "the new replica has only %.0f MiB", size)
	return got
}

// awaitPurge waits until no member has the start of the log, so that a new replica cannot do without the snapshot.
func awaitPurge(ctx context.Context, nodes cluster.Ledger) {
	for _, n := range nodes {
		c := must.Get(ledger.Dial(ledger.Options{Addresses: []string{n.Addr}, FixedAddresses: true}))
		err := wait.Limit{Patience: cluster.Patience, Pause: 20 * time.Millisecond}.Until(ctx, "a purge", func() bool {
			b, err := c.Bounds(ctx, ledger.Local)
			return err == nil && b.GetFirstIndex() > 0
		})
		must.Do(errors.Join(err, c.Close()))
	}
}
