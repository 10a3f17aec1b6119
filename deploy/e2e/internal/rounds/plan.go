package rounds

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// Kind is what a fault does.
type Kind string

// Fault is one step of a plan.
type Fault struct {
	Kind   Kind
	Role   int           // of its target when it begins: 0 is the master or leader, 1 and 2 are the others
	At     time.Duration // from the start of the round
	Lasts  time.Duration
	Amount int64 // such as the milliseconds of a delay
}

// Plan is the faults of a round, all of them decided before it starts.
type Plan struct {
	Lasts  time.Duration
	Faults []Fault
}

// Dice are the random numbers of one plan.
type Dice struct{ *rand.Rand }

// NewDice returns the same numbers for the same seed and round.
func NewDice(seed uint64, round int) Dice { return Dice{rand.New(rand.NewPCG(seed, uint64(round)))} }

// Millis returns a time of from milliseconds or more, and less than to.
func (d Dice) Millis(from, to int) time.Duration {
	return time.Duration(from+d.IntN(to-from)) * time.Millisecond
}

// Within returns whole milliseconds up to a limit.
func (d Dice) Within(limit time.Duration) time.Duration {
	return time.Duration(d.Int64N(int64(limit))).Round(time.Millisecond)
}

func (p Plan) String() string {
	lines := []string{fmt.Sprintf("%v:", p.Lasts)}
	byTime := func(a, b Fault) int { return cmp.Compare(a.At, b.At) }
	for _, f := range slices.SortedStableFunc(slices.Values(p.Faults), byTime) {
		lines = append(lines, fmt.Sprintf("     %v %s role %d for %v (%d)", f.At, f.Kind, f.Role, f.Lasts, f.Amount))
	}
	return strings.Join(lines, "\n")
}

// CarryOut calls do for each fault at its time, and returns when the plan and the last fault have ended.
func (p Plan) CarryOut(ctx context.Context, do func(context.Context, Fault)) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, f := range p.Faults {
		all.Go(func() {
			if backoff.Sleep(ctx, f.At) {
				do(ctx, f)
			}
		})
	}
	backoff.Sleep(ctx, p.Lasts)
}
