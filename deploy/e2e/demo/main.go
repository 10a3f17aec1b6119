package main

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client"
)

// goldenStore is a store that RocketMQ wrote.
const goldenStore = "services/storage/app/testdata/golden/rocketmq-5.3.3-crash.tar.gz"

func main() {
	r := rig.New("demo")
	compose := flag.String("compose", "", "run the nodes as containers of this compose file")
	r.Main(func(ctx context.Context) {
		r.Stage("", func(l *cluster.Launcher) { run(ctx, r, l, *compose) })
	})
}

// run tells the story; every step either holds or ends it.
func run(ctx context.Context, r *rig.Run, l *cluster.Launcher, compose string) {
	golden := filepath.Join(l.Dir, "golden")
	step("A store that a real RocketMQ wrote")
	rig.Unpack(ctx, goldenStore, golden, "--strip-components=1")
	setTraceVariables()
	c := newSite(ctx, l, compose)
	defer c.stopAll()
	s := &story{
		cluster: c, golden: golden, sent: &rig.Puts{Topic: topic}, leads: "master", reader: newConsumer(c),
		writer: c.group.Client.Producer(client.ProducerOptions{}),
	}
	g := &group{cluster: c}
	for _, act := range []func(context.Context){
		s.takeOver, s.transfer, s.killSlaves, s.killMaster, s.changeMaster, new(pair).beside(r, s.useProxy),
		s.traceCommitLog, s.traceConfigSync,
		s.readFromSlave, s.verify, s.awaitArchive, s.verifyTables, g.run, s.restore,
	} {
		act(ctx)
	}
	fmt.Printf("\nDEMO OK: %d messages acknowledged, all 3 nodes killed in turn and back, 3 logs of %s are the same bytes;\n"+
		"         a pair's consumer went on without a master;\n"+
		"         %d appends acknowledged, all 3 ledgers killed and back, 3 logs of %d entries are equal;\n"+
		"         all 3 nodes deleted, and restored from their archive (%.1f s)\n",
		s.sent.Count(judge.MustBeStored), size(s.end), len(g.load.acked), g.end+1, time.Since(r.Began).Seconds())
}
