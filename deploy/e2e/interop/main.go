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

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
)

func main() {
	r := rig.New("interop")
	only := flag.String("run", "", "scenarios to run, as in follow,shapes; empty: all")
	all := flag.Bool("all", false, "run the optional scenarios too, and each with all of its versions of RocketMQ")
	jobs := flag.Int("jobs", 2, "scenarios side by side")
	r.Main(func(ctx context.Context) {
		chosen := must.Get(choose(*only, *all))
		results := newShared(r.Bin, r.Root).performAll(ctx, chosen, *jobs)
		fmt.Printf("\nINTEROP OK (%.0f s)\n", time.Since(r.Began).Seconds())
		for _, result := range results {
			fmt.Println("  ", result)
		}
	})
}

// limit bounds one scenario with one version. Only what hangs should reach it.
const limit = 20 * time.Minute

// performAll plays so many scenarios at a time. The first that fails ends the others.
func (t *shared) performAll(ctx context.Context, chosen []turn, jobs int) []string {
	playing, ctx := errgroup.WithContext(ctx)
	playing.SetLimit(max(jobs, 1))
	results := make([]string, len(chosen))
	for i, s := range chosen {
		playing.Go(func() error { return must.Try(func() { results[i] = t.perform(ctx, s) }) })
	}
	must.Do(playing.Wait())
	slices.Sort(results)
	return results
}

// perform plays one turn and ends its processes.
func (t *shared) perform(ctx context.Context, s turn) (result string) {
	must.Do(context.Cause(ctx))
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the scenario took longer than %v", limit))
	defer cancel()
	began := time.Now()
	st := &stage{shared: t, name: s.name, dir: filepath.Join(t.dir, s.name+"-"+s.version)}
	must.Do(os.MkdirAll(st.dir, 0o755))
	st.launcher = cluster.NewLauncher(t.bin, st.dir)
	st.say("%s: %s", s.version, s.title)
	defer st.clear()
	if s.version != dledgerVersion {
		st.q = t.rocketmq(ctx, s.version)
	}
	err := must.Try(func() { result = s.play(ctx, st, s.version) })
	if err != nil && !errors.Is(err, context.Canceled) { // else another one failed
		st.showLogs()
	}
	must.Dof(err, "(%s) with %s", s.name, s.version)
	result = fmt.Sprintf("%-10s %-7s %4.0f s  %s", s.name, s.version, time.Since(began).Seconds(), result)
	fmt.Println("  ", result)
	return result
}

// say prints a line of the scenario's story.
func (s *stage) say(format string, args ...any) {
	fmt.Printf("   (%s) %s\n", s.name, fmt.Sprintf(format, args...))
}
