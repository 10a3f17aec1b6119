package scale

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

// deliverySizes are the numbers of messages in the scenes of these names. One that waits takes 400 bytes of disk.
type deliverySizes struct{ delayed, waiting, transactions int }

// deliveryRun is one of those scenes.
type deliveryRun struct {
	*cluster.Cluster
	*rig.Run
	deliverySizes
	duration, slack time.Duration
}

func (r *run) startDelivery(ctx context.Context, l *cluster.Launcher, nodes int) *deliveryRun {
	c := must.Get(l.Start(ctx, nodes,
		"transactionTimeOut=1s", "transactionCheckInterval=1s", "transactionCheckMax=100"))
	sizes := deliverySizes{delayed: 1_000_000, waiting: 10_000_000, transactions: 100_000}
	if r.short {
		sizes = deliverySizes{delayed: 20_000, waiting: 200_000, transactions: 6000}
	}
	return &deliveryRun{c, r.Run, sizes, rig.Flags.Duration, rig.Flags.Slack}
}
