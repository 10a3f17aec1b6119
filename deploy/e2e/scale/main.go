package main

import (
	"context"
	"flag"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const (
	liveTopic, idleTopic = "live", "idle"
	liveQueues           = 8
	sendTimeout          = 3 * time.Second
	progressEvery        = 5 * time.Second
)

type run struct {
	*harness.Run
	featureSizes
	duration        time.Duration
	pulls, receives int
	clients         int
	cores           float64
	rocketMQ        bool
	warmUp          time.Duration
	profile         string
	settings        []string
}

func main() {
	r := &run{Run: harness.New("scale").WithForm()}
	scenes := harness.ScenesFlag("all", "pulls", "receives", "clients", "large", "lite", "waves", "urgent")
	r.defineFlags()
	flag.DurationVar(&r.duration, "duration", 10*time.Minute, "length of each overload")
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
	if flag.Parse(); *crowdAt != "" {
		r.crowd(scenes()[0]).play(context.Background(), *crowdAt)
		return
	}
	r.settings = nil // Main parses the flags again
	r.Main(func(ctx context.Context) {
		must.Hold(min(r.pulls, r.receives) >= idleQueues && r.clients >= 1 && r.cores >= 0.01 && r.duration >= time.Second,
			"-pulls and -receives must be %d or more, -clients 1, -cores 0.01 and -duration 1s", idleQueues)
		r.checkSizes()
		r.Scenes(scenes(), func(name string, l *cluster.Launcher) {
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
			}
		})
	})
}

func (r *run) crowd(scene string) crowd {
	if scene == "pulls" {
		return parkedPulls(r.pulls)
	}
	return idleReceives(r.receives)
}
