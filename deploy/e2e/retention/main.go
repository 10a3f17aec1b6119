package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// longestPause is from where on puts or reads count as stopped.
const longestPause = 5 * time.Second

// run is the settings and the measurements of one run.
type run struct {
	*cluster.Cluster

	size          int64 // maxLogSize
	duration      time.Duration
	rate, reached float64 // MB a second
	put, read     flow
	peak          int64 // bytes on the fullest disk
}

func main() {
	grpcx.PoolBuffers()
	debug.SetGCPercent(1000) // the heap is small, and the nodes need the CPUs
	r := &run{}
	bin := flag.String("bin", "bin", "folder of the binaries (make build)")
	flag.DurationVar(&r.duration, "duration", 10*time.Minute, "time at the full rate")
	flag.Float64Var(&r.rate, "rate", 200, "MB a second")
	mib := flag.Int64("size", 4096, "maxLogSize, MiB")
	flag.Parse()
	r.size = *mib << 20
	cluster.Run("retention", false, func(ctx context.Context, dir string) error {
		l := cluster.NewLauncher(*bin, dir)
		return errors.Join(r.all(ctx, l), l.Close())
	})
	fmt.Println("OK")
}

func (r *run) all(ctx context.Context, l *cluster.Launcher) error {
	if r.rate*1e6*r.duration.Seconds() < 1.25*float64(r.size) {
		return errors.New("-duration at -rate has to fill more than a disk, which is a quarter larger than -size")
	}
	if err := r.start(ctx, l); err != nil {
		return err
	}
	return r.measure(ctx)
}

func (r *run) measure(ctx context.Context) error {
	if err := produce(ctx, r.Cluster, r.rate, &r.put, func() bool { return r.put.count.Load() > queues }); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	beside, cancel := context.WithCancel(ctx)
	defer cancel()
	g.Go(func() error { return consume(beside, r.Cluster, &r.read) })
	g.Go(func() error { return r.watchDisks(beside) })
	g.Go(func() error {
		defer cancel()
		return r.story(ctx)
	})
	err := g.Wait()
	fmt.Printf("%d messages put, longest pause %v; %d read, longest pause %v\n", r.put.count.Load(),
		r.put.pause.Round(time.Millisecond), r.read.count.Load(), r.read.pause.Round(time.Millisecond))
	fmt.Printf("fullest disk: %d MiB of %d, with maxLogSize %d\n", r.peak>>20, (r.size+r.size/4)>>20, r.size>>20)
	switch {
	case err != nil:
		return err
	case r.peak > r.size+3*r.size/files+int64(r.rate*1e6*interval.Seconds()):
		return errors.New("a disk held more than maxLogSize, three files and the puts between two looks")
	case max(r.put.pause, r.read.pause) > longestPause:
		return errors.New("puts or reads stopped")
	case r.reached < 0.9*r.rate:
		return errors.New("all else held, but this machine did not reach the rate")
	}
	return nil
}

func (r *run) watchDisks(ctx context.Context) error {
	for backoff.Sleep(ctx, 50*time.Millisecond) {
		for _, n := range r.Nodes {
			used, err := vfs.OS().UsedSpace(n.Dir)
			if err != nil {
				return err
			}
			r.peak = max(r.peak, used)
		}
	}
	return nil
}

func (r *run) story(ctx context.Context) error {
	err := r.await(ctx, late, "a first message", func(s *client.NodeStatus) bool {
		return s.GetWatermarks().GetDispatchedOffset() > 0 // an empty slave has nothing to give up
	})
	if err = errors.Join(err, r.Nodes[late].Storage().Terminate(r.Patience)); err != nil {
		return err
	}
	fmt.Printf("slave %d is stopped; %.0f MB/s for %v\n", late, r.rate, r.duration)
	began, before := time.Now(), r.put.count.Load()
	if err := produce(ctx, r.Cluster, r.rate, &r.put, func() bool { return time.Since(began) > r.duration }); err != nil {
		return err
	}
	mb := float64(r.put.count.Load()-before) * bodySize / 1e6
	r.reached = mb / time.Since(began).Seconds()
	fmt.Printf("%.0f MB put at %.0f MB/s; now %.0f MB/s, and slave %d starts\n", mb, r.reached, r.rate/4, late)
	if err := r.comeBack(ctx); err != nil {
		return err
	}
	err = r.await(ctx, 0, "the group at the end", func(*client.NodeStatus) bool {
		return r.read.count.Load() == r.put.count.Load()
	})
	if err != nil {
		return err
	}
	verify := exec.CommandContext(ctx, filepath.Join(r.Bin, "tandemctl"), "verify", r.Addrs[0], r.Addrs[late])
	verify.Stdout, verify.Stderr = os.Stdout, os.Stderr
	return verify.Run()
}

// comeBack starts the stopped slave, and keeps up a quarter of the load until it has caught up.
func (r *run) comeBack(ctx context.Context) error {
	began := time.Now()
	if err := r.Nodes[late].Storage().Start(); err != nil {
		return err
	}
	var back atomic.Bool
	var last *client.NodeStatus
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return produce(ctx, r.Cluster, r.rate/4, &r.put, back.Load) })
	g.Go(func() error {
		defer back.Store(true)
		return r.await(ctx, late, "in sync", func(s *client.NodeStatus) bool {
			last = s
			return s.GetWhole() && s.GetUpstream().GetState() == storagev1.LinkState_LINK_STATE_IN_SYNC
		})
	})
	if err := g.Wait(); err != nil {
		return err
	}
	if last.GetStartedAnew() == nil {
		return errors.New("the slave did not have to start anew: too little was put")
	}
	fmt.Printf("slave %d started anew at %d, and is complete and in sync after %v\n",
		late, last.GetStartedAnew().GetToOffset(), time.Since(began).Round(100*time.Millisecond))
	return nil
}
