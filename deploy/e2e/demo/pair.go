package main

import (
	"context"
	"fmt"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/metadata"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
)

// pair is the part of the story about a group of two, which elects no master. Its nodes are always processes.
type pair struct {
	*cluster.Cluster
	app   *application
	open  map[string]bool // the bodies that were sent and not yet received
	lines []string        // wait for their turn to be printed
}

func (p *pair) say(format string, args ...any) {
	p.lines = append(p.lines, fmt.Sprintf(format, args...))
}

// beside plays the pair's part while an act runs, as both mostly wait for timeouts. It is printed after that act.
func (p *pair) beside(r *rig.Run, act func(context.Context)) func(context.Context) {
	return func(ctx context.Context) {
		played, ctx := errgroup.WithContext(ctx)
		played.Go(func() error {
			return must.Try(func() { r.Stage("pair", func(l *cluster.Launcher) { p.play(ctx, l) }) })
		})
		played.Go(func() error { return must.Try(func() { act(ctx) }) })
		err := played.Wait()
		step("Meanwhile, the master of a pair is killed with -9, and a consumer goes on at the slave")
		for _, line := range p.lines {
			say("%s", line)
		}
		must.Do(err)
	}
}

func (p *pair) play(ctx context.Context, l *cluster.Launcher) {
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(ctx, "x-mq-client-id", "demo"), 4*patience)
	defer cancel()
	p.Cluster, p.open = must.Get(l.Start(ctx, 2, "mappedFileSizeCommitLog=16MiB")), map[string]bool{}
	p.begin(ctx)
	p.loseMaster(ctx)
	p.bringBack(ctx)
	must.Do(l.Deaths())
}

// begin leaves the consumer with a backlog.
func (p *pair) begin(ctx context.Context) {
	const topic = "DemoPair"
	slave := p.Nodes[1]
	conn := must.Get(p.Dial(slave.ProxyAddr))
	must.Do(p.AddTopic(ctx, topic, "NORMAL"))
	must.Do(p.AddProxy(ctx, slave))
	p.app = newApplication(ctx, conn, slave.ProxyAddr, topic)
	for _, prefix := range []string{"a", "b", "c"} {
		maps.Copy(p.open, p.app.sendMany(ctx, prefix))
	}
	got := must.Get(p.app.receive(ctx, patience/2))
	p.say("a sync master and one slave as processes: %d messages are sent through a proxy, %d received",
		len(p.open), len(got))
	for _, body := range got {
		delete(p.open, body)
	}
}

func (p *pair) loseMaster(ctx context.Context) {
	faults.Kill(p.Nodes[0].Processes()...)
	began, waiting := time.Now(), len(p.open)
	p.app.receiveAll(ctx, p.open)
	must.Hold(!p.Status(ctx, 1).GetOpen(), "the slave has become master")
	p.say("no node is master and no operator acts: the consumer has the other %d after %v",
		waiting, time.Since(began).Round(time.Millisecond))
}

func (p *pair) bringBack(ctx context.Context) {
	must.Do(p.Heal())
	must.Get(p.Ready(ctx))
	sent := p.app.sendMany(ctx, "d")
	p.app.receiveAll(ctx, sent)
	p.say("the master is back: %d more are sent and received", sendsPerTopic)
}
