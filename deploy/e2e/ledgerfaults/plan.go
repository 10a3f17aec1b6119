package ledgerfaults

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

// faultKind is what a fault does.
type faultKind string

// Kinds of faults.
const (
	kill     faultKind = "kill -9"
	killTwo  faultKind = "kill -9 of two with"
	killAll  faultKind = "kill -9 of all with"
	freeze   faultKind = "SIGSTOP"
	usurp    faultKind = "SIGSTOP until another leads" // then it finds itself deposed, with a tail of its own
	cutOff   faultKind = "cut links of"                // connections end
	isolate  faultKind = "hold links of"               // no byte passes, no connection ends
	deafen   faultKind = "hold links to"               // one way
	mute     faultKind = "hold links from"             // the other
	slow     faultKind = "delay links of"
	transfer faultKind = "transfer to"
	fullDisk faultKind = "full disk of n0"         // whatever its role
	purge    faultKind = "purge at"                // all that it has committed
	outrun   faultKind = "purge beyond the end of" // it is killed meanwhile, and must begin anew
	replace  faultKind = "remove, wipe and add"
	wipe     faultKind = "wipe"
	relapse  faultKind = "wipe, and kill -9 in the rejoin of" // while it copies, and when its disk has the vote
	intrude  faultKind = "a node of an earlier group in the place of"
)

// fault is one step of a plan.
type fault struct {
	Kind   faultKind
	Role   int           // of its target when it begins: 0 is the master or leader, 1 and 2 are the others
	At     time.Duration // from the start of the round
	Lasts  time.Duration
	Amount int64 // such as the milliseconds of a delay
}

// plan is the faults of a round, all of them decided before it starts.
type plan struct {
	Lasts  time.Duration
	Faults []fault
}

// dice are the random numbers of one plan.
type dice struct{ *rand.Rand }

// millis returns a time of from milliseconds or more, and less than to.
func (d dice) millis(from, to int) time.Duration {
	return time.Duration(from+d.IntN(to-from)) * time.Millisecond
}

// within returns whole milliseconds up to a limit.
func (d dice) within(limit time.Duration) time.Duration {
	return time.Duration(d.Int64N(int64(limit))).Round(time.Millisecond)
}

func (p plan) String() string {
	lines := []string{fmt.Sprintf("%v:", p.Lasts)}
	byTime := func(a, b fault) int { return cmp.Compare(a.At, b.At) }
	for _, f := range slices.SortedStableFunc(slices.Values(p.Faults), byTime) {
		lines = append(lines, fmt.Sprintf("     %v %s role %d for %v (%d)", f.At, f.Kind, f.Role, f.Lasts, f.Amount))
	}
	return strings.Join(lines, "\n")
}

// carryOut calls do for each fault at its time, and returns when the plan and the last fault have ended.
func (p plan) carryOut(ctx context.Context, do func(context.Context, fault)) {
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

// newPlan returns the same plan for the same seed and round.
func newPlan(seed uint64, round int) plan {
	r := dice{rand.New(rand.NewPCG(seed, uint64(round)))}
	weighted := []faultKind{
		kill, kill, kill, kill, killTwo, killAll, freeze, freeze, usurp, usurp, usurp, cutOff, cutOff, isolate,
		isolate, isolate, deafen, deafen, mute, mute, slow, transfer, transfer, fullDisk, purge, purge, outrun, replace,
		wipe, relapse, relapse, intrude, intrude,
	}
	p := plan{Lasts: r.millis(3000, 8000)}
	for range 2 + r.IntN(6) {
		f := fault{Kind: weighted[r.IntN(len(weighted))], Lasts: r.millis(50, 2500), Amount: int64(r.IntN(60))}
		if r.IntN(2) > 0 { // the leader, more often than not
			f.Role = 1 + r.IntN(copies-1)
		}
		if f.Kind == transfer && f.Role == 0 {
			f.Role = 1
		}
		f.At = r.within(p.Lasts - 500*time.Millisecond)
		p.Faults = append(p.Faults, f)
	}
	return p
}
