package main

import (
	"context"
	"flag"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// run is the flags, and the cluster of the scene that is played.
type run struct {
	*cluster.Cluster
	*harness.Run

	delayed, waiting, transactions int
	duration, slack                time.Duration
}

func main() {
	r := &run{Run: harness.New("delivery")}
	chosen := harness.ScenesFlag("all", "delayed", "waiting", "transactions")
	flag.IntVar(&r.delayed, "delayed", 1_000_000, "messages of the scene delayed")
	flag.DurationVar(&r.duration, "duration", 10*time.Minute, "time in which these are put and become due")
	flag.IntVar(&r.waiting, "waiting", 10_000_000, "messages of the scene waiting; each takes 400 bytes of disk")
	flag.IntVar(&r.transactions, "transactions", 100_000, "transactions of that scene")
	flag.DurationVar(&r.slack, "slack", 0, "for a busy machine: added to each bound of time")
	scenes := map[string]struct {
		nodes int
		play  func(context.Context)
	}{"delayed": {3, r.playDelayed}, "waiting": {1, r.playWaiting}, "transactions": {3, r.playTransactions}}
	r.Main(func(ctx context.Context) {
		r.Scenes(chosen(), func(name string, l *cluster.Launcher) {
			r.Cluster = must.Get(l.Start(ctx, scenes[name].nodes,
				"transactionTimeOut=1s", "transactionCheckInterval=1s", "transactionCheckMax=100"))
			scenes[name].play(ctx)
		})
	})
}
