package ledgerfaults

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// writers append to whichever node takes it, each as fast as it is answered, and note what is acknowledged.
type writers struct {
	rig.Load
	c     *group
	acked rig.Meter

	mu     sync.Mutex
	term   int64     // the latest of any acknowledgement
	termAt time.Time // of its first acknowledgement
	failed []error   // appends that the leader did not acknowledge
}

const (
	// writerCount is how many appends are under way.
	writerCount = 8
	// enough is more than an append may take before its node gives it up (appendTimeout).
	enough = 10 * time.Second
)

// write goes from node to node until one takes appends, and stays there.
func (w *writers) write(ctx context.Context, at int) {
	body := make([]byte, 256)
	led := false // the node has acknowledged the last append
	for ctx.Err() == nil {
		call, cancel := context.WithTimeout(ctx, enough)
		r, err := w.c.ledger(at).Append(call, &ledgerv1.AppendRequest{Body: body})
		cancel()
		if err == nil {
			w.note(r.GetTerm())
			led = true
			continue
		}
		if led && ctx.Err() == nil {
			w.mu.Lock()
			w.failed = append(w.failed, fmt.Errorf("n%d: %w", at, err))
			w.mu.Unlock()
		}
		led = false
		at = (at + 1) % copies
		backoff.Sleep(ctx, 5*time.Millisecond)
	}
}

func (w *writers) note(term int64) {
	w.acked.Mark()
	w.mu.Lock()
	defer w.mu.Unlock()
	if term > w.term {
		w.term, w.termAt = term, time.Now()
	}
}

// reset returns what happened since the last reset and begins anew.
func (w *writers) reset() (acked rig.Progress, failed []error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	failed, w.failed = w.failed, nil
	return w.acked.Reset(), failed
}

// newTerm waits until an append of a later term is acknowledged and returns when that was.
func (w *writers) newTerm(ctx context.Context, after int64) (at time.Time) {
	must.Do(resting.Until(ctx, fmt.Sprint("an acknowledged append after term ", after), func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		at = w.termAt
		return w.term > after
	}))
	return at
}

// following waits until all nodes follow closely; appends go on.
func (c *group) following(ctx context.Context) {
	c.settled(ctx, func(_, _ *ledgerv1.StatusResponse) bool { return true })
}

// Goals of a leader's death, in upper bounds of the election timeout.
const goalP50, goalP99 = 2, 4

// underLoad calls do with a fresh group that has the default times, and writers.
func underLoad(ctx context.Context, r *rig.Run, do func(*group, *writers)) {
	w := &writers{c: newGroup(ctx, r.Launcher(), shipped, plainGroup)}
	defer w.Cancel()
	for i := range writerCount {
		w.Go(ctx, func(ctx context.Context) { w.write(ctx, i%copies) })
	}
	do(w.c, w)
}

// killLeaders kills the leader again and again.
func killLeaders(ctx context.Context, c *group, w *writers, kills int) {
	var took []time.Duration
	for i := range kills {
		d := c.killOne(ctx, w)
		took = append(took, d)
		if (i+1)%10 == 0 {
			fmt.Printf("kill %3d: %.2f s\n", i+1, d.Seconds())
		}
	}
	slices.Sort(took)
	p50, p99 := took[(len(took)-1)/2], took[(len(took)-1)*99/100]
	ratio := func(d time.Duration) float64 { return float64(d) / float64(c.most) }
	found := fmt.Sprintf("%d leaders killed with -9; first append acknowledged by the next one after "+
		"p50 %.2f s = %.2f x, p99 %.2f s = %.2f x, longest %.2f s = %.2f x the upper bound of the election timeout, %v "+
		"(goals: p50 %d x, p99 %d x)", kills, p50.Seconds(), ratio(p50), p99.Seconds(), ratio(p99),
		took[len(took)-1].Seconds(), ratio(took[len(took)-1]), c.most, goalP50, goalP99)
	must.Hold(ratio(p50) <= goalP50 && ratio(p99) <= goalP99, "%s", found)
	fmt.Println("KILLS OK:", found)
}

// killOne kills the leader and returns how long it took until the next one acknowledged an append. Then the node comes back.
func (c *group) killOne(ctx context.Context, w *writers) time.Duration {
	wait, cancel := context.WithTimeout(ctx, restTime)
	defer cancel()
	leader, term, ok := c.awaitLeader(wait, 0)
	must.Hold(ok, "no leader within %v", restTime)
	w.newTerm(wait, term-1) // it has acknowledged something
	began := time.Now()
	c.nodes[leader].Kill()
	at := w.newTerm(wait, term)
	must.Do(c.nodes[leader].Start())
	c.following(ctx)
	return at.Sub(began)
}

// cutFollowers cuts a follower off under load, three ways one after the other.
func cutFollowers(ctx context.Context, c *group, w *writers, away time.Duration) {
	for _, k := range []faultKind{isolate, deafen, mute} {
		must.Hold(cutOne(ctx, c, w, k, away), "a follower that was cut off has disturbed the group")
	}
	fmt.Printf("ISOLATE OK: a follower that was cut off for %v, three ways, came back\n", away)
}

// after is how long the group is watched before the follower is cut off, and when it is back.
const after = 10 * time.Second

// watched returns the longest gap of a while in which nothing is done to the group.
func watched(ctx context.Context, w *writers) time.Duration {
	w.reset()
	backoff.Sleep(ctx, after)
	acked, _ := w.reset()
	return acked.Pause
}

func cutOne(ctx context.Context, c *group, w *writers, k faultKind, away time.Duration) bool {
	c.following(ctx)
	leader, before, ok := c.leader(ctx)
	must.Hold(ok, "the leader does not answer")
	cut := (leader + 1) % copies
	usual, began := watched(ctx, w), time.Now()
	links := c.disturb(fault{Kind: k}, cut)
	backoff.Sleep(ctx, away)
	for _, p := range links {
		p.Heal()
	}
	healed := time.Now()
	c.following(ctx)
	back := time.Since(healed)
	backoff.Sleep(ctx, after)
	acked, failed := w.reset()
	now, term, ok := c.leader(ctx)
	good := ok && now == leader && term == before && len(failed) == 0
	fmt.Printf("%s n%d for %v: term %d before, %d after; leader n%d, then n%d; in sync again %.2f s after; %d appends acknowledged, %d failed, "+
		"longest gap between acknowledgements %v, %.1f s after the cut (in %v before it: %v)\n",
		k, cut, away, before, term, leader, now, back.Seconds(), acked.Events, len(failed),
		acked.Pause.Round(time.Millisecond), acked.PauseEnd.Sub(began).Seconds(), after, usual.Round(time.Millisecond))
	if len(failed) > 0 {
		fmt.Println("   the last failure:", failed[len(failed)-1])
	}
	return good
}
