package main

import (
	"flag"

	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
)

func main() {
	f := &failover{Run: rig.New("torture").WithForm()}
	flag.StringVar(&f.scenes, "scenes", "all", "all, or some such as kill,pause/5")
	flag.StringVar(&f.layouts, "layout", "all", "all, or some of 3,5,witness,mutual")
	flag.IntVar(&f.parallel, "parallel", 8, "scenes that run side by side")
	flag.BoolVar(&f.short, "short", false, "fewer and shorter scenes")
	flag.BoolVar(&f.noisy, "noisy", false, "for a busy machine: allow 20 s more, and one more change of the master")
	flag.BoolVar(&f.verbose, "v", false, "print each fault")
	f.Main(f.run)
}
