package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// longestPause is from where on puts or reads count as stopped.
const longestPause = 5 * time.Second

// retentionRun is the settings and the measurements of the scene retention.
type retentionRun struct {
	*cluster.Cluster
	*rig.Run

	size          int64 // maxLogSize
	duration      time.Duration
	rate, reached float64 // MB a second
	put, read     rig.Meter
	peak          int64 // bytes on the fullest disk
}

func (r *run) playRetention(ctx context.Context, l *cluster.Launcher) {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // the heap is small, and the nodes need the CPUs
	s := &retentionRun{Run: r.Run, size: retentionLogSize, duration: rig.Flags.Duration, rate: r.bulkRate}
	must.Hold(s.rate*1e6*s.duration.Seconds() >= 1.25*float64(s.size),
		"-duration at -rate has to fill more than a disk, which is a quarter larger than the log")
	l.Form = cluster.Services // the slaves are storages without a config sync node
	s.start(ctx, l)
	s.measure(ctx)
}

func (r *retentionRun) measure(ctx context.Context) {
	must.Do(produceBulk(ctx, r.Cluster, r.rate, &r.put, func() bool { return r.put.Progress().Events > bulkQueues }))
	g, ctx := errgroup.WithContext(ctx)
	beside, cancel := context.WithCancel(ctx)
	defer cancel()
	g.Go(func() error { return consumeBulk(beside, r.Cluster, &r.read) })
	g.Go(func() error { return r.watchDisks(beside) })
	g.Go(func() error {
		defer cancel()
		return must.Try(func() { r.story(ctx) })
	})
	err := g.Wait()
	put, read := r.put.Progress(), r.read.Progress()
	r.Note("retention: messages put; read", "%d; %d", put.Events, read.Events)
	r.Within("retention: longest pause of puts", put.Pause, longestPause)
	r.Within("retention: longest pause of reads", read.Pause, longestPause)
	// The room includes the puts between two looks of retention.
	room := r.size + 3*r.size/logFiles + int64(r.rate*1e6*cleanInterval.Seconds())
	r.Check("retention: MiB on the fullest disk", r.peak>>20, fmt.Sprint("<= ", room>>20), r.peak <= room)
	r.Check("retention: MB a second on this machine", int(r.reached), fmt.Sprint(">= ", 0.9*r.rate),
		r.reached >= 0.9*r.rate)
	must.Do(err)
}

func (r *retentionRun) watchDisks(ctx context.Context) error {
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

func (r *retentionRun) story(ctx context.Context) {
	r.await(ctx, lateSlave, "a first message", func(s *client.NodeStatus) bool {
		return s.GetWatermarks().GetDispatchedOffset() > 0 // an empty slave has nothing to give up
	})
	must.Do(r.Nodes[lateSlave].Storage().Terminate(r.Patience))
	fmt.Printf("slave %d is stopped; %.0f MB/s for %v\n", lateSlave, r.rate, r.duration)
	began, before := time.Now(), r.put.Progress().Events
	must.Do(produceBulk(ctx, r.Cluster, r.rate, &r.put, func() bool { return time.Since(began) > r.duration }))
	mb := float64(r.put.Progress().Events-before) * bulkBody / 1e6
	r.reached = mb / time.Since(began).Seconds()
	fmt.Printf("%.0f MB put at %.0f MB/s; now %.0f MB/s, and slave %d starts\n", mb, r.reached, r.rate/4, lateSlave)
	r.comeBack(ctx)
	r.await(ctx, 0, "the group at the end", func(*client.NodeStatus) bool {
		return r.read.Progress().Events == r.put.Progress().Events
	})
	verify := exec.CommandContext(ctx, filepath.Join(r.Bin, "tandemctl"), "verify", r.Addrs[0], r.Addrs[lateSlave])
	verify.Stdout, verify.Stderr = os.Stdout, os.Stderr
	must.Do(verify.Run())
}

// comeBack starts the stopped slave, and keeps up a quarter of the load until it has caught up.
func (r *retentionRun) comeBack(ctx context.Context) {
	began := time.Now()
	must.Do(r.Nodes[lateSlave].Storage().Start())
	var back atomic.Bool
	var last *client.NodeStatus
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return produceBulk(ctx, r.Cluster, r.rate/4, &r.put, back.Load) })
	err := must.Try(func() {
		r.await(ctx, lateSlave, "in sync", func(s *client.NodeStatus) bool {
			last = s
			return s.GetWhole() && s.GetUpstream().GetState() == storagev1.LinkState_LINK_STATE_IN_SYNC
		})
	})
	back.Store(true)
	must.Do(errors.Join(g.Wait(), err))
	must.Hold(last.GetStartedAnew() != nil, "the slave did not have to start anew: too little was put")
	fmt.Printf("slave %d started anew at %d, and is complete and in sync after %v\n",
		lateSlave, last.GetStartedAnew().GetToOffset(), time.Since(began).Round(100*time.Millisecond))
}
