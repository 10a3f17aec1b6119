package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// story is what the members of a group have done with a message.
type story struct {
	consumed, failed int
	parked           bool
	began            time.Time // when a listener last got it
	first            time.Time // its first consumption
	line             int       // of that
}

type inGroup struct {
	group string
	message
}

// overlap is a listener that began while another one of its group ran.
type overlap struct {
	at           time.Time
	group        string
	began, other message
}

// listener is a member at work on a message group.
type listener struct{ client, group, stream string }

// history is what the clients have written so far.
type history struct {
	in       *bufio.Reader
	partial  string
	err      error
	lines    int
	sent     []message // confirmed, in order
	sentAt   map[message]time.Time
	stories  map[inGroup]story
	counts   map[string]int         // by "WHAT", and by "CLIENT WHAT GROUP"
	running  map[listener]message   // in the ordered groups
	times    map[string][]time.Time // of confirmed sends by client, and of consumptions by "consumed GROUP"
	unsent   []time.Time
	overlaps []overlap // in one message group
	sides    []overlap // of two members, in different message groups

	transactions map[message]transaction
}

func newHistory(in io.Reader) *history {
	return &history{
		in: bufio.NewReader(in), sentAt: map[message]time.Time{}, stories: map[inGroup]story{},
		counts: map[string]int{}, running: map[listener]message{}, times: map[string][]time.Time{},
		transactions: map[message]transaction{},
	}
}

// read takes the lines that are new.
func (h *history) read() {
	for h.err == nil {
		line, err := h.in.ReadString('\n')
		h.partial += line
		if errors.Is(err, io.EOF) {
			return
		}
		h.err, h.partial = errors.Join(err, h.add(h.partial)), ""
	}
}

func (h *history) add(line string) error {
	var e inGroup
	var millis int64
	var client, what string
	if _, err := fmt.Sscan(line, &millis, &client, &what, &e.group, &e.stream, &e.number); err != nil {
		return fmt.Errorf("line %q of the history: %w", line, err)
	}
	h.lines++
	h.counts[what]++
	h.counts[client+" "+what+" "+e.group]++
	at, s := time.UnixMilli(millis), h.stories[e]
	switch what {
	case "sent":
		h.sent, h.sentAt[e.message] = append(h.sent, e.message), at
		h.times[client] = append(h.times[client], at)
	case "unsent":
		h.unsent = append(h.unsent, at)
	case "began":
		s.began = at
	case "consumed":
		h.times[what+" "+e.group] = append(h.times[what+" "+e.group], at)
		s.consumed++
		if s.consumed == 1 {
			s.first, s.line = at, h.lines
		}
	case "failed":
		s.failed++
	case "parked":
		s.parked = true
	default:
		t := h.transactions[e.message]
		t.add(what, at)
		h.transactions[e.message] = t
	}
	switch h.stories[e] = s; {
	case !isOrdered(e.group):
	case what == "began":
		h.begin(listener{client, e.group, e.stream}, e.message, at)
	default:
		delete(h.running, listener{client, e.group, e.stream})
	}
	return nil
}

// begin notes which listeners of an ordered group run beside a new one.
func (h *history) begin(l listener, m message, at time.Time) {
	for other, busy := range h.running {
		switch {
		case other.group != l.group:
		case other.stream == l.stream:
			h.overlaps = append(h.overlaps, overlap{at, l.group, m, busy})
		case other.client != l.client:
			h.sides = append(h.sides, overlap{at, l.group, m, busy})
		}
	}
	h.running[l] = m
}

func (o overlap) String() string {
	return fmt.Sprintf("%v began beside %v in group %s at %s", o.began, o.other, o.group, o.at.Format("15:04:05.0"))
}

// backAfter returns how long after a fault the events of a key of times went on: the end of the longest pause that
// began before until. A pause that has not ended yet lasts until now.
func (h *history) backAfter(key string, fault, until time.Time) (back time.Duration) {
	last, longest := fault, time.Duration(0)
	for _, at := range append(slices.Clone(h.times[key]), time.Now()) {
		if pause := at.Sub(last); pause > longest && last.Before(until) {
			longest, back = pause, at.Sub(fault)
		}
		if at.After(last) {
			last = at
		}
	}
	return back
}

// disordered returns the confirmed messages that an ordered group has consumed after a later one of their lane. It
// passes over those whose lane is empty.
func (h *history) disordered(g group, laneOf func(message, story) string) (all []string) {
	latest := map[string]int{} // line, by lane
	for _, m := range h.sent {
		s := h.stories[inGroup{g.name, m}]
		if lane := laneOf(m, s); s.consumed > 0 && lane != "" {
			if s.line < latest[lane] {
				all = append(all, fmt.Sprintf("%v in group %s, line %d of the history", m, g.name, s.line))
			}
			latest[lane] = max(latest[lane], s.line)
		}
	}
	return all
}
