// Command raft is one process of a benchmark of hashicorp/raft with its write-ahead log. deploy/e2e/bench starts three of it
// and tells them what to do, in the way that deploy/e2e/internal/worker describes.
//
//	open     a node: id, dir, nodes (addresses of all, its own at the place `id`); node 0 becomes the leader
//	load     under, time: callers in the leader's process
//	put      the same with puts, for nodes that were opened with the word store
package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"github.com/tandemlog/tandem/deploy/e2e/bench/peers/peer"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
)

const (
	bodySize = 200
	patience = time.Minute
	// A busy machine must not cost the leader its place.
	silence = 3 * time.Second
	// cached is how many of the last entries followers get from memory.
	cached = 4096
)

func main() {
	w := &process{}
	peer.Main("raft", map[string]peer.Command{"open": w.open, "load": w.apply, "put": w.put})
}

type process struct{ node *raft.Raft }

// nothing is a state machine without a state.
type nothing struct{}

func (nothing) Apply(*raft.Log) any                 { return nil }
func (nothing) Snapshot() (raft.FSMSnapshot, error) { return nothing{}, nil }
func (nothing) Restore(r io.ReadCloser) error       { return r.Close() }
func (nothing) Persist(s raft.SnapshotSink) error   { return s.Close() }
func (nothing) Release()                            {}

// open starts a node with the library's defaults but for elections; node 0 returns when it leads.
func (w *process) open(ctx context.Context, args *worker.Args, _ *worker.Answer) {
	id, addrs := args.Int("id"), strings.Split(args.Text("nodes"), ",")
	dir := filepath.Join(args.Text("dir"), args.Text("id"))
	must.Do(os.MkdirAll(dir, 0o755))
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(addrs[id])
	config.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Error, Output: os.Stderr})
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = silence, silence, silence
	if id != 0 {
		config.HeartbeatTimeout, config.ElectionTimeout = 5*silence, 5*silence
	}
	log := must.Get(wal.Open(dir))
	entries := must.Get(raft.NewLogCache(cached, log))
	transport := must.Get(raft.NewTCPTransportWithLogger(addrs[id], nil, 3, 10*time.Second, config.Logger))
	var machine raft.FSM = nothing{}
	var snapshots raft.SnapshotStore = raft.NewDiscardSnapshotStore()
	if args.Text("store") != "" {
		machine, snapshots = &store{values{}}, must.Get(raft.NewFileSnapshotStoreWithLogger(dir, 1, config.Logger))
	}
	w.node = must.Get(raft.NewRaft(config, machine, entries, log, snapshots, transport))
	if id != 0 {
		return
	}
	var all raft.Configuration
	for _, addr := range addrs {
		all.Servers = append(all.Servers, raft.Server{ID: raft.ServerID(addr), Address: raft.ServerAddress(addr)})
	}
	must.Do(w.node.BootstrapCluster(all).Error())
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	select {
	case <-w.node.LeaderCh():
		must.Do(w.node.Barrier(patience).Error())
	case <-ctx.Done():
		must.Fail("it does not lead: %w", ctx.Err())
	}
}

func (w *process) apply(_ context.Context, args *worker.Args, a *worker.Answer) {
	body := make([]byte, bodySize)
	*a = must.Get(worker.Loop(args.Int("under"), args.Duration("time"), func(int) func() error {
		return func() error { return w.node.Apply(body, patience).Error() }
	}))
}
