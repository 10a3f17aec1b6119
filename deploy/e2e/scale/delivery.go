package main

import (
	"context"
	"flag"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
)

// deliveryOptions are the flags of the scenes delayed, waiting and transactions.
type deliveryOptions struct {
	delayed, waiting, transactions int
	slack                          time.Duration
}

func (o *deliveryOptions) defineFlags() {
	flag.IntVar(&o.delayed, "delayed", 1_000_000, "messages of the scene delayed, which become due within -duration")
	flag.IntVar(&o.waiting, "waiting", 10_000_000, "messages of the scene waiting; each takes 400 bytes of disk")
	flag.IntVar(&o.transactions, "transactions", 100_000, "transactions of that scene")
	flag.DurationVar(&o.slack, "slack", 0, "for a busy machine: added to the bounds of the scenes delayed and waiting")
}

// deliveryRun is one of those scenes.
type deliveryRun struct {
	*cluster.Cluster
	*rig.Run
	deliveryOptions
	duration time.Duration
}

func (r *run) startDelivery(ctx context.Context, l *cluster.Launcher, nodes int) *deliveryRun {
	c := must.Get(l.Start(ctx, nodes,
		"transactionTimeOut=1s", "transactionCheckInterval=1s", "transactionCheckMax=100"))
	return &deliveryRun{c, r.Run, r.delivery, r.duration}
}
