package main

import (
	"context"
	"flag"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rounds"
)

func main() {
	lasts := flag.Duration("duration", 10*time.Minute, "how long, in rounds of 3 to 8 s of faults, and checks")
	kills := flag.Int("kills", 0, "instead: kill the leader this often under load, and measure the pause of appends")
	away := flag.Duration("isolate", 0, "instead: cut a follower off for so long, three ways, and watch its return")
	scenes := flag.String("scenes", "", "instead: play all, or some of "+sceneNames)
	var size purgeSize
	flag.IntVar(&size.entries, "entries", 20_000_000, "entries of 200 bytes in the scene purge")
	flag.IntVar(&size.limit, "limit", 1024, "maxLogSize in the scene purge, MiB")
	rounds.Main("torture-ledger", func(ctx context.Context, r *rounds.Run) error {
		t := &torture{Run: r}
		switch {
		case *scenes != "":
			return playScenes(ctx, r, *scenes, size)
		case *kills > 0:
			return t.underLoad(ctx, func(c *group, w *writers) error { return t.killLeaders(ctx, c, w, *kills) })
		case *away > 0:
			return t.underLoad(ctx, func(c *group, w *writers) error { return t.cutFollowers(ctx, c, w, *away) })
		}
		return r.Play(ctx, t, func(int) bool { return time.Since(r.Began) < *lasts })
	})
}
