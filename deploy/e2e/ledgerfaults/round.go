package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rounds"
)

// torture is a whole run.
type torture struct {
	*rounds.Run
	errors              rounds.Tally // of appends, by reason
	checked             int          // operations in linearizations
	appends, reads      int          // acknowledged
	open, openStood     int          // appends of unknown fate, and those of them that stand
	entries, elections  int          // in the logs at the end of each cluster's life; terms that passed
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

func (t *torture) Begin(ctx context.Context, l *cluster.Launcher, _ int) {
	t.book, t.carried = newBook(), nil
	t.group = newGroup(ctx, l, shortTimes, true)
}

func (t *torture) Round(ctx context.Context, round int, p rounds.Plan) (string, rig.Violations) {
	v := t.check(ctx, round, p)
	t.checked, t.appends, t.reads, t.carried = t.checked+v.checked, t.appends+v.appends, t.reads+v.reads, v.lateOrLost
	return fmt.Sprintf("%4d appends, %4d reads, %2d open", v.appends, v.reads, len(v.lateOrLost)), v.bad
}

// check runs one plan and checks the history.
func (t *torture) check(ctx context.Context, round int, p rounds.Plan) *verdict {
	c, b, h := t.group, t.book, newHistory(t.carried)
	from := b.next()
	t.diskLost.Store(false)
	l := startLoad(ctx, c, h, t.errors.Count, t.Began, round, p.Lasts)
	defer l.Stop()
	p.CarryOut(ctx, t.inflict)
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

// End holds all logs against what was read before, stops the nodes and has their folders checked.
func (t *torture) End(ctx context.Context) {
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

func (t *torture) Summary() string {
	disk := ""
	if t.fullDiskUnavailable {
		disk = "; NO DISK WAS FULL, as no tmpfs may be mounted here"
	}
	return fmt.Sprintf("%d operations linearizable (%d appends and %d reads acknowledged), %d appends of unknown fate, "+
		"of which %d stand (errors of appends: %v); %d entries, %d terms%s",
		t.checked, t.appends, t.reads, t.open, t.openStood, &t.errors, t.entries, t.elections, disk)
}
