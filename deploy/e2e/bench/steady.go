package main

import (
	"context"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const (
	steadyLoad = "steady"
	// pacedQueues is the number of queues in the topics of the steady loads, as in the OpenMessaging Benchmark.
	pacedQueues = 16
	pacedTime   = 5 * time.Second
	// leadIn messages pass before a measurement, so that each queue has its file and the consumer has each queue.
	// In a warm-up there are warmLeadIn, because a steady load alone has too few messages for a JVM's compilers.
	leadIn, warmLeadIn = 320, 5000
)

var (
	grpcSteady, classicSteady = paced(byGRPC, 300), paced(byClassic, 2000)

	steadyLoads = []load{classicSteady, grpcSteady}
)

// paced returns the steady load of a client, with so many messages a second.
func paced(client javaClient, rate int) load {
	return load{client, steadyLoad, "#", rate * int(pacedTime/time.Second), fmt.Sprint("pace ", rate), pacedTime}
}

// pacedName is the name of the topic and the group of the nth steady load on a site.
func pacedName(n int) string { return fmt.Sprint("paced", n) }

// steadyRows have no goals.
func steadyRows() (all []row) {
	for _, l := range steadyLoads {
		for _, name := range []string{cpuEach, p50, p99} {
			for _, server := range []string{toBroker, toServices} {
				all = append(all, compare(productionID, l.at(server), l.at(toRocketMQ), name, 0))
			}
		}
	}
	return all
}

// watchSteady measures a steady load. Its clients start before the measurement and stop after it.
func (l load) watchSteady(ctx context.Context, v *revision, name string, s *site, endpoint string) figures {
	s.pacedRuns++
	j, fresh := v.java(ctx, l.client), pacedName(s.pacedRuns)
	join, leave := load{topic: fresh, count: leadIn, command: "join " + fresh}, load{topic: fresh, command: "leave"}
	if v.warming {
		join.count = warmLeadIn
	}
	v.inProbe.atEnd(func() error {
		_, err := leave.run(ctx, j, endpoint, "")
		return err
	})
	must.Get(join.run(ctx, j, endpoint, ""))
	s.settle(ctx)
	l.topic = fresh
	return l.watch(ctx, v, name, s, endpoint)
}
