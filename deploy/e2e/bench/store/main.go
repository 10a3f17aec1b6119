package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/bench/puts"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client/examples/kv"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/client/ledger/replica"
)

// A large state has values of this size, which so many callers put.
const largeValue, fillers = 4096, 64

func main() {
	p := &process{}
	commands := map[string]worker.Command{
		"open": p.open, "load": p.load, "fill": p.fill, "busy": p.busy, "idle": p.idle, "snapshot": p.snapshot,
		"memory": memory, "size": p.size,
	}
	if err := worker.Run(context.Background(), os.Stdin, os.Stdout, commands); err != nil {
		log.Fatal("store: ", err)
	}
}

type process struct {
	store *kv.Store

	// The puts between busy and idle.
	callers  errgroup.Group
	stopping atomic.Bool
	longest  []time.Duration // of each caller
}

func (p *process) open(ctx context.Context, args *worker.Args, _ *worker.Answer) error {
	c, err := ledger.Dial(ledger.Options{Addresses: strings.Split(args.Text("addrs"), ",")})
	if err != nil {
		return err
	}
	p.store, err = kv.Open(c, replica.Options{Dir: args.Text("dir"), SnapshotAfter: int64(args.Int("after")), Purge: true})
	if err != nil {
		return err
	}
	go func() { log.Fatal("store: the replica has stopped: ", p.store.Run(ctx)) }()
	wait, cancel := context.WithTimeout(ctx, cluster.Patience)
	defer cancel()
	_, err = p.store.Get(wait, "")
	return err
}

func (p *process) put(ctx context.Context, key, value string) error {
	_, err := p.store.Put(ctx, "", key, value)
	return err
}

func (p *process) load(ctx context.Context, args *worker.Args, a *worker.Answer) (err error) {
	if err := p.put(ctx, "first", ""); err != nil { // who connects is not measured
		return err
	}
	*a, err = worker.Loop(args.Int("under"), args.Duration("time"), func(i int) func() error {
		return puts.Caller(i, func(key, value string) error { return p.put(ctx, key, value) })
	})
	return err
}

func (p *process) fill(ctx context.Context, args *worker.Args, _ *worker.Answer) error {
	var all errgroup.Group
	all.SetLimit(fillers)
	value := strings.Repeat("v", largeValue)
	for i := range args.Int("mib") << 20 / largeValue {
		all.Go(func() error { return p.put(ctx, fmt.Sprint("large ", i), value) })
	}
	return all.Wait()
}

func (p *process) busy(ctx context.Context, args *worker.Args, _ *worker.Answer) error {
	p.stopping.Store(false)
	p.longest = make([]time.Duration, args.Int("under"))
	for i := range p.longest {
		put := puts.Caller(i, func(key, value string) error { return p.put(ctx, key, value) })
		p.callers.Go(func() (err error) {
			for more := true; more; more = err == nil && !p.stopping.Load() {
				began := time.Now()
				err = put()
				p.longest[i] = max(p.longest[i], time.Since(began))
			}
			return err
		})
	}
	return nil
}

func (p *process) idle(_ context.Context, _ *worker.Args, a *worker.Answer) error {
	p.stopping.Store(true)
	err := p.callers.Wait()
	a.Number["longest ms"] = slices.Max(p.longest).Seconds() * 1e3
	return err
}

func (p *process) snapshot(ctx context.Context, _ *worker.Args, _ *worker.Answer) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.Patience)
	defer cancel()
	return p.store.Snapshot(ctx)
}

func (p *process) size(ctx context.Context, _ *worker.Args, a *worker.Answer) error {
	all, err := p.store.All(ctx)
	for key, value := range all {
		a.Number["MiB"] += float64(len(key)+len(value)) / (1 << 20)
	}
	return err
}

func memory(_ context.Context, _ *worker.Args, a *worker.Answer) error {
	peak, peakErr := cluster.Memory(os.Getpid(), "VmHWM")
	debug.FreeOSMemory()
	kept, keptErr := cluster.Memory(os.Getpid(), "VmRSS")
	a.Number["peak MiB"], a.Number["kept MiB"] = peak, kept
	const resetPeak = "5" // see proc_pid_clear_refs(5)
	return errors.Join(peakErr, keptErr, os.WriteFile("/proc/self/clear_refs", []byte(resetPeak), 0))
}
