package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// closeWithin bounds the wait for the last messages. One that crashes its listener needs four rounds of 30 s.
const closeWithin = 4 * time.Minute

// reported returns a group's lag and its removed messages, those from before its resets included.
func (r *run) reported(ctx context.Context, g group) (lag, removed int64) {
	for _, b := range r.brokers {
		must.Do(b.Config.Offsets().LagOfAllQueues(ctx, g.name, "", func(l *config.Lag) error {
			lag, removed = lag+l.GetLag(), removed+l.GetRemoved()
			return nil
		}))
	}
	return lag, removed + r.removedBeforeReset[g]
}

// audit pauses the load, and waits until every message is accounted for and Tandem's figures agree.
func (r *run) audit(ctx context.Context) {
	defer r.load.pause(r.load.pause(true))
	marks := r.history.counts["marked"]
	for _, p := range r.load.clients {
		for topic := range r.facts.readable {
			r.load.order(p, topic, "mark")
			marks++
		}
	}
	// On a busy machine a client is up to 1,000 sends behind. Only one that makes no progress has failed.
	for counts := r.history.counts; counts["marked"] != marks; {
		sent := counts["sent"]
		r.await(ctx, "the last sends", func() bool { return counts["marked"] == marks || counts["sent"] > sent })
	}
	r.closeAccounts(ctx)
	if r.parker != nil && len(r.open) == 0 {
		r.parker.release(ctx)
		r.closeAccounts(ctx)
	}
	must.Hold(len(r.open) == 0, "the account does not close")
}

func (r *run) closeAccounts(ctx context.Context) {
	began := time.Now()
	for said := began; ; {
		r.collect(ctx)
		r.await(ctx, "the history", func() bool { return true })
		r.open = r.unfinishedTransactions()
		var figures []string
		for _, g := range r.groups {
			lag, removed := r.reported(ctx, g)
			a := r.facts.account(g, r.history)
			r.open = slices.Concat(r.open, a.disagreements(g, lag, removed), a.unfinished)
			figures = append(figures, fmt.Sprintf("%s %d, %d", g.name, lag, removed))
		}
		if len(r.open) == 0 {
			r.Say("  the account closes after %.0f s; lag and removed: %s", time.Since(began).Seconds(), strings.Join(figures, "; "))
			return
		}
		if time.Since(began) > closeWithin || !backoff.Sleep(ctx, time.Second) {
			must.Do(ctx.Err())
			return
		}
		if time.Since(said) > 15*time.Second {
			said = time.Now()
			r.Say("  %d open, such as %s", len(r.open), r.open[len(r.open)-1])
			must.Do(os.WriteFile(filepath.Join(r.dir, "open"), []byte(strings.Join(r.open, "\n")), 0o600))
		}
	}
}

// judge adds the account and the checks that hold in every scene to the report.
func (r *run) judge() {
	h, f := r.history, r.facts
	r.Note(r.scene+": sends confirmed; not confirmed", "%d; %d", h.counts["sent"], h.counts["unsent"])
	var wrong []string
	for _, g := range r.groups {
		a := f.account(g, h)
		var ends []string
		for _, end := range slices.Sorted(maps.Keys(a.ends)) {
			ends = append(ends, fmt.Sprint(a.ends[end], " ", end))
		}
		r.Note(r.scene+": group "+g.name, "%s", strings.Join(ends, ", "))
		wrong = append(wrong, a.wrong...)
	}
	r.None(r.scene+": missing messages, or figures that disagree", r.open)
	r.None(r.scene+": dead letters without their own failures, stored rollbacks", wrong)
	r.None(r.scene+": FIFO messages out of order",
		append(h.disordered(fifo, r.lanes(fifo)), h.disordered(classicFIFO, r.lanes(classicFIFO))...))
}

// lanes says which messages an ordered group must consume in order: those of a stream in one queue. Only in the scene
// pairs can a stream change its queue, and movedKeys says when it may.
func (r *run) lanes(g group) func(message, story) string {
	return func(m message, s story) string {
		switch copies := r.facts.copies[m]; {
		case r.floods.Near(s.first, 0, 20*time.Second):
			return "" // a member goes on with a batch that retention has taken, beside the next one
		case r.scene != "pairs":
			return m.stream
		case len(copies) == 0 || covers(r.facts.skipped, g, copies[0]): // a later reset can bring a skipped one back
			return ""
		default:
			return fmt.Sprint(m.stream, copies[0].place)
		}
	}
}

// judgeOverlaps is for the scenes in which no coordinator of release 2 leads.
func (r *run) judgeOverlaps() {
	var all []string
	for _, o := range r.history.overlaps {
		if !r.floods.Near(o.at, 0, 20*time.Second) {
			all = append(all, o.String())
		}
	}
	r.None(r.scene+": listeners of one message group at the same time", all)
}

// repeats returns the messages that a group has consumed more often than they are stored or were replayed.
func (r *run) repeats(g group, counts func(message, story) bool) (all []string, of int) {
	for m, copies := range r.facts.copies {
		s := r.history.stories[inGroup{g.name, m}]
		replayed := slices.ContainsFunc(copies, func(c stored) bool { return covers(r.facts.replayed, g, c) })
		if s.consumed == 0 || replayed || !counts(m, s) {
			continue
		}
		of++
		if s.consumed > len(copies) {
			all = append(all, fmt.Sprintf("%v in group %s, first at %s", m, g.name, s.first.Format("15:04:05.0")))
		}
	}
	return all, of
}
