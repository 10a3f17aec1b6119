package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
)

// run is the flags, and the cluster of the scene that is played.
type run struct {
	*cluster.Cluster
	*cluster.Report

	bin, scenes                    string
	delayed, waiting, transactions int
	duration, slack                time.Duration
}

func main() {
	r := &run{}
	flag.StringVar(&r.bin, "bin", "bin", "folder of the binaries (make build)")
	flag.StringVar(&r.scenes, "scenes", "all", "all, or some of "+allScenes)
	flag.IntVar(&r.delayed, "delayed", 1_000_000, "messages of the scene delayed")
	flag.DurationVar(&r.duration, "duration", 10*time.Minute, "time in which these are put and become due")
	flag.IntVar(&r.waiting, "waiting", 10_000_000, "messages of the scene waiting; each takes 400 bytes of disk")
	flag.IntVar(&r.transactions, "transactions", 100_000, "transactions of that scene")
	flag.DurationVar(&r.slack, "slack", 0, "for a busy machine: added to each bound of time")
	flag.Parse()
	cluster.Main("delivery", r.all)
}

const allScenes = "delayed,waiting,transactions"

func (r *run) all(ctx context.Context, dir string, report *cluster.Report) (err error) {
	r.Report = report
	scenes := map[string]struct {
		nodes int
		play  func(context.Context) error
	}{"delayed": {3, r.playDelayed}, "waiting": {1, r.playWaiting}, "transactions": {3, r.playTransactions}}
	if r.scenes == "all" {
		r.scenes = allScenes
	}
	for name := range strings.SplitSeq(r.scenes, ",") {
		s, ok := scenes[name]
		if !ok {
			return fmt.Errorf("there is no scene %q; there are %s", name, allScenes)
		}
		r.Say("scene %s", name)
		r.Cluster, err = cluster.NewLauncher(r.bin, filepath.Join(dir, name)).Start(ctx, s.nodes,
			"transactionTimeOut=1s", "transactionCheckInterval=1s", "transactionCheckMax=100")
		if err == nil {
			err = s.play(ctx)
		}
		if err = errors.Join(err, r.Close()); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (r *run) within(what string, took, bound time.Duration) {
	r.Check(what, took.Round(time.Millisecond), fmt.Sprint("<= ", bound+r.slack), took <= bound+r.slack)
}
