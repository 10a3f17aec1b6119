package main

import (
	"context"
	"flag"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const (
	liveTopic, idleTopic = "live", "idle"
	liveQueues           = 8
	sendTimeout          = 3 * time.Second
	progressEvery        = 5 * time.Second
)

type run struct {
	*rig.Run
	featureSizes
	duration        time.Duration
	pulls, receives int
	clients         int
	cores           float64
	rocketMQ        bool
	warmUp          time.Duration
	profile         string
	settings        []string

	delivery    deliveryOptions
	bulkRate    float64
	logMiB      int64
	quotaRounds int
}

func main() {
	r := &run{Run: rig.New("scale").WithForm()}
	scenes := rig.ScenesFlag("all", "pulls", "receives", "clients", "large", "lite", "waves", "urgent",
		"delayed", "waiting", "transactions", "retention", "quotas")
	r.defineFlags()
	r.delivery.defineFlags()
	flag.Float64Var(&r.bulkRate, "rate", 200, "MB a second in the scene retention")
	flag.Int64Var(&r.logMiB, "size", 4096, "maxLogSize of the scene retention, in MiB")
	flag.IntVar(&r.quotaRounds, "rounds", 15, "pairs of phases for each protocol in the scene quotas")
	floodBy := flag.String("flood", "", "with -crowd-at: be the neighbour of the scene quotas, by this protocol")
	flag.DurationVar(&r.duration, "duration", 10*time.Minute, "length of each overload, and of delayed and retention")
	flag.IntVar(&r.pulls, "pulls", 200_000, "parked pulls")
	flag.IntVar(&r.receives, "receives", 100_000, "idle receives")
	flag.IntVar(&r.clients, "clients", 2000, "clients of the scene clients")
	flag.Float64Var(&r.cores, "cores", 0.5, "CPU of each node in an overload")
	flag.BoolVar(&r.rocketMQ, "rocketmq", false, "play the scenes pulls and receives on RocketMQ too (Java 17, Maven)")
	flag.DurationVar(&r.warmUp, "warm-up", time.Minute, "time for RocketMQ's compilers")
	crowdAt := flag.String("crowd-at", "", "be only the waiting clients of one scene, at this address")
	flag.StringVar(&r.profile, "profile", "", "folder for profiles of the first node's CPU and heap under the load")
	flag.Func("set", "a setting of all nodes, as proxy.maxReceives=1000; may be repeated", func(s string) error {
		r.settings = append(r.settings, s)
		return nil
	})
	if flag.Parse(); *floodBy != "" {
		flood(context.Background(), *floodBy, *crowdAt, quotaExcess*quota, quotaPhase)
		return
	}
	if *crowdAt != "" {
		r.crowd(scenes()[0]).play(context.Background(), *crowdAt)
		return
	}
	r.settings = nil // Main parses the flags again
	r.Main(func(ctx context.Context) {
		must.Hold(min(r.pulls, r.receives) >= idleQueues && r.clients >= 1 && r.cores >= 0.01 && r.duration >= time.Second,
			"-pulls and -receives must be %d or more, -clients 1, -cores 0.01 and -duration 1s", idleQueues)
		r.checkSizes()
		if slices.Contains(scenes(), "retention") {
			grpcx.PoolBuffers()
		}
		r.Scenes(scenes(), func(name string, l *cluster.Launcher) { r.play(ctx, name, l) })
	})
}

func (r *run) play(ctx context.Context, name string, l *cluster.Launcher) {
	switch name {
	case "pulls", "receives":
		r.besideWaiting(ctx, l, r.crowd(name))
	case "clients":
		r.overload(ctx, l, manyClients(r.clients))
	case "large":
		r.overload(ctx, l, largeBodies)
	case "lite":
		r.manyLiteTopics(ctx, l)
	case "waves":
		r.playWaves(ctx, l)
	case "urgent":
		r.urgent(ctx, l)
	case "delayed":
		r.startDelivery(ctx, l, 3).playDelayed(ctx)
	case "waiting":
		r.startDelivery(ctx, l, 1).playWaiting(ctx)
	case "transactions":
		r.startDelivery(ctx, l, 3).playTransactions(ctx)
	case "retention":
		r.playRetention(ctx, l)
	case "quotas":
		r.playQuotas(ctx, l)
	}
}

func (r *run) crowd(scene string) crowd {
	if scene == "pulls" {
		return parkedPulls(r.pulls)
	}
	return idleReceives(r.receives)
}
