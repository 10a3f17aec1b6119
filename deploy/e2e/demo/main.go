package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/client"
)

func main() {
	bin := flag.String("bin", "bin", "folder of the binaries (make build)")
	store := flag.String("store", "services/storage/app/testdata/golden/rocketmq-5.3.3-crash.tar.gz", "archive with a store that RocketMQ wrote")
	compose := flag.String("compose", "", "run the nodes as containers of this compose file")
	keep := flag.Bool("keep", false, "keep the data folder")
	flag.Parse()
	cluster.Run("demo", *keep, func(ctx context.Context, dir string) error {
		l := cluster.NewLauncher(*bin, dir)
		return errors.Join(run(ctx, l, *store, *compose), l.Close())
	})
}

// run tells the story; every step either holds or ends it.
func run(ctx context.Context, l *cluster.Launcher, archive, compose string) error {
	began := time.Now()
	golden := filepath.Join(l.Dir, "golden")
	step("A store that a real RocketMQ wrote")
	if err := unpack(archive, golden); err != nil {
		return fmt.Errorf("unpack %s: %w", archive, err)
	}
	c, err := newSite(ctx, l, compose)
	if err != nil {
		return err
	}
	defer c.stopAll()
	s := &story{
		cluster: c, golden: golden, sent: newBook(), leads: "master", reader: newConsumer(c),
		writer: c.group.Client.Producer(client.ProducerOptions{}),
	}
	g := &group{cluster: c}
	aPair := func(ctx context.Context) error { return playPair(ctx, l.Bin, l.Dir) }
	for _, act := range []func(context.Context) error{
		s.takeOver, s.transfer, s.killSlaves, s.killMaster, s.changeMaster, s.useProxy,
		s.readFromSlave, s.verify, s.verifyTables, aPair, g.run,
	} {
		if err := act(ctx); err != nil {
			return err
		}
	}
	fmt.Printf("\nDEMO OK: %d messages acknowledged, all 3 nodes killed in turn and back, 3 logs of %s are the same bytes;\n"+
		"         a pair's consumer went on without a master;\n"+
		"         %d appends acknowledged, all 3 ledgers killed and back, 3 logs of %d entries are equal (%.1f s)\n",
		s.sent.acknowledged(), size(s.end), len(g.load.acked), g.end+1, time.Since(began).Seconds())
	return nil
}
