package main

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/sim"
)

func main() {
	var s series
	flag.StringVar(&s.program, "program", "bin/sim.test", "the test program of package sim")
	flag.StringVar(&s.dir, "out", "bin/simulate", "the folder of results and timelines")
	flag.DurationVar(&s.duration, "duration", 10*time.Minute, "the simulated time of a run")
	flag.StringVar(&s.faults, "faults", "", "the kinds of faults, with commas; empty: all")
	flag.BoolVar(&s.ordinary, "ordinary", false, "play ordinary days, whose steps -faults names")
	flag.StringVar(&s.distance, "distance", string(sim.Mixed), "near, far, or mixed: half of the runs are far")
	flag.StringVar(&s.overload, "overload", mixed, "1: all runs have an overload; 0: none; mixed: one in five")
	flag.StringVar(&s.crowd, "crowd", mixed, "1: all runs have a crowd; 0: none; mixed: one in five")
	twice := flag.Bool("twice", false, "play each run again, and demand the same history")
	forced := flag.Int("forced", 0, "fail if the runs have played fewer forced promotions")
	seeds := flag.String("seeds", "1", "seeds and ranges of them, such as 1-20,35")
	layouts := flag.String("layout", everything, "layouts, with commas")
	forms := flag.String("form", everything, "forms, with commas")
	parallel := flag.Int("parallel", runtime.GOMAXPROCS(0), "runs at a time; each takes one core")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	jobs, err := plan(*seeds, *layouts, *forms)
	if err == nil {
		_, err = sim.FindDistance(s.distance)
	}
	if err == nil {
		err = markLoads(jobs, s.overload, s.crowd)
	}
	var outcomes, repeats []outcome
	if err == nil {
		outcomes, err = s.playAll(ctx, jobs, max(*parallel, 1))
	}
	if err == nil && *twice {
		s.dir = filepath.Join(s.dir, "again")
		repeats, err = s.playAll(ctx, jobs, max(*parallel, 1))
	}
	stop()
	passed := summarize(os.Stdout, outcomes)
	passed = compareHistories(os.Stdout, outcomes, repeats) && passed
	passed = countForced(os.Stdout, outcomes, *forced) && passed
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if !passed {
		os.Exit(1)
	}
}

// series is what all runs have in common.
type series struct {
	program, dir string
	faults       string
	distance     string
	overload     string
	crowd        string
	duration     time.Duration
	ordinary     bool
}

// playAll returns the outcomes of the runs that have ended, also after an interruption.
func (s series) playAll(ctx context.Context, jobs []job, parallel int) (outcomes []outcome, _ error) {
	program, err := os.ReadFile(s.program)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(fmt.Append(program, s.faults, s.ordinary, s.distance, " ", s.overload, " ", s.crowd))
	s.dir = filepath.Join(s.dir, fmt.Sprintf("%.4x-%v", sum, s.duration))
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return nil, err
	}
	var mu sync.Mutex
	runs, ctx := errgroup.WithContext(ctx)
	runs.SetLimit(parallel)
	for _, j := range jobs {
		runs.Go(func() error {
			o, err := s.outcomeOf(ctx, j)
			if err != nil {
				return fmt.Errorf("%v: %w; the same command goes on from here", j, err)
			}
			mu.Lock()
			defer mu.Unlock()
			outcomes = append(outcomes, o)
			fmt.Printf("[%d/%d] %s", len(outcomes), len(jobs), o.describe(s.file(j, timelineSuffix)))
			return nil
		})
	}
	err = runs.Wait()
	return outcomes, err
}
