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
	first            time.Time // its first consumption
	line             int       // of that
}

type inGroup struct {
	group string
	message
}

// overlap is a listener that began while another one of the same message group ran.
type overlap struct {
	at           time.Time
	group        string
	began, other message
}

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
	running  map[string]message     // in the ordered groups, by "GROUP STREAM"
	sends    map[string][]time.Time // when they were confirmed, by client
	overlaps []overlap
}

func newHistory(in io.Reader) *history {
	return &history{
		in: bufio.NewReader(in), sentAt: map[message]time.Time{}, stories: map[inGroup]story{},
		counts: map[string]int{}, running: map[string]message{}, sends: map[string][]time.Time{},
	}
}

// read takes the lines that are new.
func (h *history) read() {
	for h.err == nil {
		line, err := h.in.ReadString('\n')
		if h.partial += line; errors.Is(err, io.EOF) {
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
		h.sends[client] = append(h.sends[client], at)
	case "consumed":
		if s.consumed++; s.consumed == 1 {
			s.first, s.line = at, h.lines
		}
	case "failed":
		s.failed++
	case "parked":
		s.parked = true
	}
	if h.stories[e] = s; !isOrdered(e.group) {
		return nil
	}
	key := e.group + " " + e.stream
	if other, busy := h.running[key]; busy && what == "began" {
		h.overlaps = append(h.overlaps, overlap{at, e.group, e.message, other})
	}
	if delete(h.running, key); what == "began" {
		h.running[key] = e.message
	}
	return nil
}

// backAfter returns how long after a fault a client's sends were confirmed again: the end of the longest pause that
// began before until. A pause that has not ended yet lasts until now.
func (h *history) backAfter(client string, fault, until time.Time) (back time.Duration) {
	last, longest := fault, time.Duration(0)
	for _, at := range append(slices.Clone(h.sends[client]), time.Now()) {
		if pause := at.Sub(last); pause > longest && last.Before(until) {
			longest, back = pause, at.Sub(fault)
		}
		if at.After(last) {
			last = at
		}
	}
	return back
}

// disordered returns the confirmed messages that an ordered group has consumed after a later one of their stream. It
// passes over those that exempt names.
func (h *history) disordered(g group, exempt func(story) bool) (all []string) {
	latest := map[string]int{} // line, by stream
	for _, m := range h.sent {
		if s := h.stories[inGroup{g.name, m}]; s.consumed > 0 && !exempt(s) {
			if s.line < latest[m.stream] {
				all = append(all, fmt.Sprintf("%v in group %s, line %d of the history", m, g.name, s.line))
			}
			latest[m.stream] = max(latest[m.stream], s.line)
		}
	}
	return all
}
