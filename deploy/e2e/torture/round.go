package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
)

// torture is a whole run.
type torture struct {
	bin, dir string
	seed     uint64
	verbose  bool

	mu       sync.Mutex
	faults   map[string]int
	statuses map[string]int
	waited   map[string]int
	rounds   int
	born     int // round in which the cluster's life began
	messages int // in the logs at the end of each cluster's life
	reads    int
	vanished int // as in history
	maybes   int // of these, without PUT_OK
	bad      int
}

// roundsOfLife is how many rounds a cluster lives.
const roundsOfLife = 5

func (t *torture) count(what string) {
	t.mu.Lock()
	t.faults[what]++
	t.mu.Unlock()
}

// life runs rounds first to last with one cluster. It ends early at a violation.
func (t *torture) life(ctx context.Context, first, last int) error {
	t.born = first
	age := (first - 1) / roundsOfLife
	s := settings{refuse: age%2 == 1, flush: "ASYNC_FLUSH", copies: roles, required: 1, logSize: 32 << 20}
	if age%4 >= 2 {
		s.flush = "SYNC_FLUSH"
	}
	dir := filepath.Join(t.dir, fmt.Sprintf("from-round-%d", first))
	launcher := cluster.NewLauncher(t.bin, dir)
	defer launcher.Close() //nolint:errcheck // nothing is sent any more
	c, err := newGroup(ctx, launcher, s)
	if err != nil {
		return err
	}
	defer c.waiters.end()
	if err := c.prepare(ctx, 2*time.Second); err != nil {
		return fmt.Errorf("a fresh cluster: %w", err)
	}
	l, ends, latest := newLedger(), make([]int64, queues), &history{}
	defer func() { t.add(l, ends, latest) }()
	for round := first; round <= last; round++ {
		began := time.Now()
		h, next, err := t.round(ctx, c, l, newPlan(t.seed, round), ends)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			h.violation("%v", err)
		}
		t.report(round, c, h, ends, next, began)
		if len(h.bad) > 0 {
			t.bad += len(h.bad)
			return nil
		}
		ends, latest = next, h
	}
	return errors.Join(c.Close(), os.RemoveAll(dir))
}

// add takes the counts of a cluster whose life is over.
func (t *torture) add(l *ledger, ends []int64, h *history) {
	t.maybes += h.maybes
	t.addWaited(h)
	for _, e := range ends {
		t.messages += int(e)
	}
	for k, n := range l.statuses {
		t.statuses[k] += n
	}
}

func (t *torture) addWaited(h *history) {
	for k, n := range h.waited {
		t.waited[k] += n
	}
}

// round runs one plan and checks the history. It returns the ends of the queues.
func (t *torture) round(ctx context.Context, c *group, l *ledger, p plan, from []int64) (*history, []int64, error) {
	h := &history{}
	if t.verbose {
		fmt.Println("   plan of", p)
	}
	rd := startReaders(ctx, c, from)
	defer rd.stop()
	ld := startLoad(ctx, c, l, time.Now().Add(p.lasts))
	p.carryOut(ctx, c, t.count)
	err := c.Heal()
	ld.end()
	if err != nil {
		return h, nil, err
	}
	ends, err := h.check(ctx, c, l, rd)
	t.reads += h.reads
	return h, ends, err
}

// check waits until a healed cluster without writers is in sync, ends the readers and checks the history. It returns
// the ends of the queues.
func (h *history) check(ctx context.Context, c *group, l *ledger, rd *reading) ([]int64, error) {
	end, _, err := c.inSync(ctx)
	if err != nil {
		return nil, err
	}
	var ends []int64
	var img image
	for id, n := range c.Nodes {
		got, err := c.readAll(ctx, id)
		if err != nil {
			return nil, err
		}
		h.checkPuts(n.Name, got, l.puts, id == 0)
		if id == 0 {
			img, ends = got, got.ends()
		} else if !slices.EqualFunc(img, got, slices.Equal[[]record]) {
			h.violation("%s: its queues show other messages than those of n0", n.Name)
		}
	}
	c.checked = img
	if err := errors.Join(h.checkBytes(ctx, c, end), h.checkWaiters(ctx, c)); err != nil {
		return nil, err
	}
	if err := rd.end(ctx, ends); err != nil {
		h.violation("%v", err)
	}
	for _, r := range rd.all {
		h.checkReader(r, img, l.puts, c.refuse)
		for _, s := range r.seen {
			h.reads += len(s)
		}
	}
	return ends, nil
}

func (t *torture) report(round int, c *group, h *history, from, ends []int64, began time.Time) {
	t.rounds++
	t.vanished += h.vanished
	put := int64(0)
	for q := range ends {
		put += ends[q] - from[q]
	}
	verdict := "ok"
	if len(h.bad) > 0 {
		verdict = fmt.Sprintf("%d VIOLATIONS", len(h.bad))
	}
	fmt.Printf("round %3d  refuse=%-5t %-11s %6d messages  %4.1f s  %s\n", round, c.refuse, c.flush, put, time.Since(began).Seconds(), verdict)
	if len(h.bad) == 0 {
		return
	}
	fmt.Println("   plan of", newPlan(t.seed, round))
	fmt.Printf("   this cluster's life again: -seed %d -first %d -rounds %d\n", t.seed, t.born, round-t.born+1)
	for i, b := range h.bad {
		if i == mostBad {
			fmt.Println("   ... and", len(h.bad)-mostBad, "more")
			break
		}
		fmt.Println("   VIOLATION:", b)
	}
}

// summary is one line.
func (t *torture) summary(verdict string, took time.Duration) string {
	return fmt.Sprintf("TORTURE %s: seed %d, %d rounds, %d violations; %d messages stored, %d of them without PUT_OK (puts: %s), %d reads; faults: %s; "+
		"%d reads of messages without PUT_OK that vanished later, as may be without refuseWithoutReplicas; "+
		"waited: %s (%.0f s)",
		verdict, t.seed, t.rounds, t.bad, t.messages, t.maybes, list(t.statuses), t.reads, list(t.faults), t.vanished,
		list(t.waited), took.Seconds())
}

func list(m map[string]int) string {
	var out []string
	for k, n := range m {
		out = append(out, fmt.Sprintf("%s %d", k, n))
	}
	slices.Sort(out)
	return strings.Join(out, ", ")
}
