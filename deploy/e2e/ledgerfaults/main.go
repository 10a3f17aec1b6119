package main

import (
	"context"
	"flag"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rounds"
)

func main() {
	t := &torture{Run: rounds.New(rig.New("torture-ledger"))}
	lasts := flag.Duration("duration", 10*time.Minute, "how long, in rounds of 3 to 8 s of faults, and checks")
	kills := flag.Int("kills", 0, "instead: kill the leader this often under load, and measure the pause of appends")
	away := flag.Duration("isolate", 0, "instead: cut a follower off for so long, three ways, and watch its return")
	scenes := rig.ScenesFlag("", "upgrade1", "upgrade2", "upgrade3", "upgrade4", "upgrade5", "purge")
	var size purgeSize
	flag.IntVar(&size.entries, "entries", 20_000_000, "entries of 200 bytes in the scene purge")
	flag.IntVar(&size.limit, "limit", 1024, "maxLogSize in the scene purge, MiB")
	t.Main(func(ctx context.Context) {
		switch {
		case len(scenes()) > 0:
			t.Scenes(scenes(), func(name string, l *cluster.Launcher) {
				(&scene{Launcher: l, Report: &t.Report}).play(ctx, name, size)
			})
		case *kills > 0:
			t.underLoad(ctx, func(c *group, w *writers) { t.killLeaders(ctx, c, w, *kills) })
		case *away > 0:
			t.underLoad(ctx, func(c *group, w *writers) { t.cutFollowers(ctx, c, w, *away) })
		default:
			t.Play(ctx, t, func(int) bool { return time.Since(t.Began) < *lasts })
		}
	})
}
