package scale

import (
	"context"
	"flag"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

var (
	withRocketMQ  = flag.Bool("rocketmq", false, "play the scenes pulls, receives, link and lite on RocketMQ too")
	profileDir    = flag.String("profile", "", "folder for profiles of the first node's CPU and heap under the load")
	retentionRate = flag.Float64("rate", 200, "MB a second in the scene retention")
)

// TestMain also runs the clients that a scene starts as processes of their own.
func TestMain(m *testing.M) {
	switch args := os.Args[1:]; {
	case len(args) == 3 && args[0] == "flood":
		protocol, addr := args[1], args[2]
		flood(context.Background(), protocol, addr, quotaExcess*quota, quotaPhase)
	case len(args) == 4 && args[0] == "crowd":
		crowds := map[string]func(int) crowd{"pulls": parkedPulls, "receives": idleReceives}
		name, requests, addr := args[1], must.Get(strconv.Atoi(args[2])), args[3]
		crowds[name](requests).play(context.Background(), addr)
	default:
		rig.Main(m)
	}
}

func TestScale(t *testing.T) {
	for _, name := range []string{
		"pulls", "receives", "crowd", "clients", "large", "link", "lite", "waves", "urgent", "longlog",
		"delayed", "waiting", "transactions", "retention", "quotas",
	} {
		t.Run(name, func(t *testing.T) {
			rig.PlayForms(t, func(ctx context.Context, scene *rig.Run) {
				must.Hold(rig.Flags.Duration >= time.Second, "-duration must be 1s or more")
				r := &run{
					Run: scene, short: testing.Short(),
					rocketMQ: *withRocketMQ, profile: *profileDir, bulkRate: *retentionRate,
				}
				r.play(ctx, name, r.Launcher(name))
			})
		})
	}
}

func (r *run) play(ctx context.Context, name string, l *cluster.Launcher) {
	switch name {
	case "pulls":
		r.besideWaiting(ctx, l, parkedPulls(crowdPulls))
	case "receives":
		r.besideWaiting(ctx, l, idleReceives(crowdReceives))
	case "crowd":
		r.besideFrozenCrowd(ctx, l)
	case "clients":
		r.overload(ctx, l, manyClients(overloadClients))
	case "large":
		r.overload(ctx, l, largeBodies)
	case "link":
		r.playFullLink(ctx, l)
	case "lite":
		r.manyLiteTopics(ctx, l)
	case "waves":
		r.playWaves(ctx, l)
	case "urgent":
		r.urgent(ctx, l)
	case "longlog":
		r.playLongLog(ctx, l)
	case "delayed":
		r.startDelivery(ctx, l, 3).playDelayed(ctx)
	case "waiting":
		r.startDelivery(ctx, l, 1).playWaiting(ctx)
	case "transactions":
		r.startDelivery(ctx, l, 3).playTransactions(ctx)
	case "retention":
		grpcx.PoolBuffers()
		r.playRetention(ctx, l)
	case "quotas":
		r.playQuotas(ctx, l)
	}
}
