package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
)

func main() {
	bin := flag.String("bin", "bin", "folder of the binaries (make build)")
	only := flag.String("run", "", "scenarios to run, as in follow,shapes; empty: all")
	all := flag.Bool("all", false, "run the optional scenarios too, and each with all of its versions of RocketMQ")
	jobs := flag.Int("jobs", 2, "scenarios side by side")
	keep := flag.Bool("keep", false, "keep the data folder")
	flag.Parse()
	cluster.Run("interop", *keep, func(ctx context.Context, dir string) error {
		chosen, err := choose(*only, *all)
		if err != nil {
			return err
		}
		return run(ctx, *bin, dir, chosen, *jobs)
	})
}

// limit bounds one scenario with one version. Only what hangs should reach it.
const limit = 20 * time.Minute

func run(ctx context.Context, bin, dir string, chosen []turn, jobs int) error {
	began := time.Now()
	t, err := newHarness(bin, dir)
	if err != nil {
		return err
	}
	results, err := t.performAll(ctx, chosen, jobs)
	if err != nil {
		return err
	}
	fmt.Printf("\nINTEROP OK (%.0f s)\n", time.Since(began).Seconds())
	for _, r := range results {
		fmt.Println("  ", r)
	}
	return nil
}

// performAll plays so many scenarios at a time. The first that fails ends the others.
func (t *harness) performAll(ctx context.Context, chosen []turn, jobs int) ([]string, error) {
	playing, ctx := errgroup.WithContext(ctx)
	playing.SetLimit(max(jobs, 1))
	results := make([]string, len(chosen))
	for i, s := range chosen {
		playing.Go(func() (err error) {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if results[i], err = perform(ctx, t, s); err != nil {
				return fmt.Errorf("(%s) with %s: %w", s.name, s.version, err)
			}
			return nil
		})
	}
	err := playing.Wait()
	slices.Sort(results)
	return results, err
}

// perform plays one turn and ends its processes.
func perform(ctx context.Context, t *harness, s turn) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the scenario took longer than %v", limit))
	defer cancel()
	began := time.Now()
	st := &stage{harness: t, name: s.name, dir: filepath.Join(t.dir, s.name+"-"+s.version)}
	if err := os.MkdirAll(st.dir, 0o755); err != nil {
		return "", err
	}
	st.launcher = cluster.NewLauncher(t.bin, st.dir)
	st.say("%s: %s", s.version, s.title)
	defer st.clear()
	if s.version != dledgerVersion {
		var err error
		if st.q, err = t.rocketmq(ctx, s.version); err != nil {
			return "", err
		}
	}
	result, err := s.play(ctx, st, s.version)
	if err != nil {
		if !errors.Is(err, context.Canceled) { // another one failed
			st.showLogs()
		}
		return "", err
	}
	result = fmt.Sprintf("%-10s %-7s %4.0f s  %s", s.name, s.version, time.Since(began).Seconds(), result)
	fmt.Println("  ", result)
	return result, nil
}

// say prints a line of the scenario's story.
func (s *stage) say(format string, args ...any) {
	fmt.Printf("   (%s) %s\n", s.name, fmt.Sprintf(format, args...))
}
