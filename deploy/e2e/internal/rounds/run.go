package rounds

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
)

// roundsOfLife is how many rounds a cluster lives.
const roundsOfLife = 5

// Run is a run of a harness that plays rounds.
type Run struct {
	*rig.Run
	Seed    uint64
	First   int // round
	Verbose bool
	Faults  Tally

	next int // round
}

// New defines the flags of rounds.
func New(run *rig.Run) *Run {
	r := &Run{Run: run}
	flag.IntVar(&r.First, "first", 1, "first round; the life of its cluster begins there")
	flag.Uint64Var(&r.Seed, "seed", 0, "seed of the plan; 0: a random one")
	flag.BoolVar(&r.Verbose, "v", false, "print each plan of faults")
	return r
}

// Main is the main function of the harness, with a seed.
func (r *Run) Main(play func(context.Context)) {
	r.Run.Main(func(ctx context.Context) {
		for r.Seed == 0 {
			r.Seed = uint64(rand.Uint32())
		}
		play(ctx)
	})
}

// Harness is what Play plays. It has one cluster at a time.
type Harness interface {
	// Begin starts a fresh cluster for its nth life, counted from 0. The cluster ends with the launcher and with ctx.
	Begin(ctx context.Context, l *cluster.Launcher, life int)
	// Plan returns the same for the same numbers.
	Plan(d Dice) Plan
	// Round carries out a plan under load, heals the cluster and checks the history. It returns the round's figures for
	// its line. A failure counts as one more violation.
	Round(ctx context.Context, round int, p Plan) (string, rig.Violations)
	// End makes the checks at the end of a life. A failure is a violation.
	End(ctx context.Context)
	// Summary has the figures of the run.
	Summary() string
}

// Play plays rounds from First on, one at least, for as long as more says so of the next one.
func (r *Run) Play(ctx context.Context, h Harness, more func(round int) bool) {
	fmt.Printf("seed %d (replay the plan: -seed %d)\n", r.Seed, r.Seed)
	verdict := "ENDED EARLY"
	defer func() {
		fmt.Printf("%s %s: seed %d, %d rounds; %s; faults: %v (%.0f s)\n", strings.ToUpper(r.Name), verdict,
			r.Seed, r.next-r.First, h.Summary(), &r.Faults, time.Since(r.Began).Seconds())
	}()
	for r.next = r.First; r.next == r.First || more(r.next); {
		folder := fmt.Sprint("from-round-", r.next)
		must.In(fmt.Sprintf("a cluster's life (again: -seed %d -first %d)", r.Seed, r.next), func() {
			r.Stage(folder, func(l *cluster.Launcher) { r.life(ctx, h, l, more) })
		})
		must.Do(os.RemoveAll(filepath.Join(r.Root, folder)))
	}
	verdict = "OK"
}

// life plays rounds with one cluster.
func (r *Run) life(ctx context.Context, h Harness, l *cluster.Launcher, more func(int) bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first, life := r.next, (r.next-1)/roundsOfLife
	must.In("a fresh cluster", func() { h.Begin(ctx, l, life) })
	for r.next == first || r.next <= (life+1)*roundsOfLife && more(r.next) {
		r.next++
		r.round(ctx, h, r.next-1)
	}
	must.In("VIOLATION at its end", func() { h.End(ctx) })
}

func (r *Run) round(ctx context.Context, h Harness, round int) {
	began, p := time.Now(), h.Plan(NewDice(r.Seed, round))
	if r.Verbose {
		fmt.Println("   plan of", p)
	}
	var figures string
	var bad rig.Violations
	bad.Try(func() { figures, bad = h.Round(ctx, round, p) })
	must.Do(ctx.Err())
	fmt.Printf("round %3d  %s  %4.1f s  %s\n", round, figures, time.Since(began).Seconds(), bad.Verdict())
	if len(bad) > 0 {
		fmt.Println("   plan of", p)
		bad.Print()
		must.Fail("%d violations in round %d", len(bad), round)
	}
}

// Tally counts by name. It is safe for concurrent use.
type Tally struct {
	mu     sync.Mutex
	counts map[string]int
}

// Count adds one.
func (t *Tally) Count(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	t.counts[name]++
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
