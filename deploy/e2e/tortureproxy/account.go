package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// place is a queue of a topic.
type place struct {
	broker, topic string
	id            int32
}

// stored is one copy of a message: a send whose outcome was unknown is made again.
type stored struct {
	place
	offset int64
}

// span is what a reset has passed over or gone back over, as [from, to).
type span struct {
	group string
	place
	from, to int64
	at       time.Time
}

func (s span) covers(g group, c stored) bool {
	return s.group == g.name && s.place == c.place && s.from <= c.offset && c.offset < s.to
}

// facts are what this program knows besides the history, from the log and from its own calls as an operator.
type facts struct {
	kind     func(message) string
	copies   map[message][]stored
	dead     map[inGroup]bool
	begins   map[place]int64 // the first offset that retention has left
	ends     map[place]int64
	readable map[string]int32 // queues, by topic
	skipped  []span
	replayed []span
	lost     map[message]string // the ends of those that need not be stored
	commits  commits
}

func newFacts(kind func(message) string) *facts {
	return &facts{
		kind: kind, copies: map[message][]stored{}, dead: map[inGroup]bool{}, begins: map[place]int64{},
		ends: map[place]int64{}, readable: map[string]int32{push.topic: 4, fifo.topic: 4, tx.topic: 4},
		lost: map[message]string{}, commits: commits{copies: map[message]int{}, last: map[string]stored{}},
	}
}

func covers(spans []span, g group, c stored) bool {
	return slices.ContainsFunc(spans, func(s span) bool { return s.covers(g, c) })
}

// owesReplay reports whether the last reset that concerns a copy went back over it, and no listener has had it since.
func (f *facts) owesReplay(g group, m message, c stored, s story) bool {
	if !g.passes(f.kind(m)) || c.offset < f.begins[c.place] || c.id >= f.readable[c.topic] {
		return false
	}
	return slices.ContainsFunc(f.replayed, func(back span) bool {
		return back.covers(g, c) && s.began.Before(back.at) &&
			!slices.ContainsFunc(f.skipped, func(on span) bool { return on.at.After(back.at) && on.covers(g, c) })
	})
}

// The ends of a message in a group, and the two states that are none.
const (
	consumed = "consumed"
	dead     = "dead letters"
	filtered = "filtered"
	skipped  = "skipped"
	removed  = "removed"
	hidden   = "hidden"
	givenUp  = "given up with a log's tail"
	untaken  = "one-way to a killed proxy"
	parked   = "put off"
	missing  = "missing"
)

// account is that of one group.
type account struct {
	ends       map[string]int // confirmed messages
	unfinished []string       // the missing ones
	wrong      []string       // violations that no wait mends
	// The least and the most that Tandem may report. They differ by copies of which the history cannot tell whether
	// the group has finished them.
	lag, removed [2]int64
}

// end returns what has become of one copy of a message.
func (f *facts) end(g group, m message, c stored, s story) string {
	switch {
	case s.consumed > 0:
		return consumed
	case f.dead[inGroup{g.name, m}]:
		return dead
	case !g.passes(f.kind(m)):
		return filtered
	case covers(f.skipped, g, c):
		return skipped
	case c.offset < f.begins[c.place]:
		return removed
	case c.id >= f.readable[c.topic]:
		return hidden
	case s.parked:
		return parked
	}
	return missing
}

func (f *facts) account(g group, h *history) account {
	a := account{ends: map[string]int{}}
	for _, m := range h.sent {
		if m.topic() != g.topic || f.kind(m) == "rollback" {
			continue
		}
		end := cmp.Or(f.lost[m], missing)
		for _, c := range f.copies[m] {
			if end = f.end(g, m, c, h.stories[inGroup{g.name, m}]); end == missing {
				break
			}
		}
		a.ends[end]++
		if end == missing {
			a.unfinished = append(a.unfinished, fmt.Sprintf("%v (%s) in group %s, stored at %v, sent at %s",
				m, f.kind(m), g.name, f.copies[m], h.sentAt[m].Format("15:04:05.0")))
		}
	}
	for m, copies := range f.copies {
		if m.topic() == g.topic {
			f.addCopies(&a, g, m, copies, h.stories[inGroup{g.name, m}], !h.sentAt[m].IsZero())
		}
	}
	return a
}

// addCopies checks a stored message, confirmed or not, and adds it to the figures that Tandem should report.
func (f *facts) addCopies(a *account, g group, m message, copies []stored, s story, confirmed bool) {
	switch {
	case f.kind(m) == "rollback":
		a.wrong = append(a.wrong, fmt.Sprintf("%v was rolled back and is stored", m))
	case f.dead[inGroup{g.name, m}] && s.failed < max(g.retries, 1):
		a.wrong = append(a.wrong, fmt.Sprintf("%v is a dead letter of %s after %d failures", m, g.name, s.failed))
	}
	for _, c := range copies {
		end := f.end(g, m, c, s)
		if end == missing && !confirmed {
			a.unfinished = append(a.unfinished, fmt.Sprintf("%v in group %s, not confirmed and stored at %v", m, g.name, c))
		} else if end != missing && f.owesReplay(g, m, c, s) {
			a.unfinished = append(a.unfinished, fmt.Sprintf("%v in group %s at %v, again after a reset", m, g.name, c))
		}
		// An acknowledgement may have been lost or late, and a copy may be the one that was not consumed.
		unsure := end != skipped && (g != parking || len(copies) > 1 || end != consumed)
		switch {
		case c.offset < f.begins[c.place]:
			if end == removed {
				a.removed[0]++
			}
			if unsure || c.id >= f.readable[c.topic] || s.parked {
				a.removed[1]++
			}
		case end == hidden, end == parked:
			a.lag[0]++
			a.lag[1]++
		case c.id >= f.readable[c.topic]:
			a.lag[1]++
		}
	}
}

// disagreements compares the account with what Tandem reports.
func (a account) disagreements(g group, lag, removed int64) (all []string) {
	for what, x := range map[string]struct {
		reported int64
		want     [2]int64
	}{"lag": {lag, a.lag}, "removed messages": {removed, a.removed}} {
		if x.reported < x.want[0] || x.reported > x.want[1] {
			all = append(all, fmt.Sprintf("group %s: %s %d, by the account %d to %d",
				g.name, what, x.reported, x.want[0], x.want[1]))
		}
	}
	return all
}
