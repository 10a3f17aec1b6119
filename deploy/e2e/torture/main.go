package main

import (
	"context"
	"flag"

	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rounds"
)

func main() {
	r := rounds.New(harness.New("torture").WithForm())
	f := &failover{Run: r}
	count := flag.Int("rounds", 20, "rounds of faults, 1 to 3 s each, and checks")
	flag.DurationVar(&f.duration, "failover", 0, "in place of rounds: random faults for so long, without an operator")
	flag.StringVar(&f.scenes, "scenes", "", "in place of rounds: scenes of automatic failover, as all or kill,pause/5")
	flag.StringVar(&f.layouts, "layout", "all", "of -failover and -scenes: all, or some of 3,5,witness,mutual")
	flag.IntVar(&f.parallel, "parallel", 8, "scenes that run side by side")
	flag.BoolVar(&f.short, "short", false, "fewer and shorter scenes")
	flag.BoolVar(&f.noisy, "noisy", false, "for a busy machine: allow 20 s more, and one more change of the master")
	secure := flag.Bool("secure", false, "rounds with enforced rights, and TLS on all ports")
	r.Main(func(ctx context.Context) {
		if f.duration > 0 || f.scenes != "" {
			must.Hold(!*secure, "-secure is for rounds only: these scenes rewrite addresses inside of gRPC")
			f.run(ctx)
			return
		}
		r.Play(ctx, &torture{Run: r, secure: *secure}, func(round int) bool { return round < r.First+*count })
	})
}
