package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

const (
	restID    = "rest"
	restProbe = "master without clients, "
	// restTime is the length of a measurement, and of the wait before it: proxies call more often after their start.
	restTime = 6 * time.Second

	callsAnswered, shareOfCore = "calls a second", "% of a core"
)

func restRows() (all []row) {
	for _, p := range restProbes() {
		all = append(all,
			row{id: restID, of: figure{p.name, callsAnswered}, goal: 10},
			row{id: restID, of: figure{p.name, shareOfCore}})
	}
	return all
}

func restProbes() []probe {
	return []probe{
		{restProbe + toServices, atRest(cluster.Services, cluster.Proxy, cluster.Storage, cluster.ConfigSync), alone},
		{restProbe + toBroker, atRest(cluster.Broker, "broker"), alone},
	}
}

// atRest measures the master of three nodes, each of which has a proxy.
func atRest(form cluster.Form, programs ...string) measurement {
	return func(ctx context.Context, v *revision, _ string) figures {
		l := v.launcher(ctx, &v.inProbe, programs...)
		l.Form = form
		group := must.Get(l.Start(ctx, 3, fmt.Sprint("mappedFileSizeCommitLog=", smallFile)))
		for _, n := range group.Nodes {
			must.Do(group.AddProxy(ctx, n))
		}
		master, all := group.Nodes[must.Get(group.Ready(ctx))], processes{}
		for _, p := range master.Processes() {
			all[p.Name] = service{p}
		}
		must.Sleep(ctx, restTime)
		callsBefore := answeredCalls(ctx, master)
		cpuBefore, _ := all.spent()
		must.Sleep(ctx, restTime)
		cpu, _ := all.spent()
		return figures{
			callsAnswered: (answeredCalls(ctx, master) - callsBefore) / restTime.Seconds(),
			shareOfCore:   100 * (cpu - cpuBefore) / restTime.Seconds(),
		}
	}
}

func answeredCalls(ctx context.Context, n *cluster.Node) (sum float64) {
	for _, p := range n.Processes() {
		for line := range strings.Lines(must.Get(rig.Fetch(ctx, "http://"+p.Debug+"/metrics"))) {
			if strings.HasPrefix(line, "rpc_server_call_duration_seconds_count") {
				fields := strings.Fields(line)
				sum += must.Get(strconv.ParseFloat(fields[len(fields)-1], 64))
			}
		}
	}
	return sum
}
