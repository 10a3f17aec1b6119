package rounds

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
)

// roundsOfLife is how many rounds a cluster lives.
const roundsOfLife = 5

// Run is one run of a harness.
type Run struct {
	Bin, Dir string
	Form     cluster.Form
	Seed     uint64
	First    int // round
	Verbose  bool
	Began    time.Time
	Faults   Tally

	name string
}

// Main parses the flags, which it adds its own to, and calls run as cluster.Run does.
func Main(name string, run func(context.Context, *Run) error) {
	r := &Run{name: strings.ToUpper(name), Began: time.Now()}
	flag.StringVar(&r.Bin, "bin", "bin", "folder of the binaries (make build)")
	flag.IntVar(&r.First, "first", 1, "first round; the life of its cluster begins there")
	flag.Uint64Var(&r.Seed, "seed", 0, "seed of the plan; 0: a random one")
	flag.BoolVar(&r.Verbose, "v", false, "print each plan of faults")
	keep := flag.Bool("keep", false, "keep the data folder even when all is well")
	for flag.Parse(); r.Seed == 0; {
		r.Seed = uint64(rand.Uint32())
	}
	cluster.Run(name, *keep, func(ctx context.Context, dir string) error {
		r.Dir = dir
		return run(ctx, r)
	})
}

// Launcher returns a launcher on a new folder of the run.
func (r *Run) Launcher(folder string) *cluster.Launcher {
	l := cluster.NewLauncher(r.Bin, filepath.Join(r.Dir, folder))
	l.Form = r.Form
	return l
}

// Harness is what Play plays. It has one cluster at a time.
type Harness interface {
	// Begin starts a fresh cluster for its nth life, counted from 0. The cluster ends with the launcher and with ctx.
	Begin(ctx context.Context, l *cluster.Launcher, life int) error
	// Plan returns the same for the same numbers.
	Plan(d Dice) Plan
	// Round carries out a plan under load, heals the cluster and checks the history. It returns the round's figures for
	// its line. An error counts as one more violation.
	Round(ctx context.Context, round int, p Plan) (string, Violations, error)
	// End makes the checks at the end of a life. An error is a violation.
	End(ctx context.Context) error
	// Summary has the figures of the run.
	Summary() string
}

// Play plays rounds from First on, one at least, for as long as more says so of the next one.
func (r *Run) Play(ctx context.Context, h Harness, more func(round int) bool) (err error) {
	fmt.Printf("seed %d (replay the plan: -seed %d)\n", r.Seed, r.Seed)
	next, verdict := r.First, "OK"
	for first := true; err == nil && (first || more(next)); first = false {
		next, err = r.life(ctx, h, next, more)
	}
	if err != nil {
		verdict = "ENDED EARLY"
	}
	fmt.Printf("%s %s: seed %d, %d rounds; %s; faults: %v (%.0f s)\n",
		r.name, verdict, r.Seed, next-r.First, h.Summary(), &r.Faults, time.Since(r.Began).Seconds())
	return err
}

// life plays rounds with one cluster, and returns the number of the next one.
func (r *Run) life(ctx context.Context, h Harness, first int, more func(int) bool) (next int, err error) {
	l := r.Launcher(fmt.Sprint("from-round-", first))
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		if err = errors.Join(err, l.Close()); err == nil {
			err = os.RemoveAll(l.Dir)
		} else {
			err = fmt.Errorf("%w; this cluster's life again: -seed %d -first %d", err, r.Seed, first)
		}
	}()
	life := (first - 1) / roundsOfLife
	if err := h.Begin(ctx, l, life); err != nil {
		return first, fmt.Errorf("a fresh cluster: %w", err)
	}
	for next = first; next == first || next <= (life+1)*roundsOfLife && more(next); next++ {
		if err := r.round(ctx, h, next); err != nil {
			return next + 1, err
		}
	}
	if err := h.End(ctx); err != nil {
		return next, fmt.Errorf("VIOLATION at the end of a cluster's life: %w", err)
	}
	return next, nil
}

func (r *Run) round(ctx context.Context, h Harness, round int) error {
	began, p := time.Now(), h.Plan(NewDice(r.Seed, round))
	if r.Verbose {
		fmt.Println("   plan of", p)
	}
	figures, bad, err := h.Round(ctx, round, p)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		bad.Add("%v", err)
	}
	fmt.Printf("round %3d  %s  %4.1f s  %s\n", round, figures, time.Since(began).Seconds(), bad.Verdict())
	if len(bad) == 0 {
		return nil
	}
	fmt.Println("   plan of", p)
	bad.Print()
	return fmt.Errorf("%d violations in round %d", len(bad), round)
}

// Violations are what must not happen, and has.
type Violations []string

// Add adds one.
func (v *Violations) Add(format string, args ...any) { *v = append(*v, fmt.Sprintf(format, args...)) }

// Verdict is "ok", or their number.
func (v *Violations) Verdict() string {
	if len(*v) == 0 {
		return "ok"
	}
	return fmt.Sprintf("%d VIOLATIONS", len(*v))
}

// Print prints the first ones.
func (v *Violations) Print() {
	for _, one := range (*v)[:min(len(*v), 20)] {
		fmt.Println("   VIOLATION:", one)
	}
}

// Tally counts by name. It is safe for concurrent use.
type Tally struct {
	mu     sync.Mutex
	counts map[string]int
}

// Count adds one.
func (t *Tally) Count(name string) { t.Add(map[string]int{name: 1}) }

// Add adds counts.
func (t *Tally) Add(counts map[string]int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	for name, n := range counts {
		t.counts[name] += n
	}
}

func (t *Tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []string
	for name, n := range t.counts {
		all = append(all, fmt.Sprint(name, " ", n))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}
