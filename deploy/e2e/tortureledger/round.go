package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rounds"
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

func (t *torture) Begin(ctx context.Context, l *cluster.Launcher, _ int) (err error) {
	t.book, t.carried = newBook(), nil
	t.group, err = newGroup(ctx, l, shortTimes, true)
	return err
}

func (t *torture) Round(ctx context.Context, round int, p rounds.Plan) (string, rounds.Violations, error) {
	v, err := t.check(ctx, round, p)
	t.checked, t.appends, t.reads, t.carried = t.checked+v.checked, t.appends+v.appends, t.reads+v.reads, v.lateOrLost
	return fmt.Sprintf("%4d appends, %4d reads, %2d open", v.appends, v.reads, len(v.lateOrLost)), v.bad, err
}

// check runs one plan and checks the history.
func (t *torture) check(ctx context.Context, round int, p rounds.Plan) (*verdict, error) {
	c, b, h := t.group, t.book, newHistory(t.carried)
	from := b.next()
	t.diskLost.Store(false)
	l, err := startLoad(ctx, c, h, t.errors.Count, t.Began, round, p.Lasts)
	if err != nil {
		return &verdict{}, err
	}
	p.CarryOut(ctx, t.inflict)
	err = errors.Join(t.badLog, c.heal())
	if r := t.replacing.Swap(nil); r != nil && err == nil {
		err = r.finish(ctx, restTime)
	}
	l.end()
	if err != nil {
		return &verdict{}, err
	}
	last, err := c.atRest(ctx)
	if err != nil {
		return &verdict{}, err
	}
	if err := c.readAll(ctx, b, b.next(), last); err != nil {
		return &verdict{}, err
	}
	v := h.check(b, from)
	for _, o := range h.ops {
		if _, stands := b.at[o.id]; o.id != "" && o.fate == unknown && stands {
			t.openStood++
			t.open++
		}
	}
	return v, nil
}

// readAll adds to the book what all nodes have from an index on, which must be the same.
func (c *group) readAll(ctx context.Context, b *book, from, last int64) error {
	for id, n := range c.nodes {
		log, err := c.readLog(ctx, id, from, last)
		if err != nil {
			return err
		}
		if id == 0 {
			if err := b.add(log); err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
		}
		if differ := sameLog(b.entries[from:], log); differ != "" {
			return fmt.Errorf("%s shows another log than n0: %s", n.Name, differ)
		}
	}
	return nil
}

// End holds all logs against what was read before, stops the nodes and has their folders checked.
func (t *torture) End(ctx context.Context) error {
	c, b := t.group, t.book
	floor, err := c.purged(ctx)
	if err != nil {
		return err
	}
	for id, n := range c.nodes {
		log, err := c.readLog(ctx, id, floor, b.next()-1)
		if err != nil {
			return err
		}
		if differ := sameLog(b.entries[floor:], log); differ != "" {
			return fmt.Errorf("%s: what was committed has changed: %s", n.Name, differ)
		}
	}
	t.entries, t.open = t.entries+len(b.entries), t.open+len(t.carried)
	if len(b.entries) > 0 {
		t.elections += int(b.entries[len(b.entries)-1].term)
	}
	t.fullDiskUnavailable = t.fullDiskUnavailable || c.disk == nil
	return c.inspect(ctx)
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
