package ledgerfaults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
)

// roundsOfLife is how many rounds a cluster lives.
const roundsOfLife = 5

// torture is a whole run.
type torture struct {
	*rig.Run
	nextRound           int
	faults              tally // by kind
	errors              tally // of appends, by reason
	checked             int   // operations in linearizations
	appends, reads      int   // acknowledged
	open, openStood     int   // appends of unknown fate, and how many of these appends are stored
	entries, elections  int   // in the logs at the end of each cluster's life; terms that passed
	fullDiskUnavailable bool

	// Of this life.
	group   *group
	book    *book
	carried []op // appends of unknown fate that are not in the log yet

	bookMu sync.Mutex // guards book and badLog while faults are inflicted
	badLog error      // what was wrong during the faults, such as entries that were read before a purge

	replacing atomic.Pointer[replacement] // of this round; nil: none
	diskLost  atomic.Bool                 // in this round
}

// playRounds plays one round at least, and more until so much time has passed. It ends at the first violation.
func (t *torture) playRounds(ctx context.Context, first int, duration time.Duration) {
	t.Say("seed %d", rig.Flags.Seed)
	defer func() { t.Say("%d rounds; %s; faults: %v", t.nextRound-first, t.summary(), &t.faults) }()
	end := t.Began.Add(duration)
	for t.nextRound = first; t.nextRound == first || time.Now().Before(end); {
		folder := fmt.Sprint("from-round-", t.nextRound)
		must.In(fmt.Sprintf("a cluster's life (again: -seed %d -first %d)", rig.Flags.Seed, t.nextRound), func() {
			t.Stage(folder, func(l *cluster.Launcher) { t.playLife(ctx, l, end) })
		})
		must.Do(os.RemoveAll(filepath.Join(t.Root, folder)))
	}
}

// playLife plays rounds with one fresh cluster.
func (t *torture) playLife(ctx context.Context, l *cluster.Launcher, end time.Time) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	t.book, t.carried = newBook(), nil
	must.In("a fresh cluster", func() { t.group = newGroup(ctx, l, shortTimes, torturedGroup) })
	for {
		round := t.nextRound
		t.nextRound++
		t.playRound(ctx, round)
		if round%roundsOfLife == 0 || time.Now().After(end) {
			break
		}
	}
	must.In("VIOLATION at its end", func() { t.endLife(ctx) })
}

func (t *torture) playRound(ctx context.Context, round int) {
	p := newPlan(rig.Flags.Seed, round)
	must.In(fmt.Sprintf("round %d, with the plan of %v\nfailed", round, p), func() {
		v := t.check(ctx, round, p)
		must.Do(ctx.Err())
		t.checked, t.appends, t.reads = t.checked+v.checked, t.appends+v.appends, t.reads+v.reads
		t.carried = v.lateOrLost
		t.Say("round %3d  %4d appends, %4d reads, %2d open", round, v.appends, v.reads, len(v.lateOrLost))
		must.Hold(len(v.bad) == 0, "%d violations:\n%s", len(v.bad), strings.Join(v.bad[:min(len(v.bad), 20)], "\n"))
	})
}

// check runs one plan and checks the history.
func (t *torture) check(ctx context.Context, round int, p plan) *verdict {
	c, b, h := t.group, t.book, newHistory(t.carried)
	from := b.next()
	t.diskLost.Store(false)
	l := startLoad(ctx, c, h, t.errors.count, t.Began, round, p.Lasts)
	defer l.Stop()
	p.carryOut(ctx, t.inflict)
	must.Do(errors.Join(t.badLog, must.Try(c.heal))) // the load needs a healed group to end
	if r := t.replacing.Swap(nil); r != nil {
		must.Do(r.finish(ctx, restTime))
	}
	l.Stop()
	last := c.atRest(ctx)
	c.readAll(ctx, b, b.next(), last)
	v := h.check(b, from)
	for _, o := range h.ops {
		if _, stands := b.at[o.id]; o.id != "" && o.fate == unknown && stands {
			t.openStood++
			t.open++
		}
	}
	return v
}

// readAll adds to the book what all nodes have from an index on, which must be the same.
func (c *group) readAll(ctx context.Context, b *book, from, last int64) {
	for id, n := range c.nodes {
		log := must.Get(c.readLog(ctx, id, from, last))
		if id == 0 {
			must.Dof(b.add(log), "%s", n.Name)
		}
		differ := sameLog(b.entries[from:], log)
		must.Hold(differ == "", "%s shows another log than n0: %s", n.Name, differ)
	}
}

// endLife holds all logs against what was read before, stops the nodes and has their folders checked.
func (t *torture) endLife(ctx context.Context) {
	c, b := t.group, t.book
	floor := c.purged(ctx)
	for id, n := range c.nodes {
		log := must.Get(c.readLog(ctx, id, floor, b.next()-1))
		differ := sameLog(b.entries[floor:], log)
		must.Hold(differ == "", "%s: what was committed has changed: %s", n.Name, differ)
	}
	t.entries, t.open = t.entries+len(b.entries), t.open+len(t.carried)
	if len(b.entries) > 0 {
		t.elections += int(b.entries[len(b.entries)-1].term)
	}
	t.fullDiskUnavailable = t.fullDiskUnavailable || c.disk == nil
	c.inspect(ctx)
}

func (t *torture) summary() string {
	disk := ""
	if t.fullDiskUnavailable {
		disk = "; NO DISK WAS FULL, as no tmpfs may be mounted here"
	}
	return fmt.Sprintf("%d operations linearizable (%d appends and %d reads acknowledged), %d appends of unknown fate, "+
		"of which %d stand (errors of appends: %v); %d entries, %d terms%s",
		t.checked, t.appends, t.reads, t.open, t.openStood, &t.errors, t.entries, t.elections, disk)
}

// tally counts by name. It is safe for concurrent use.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

// count adds one.
func (t *tally) count(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[string]int{}
	}
	t.counts[name]++
}

func (t *tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []string
	for name, n := range t.counts {
		all = append(all, fmt.Sprint(name, " ", n))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}
