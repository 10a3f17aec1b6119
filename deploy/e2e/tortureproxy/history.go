package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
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
	counts   map[string]int     // by "WHAT", and by "CLIENT WHAT GROUP"
	running  map[string]message // in the ordered group, by stream
	overlaps []overlap
}

func newHistory(in io.Reader) *history {
	return &history{
		in: bufio.NewReader(in), sentAt: map[message]time.Time{}, stories: map[inGroup]story{},
		counts: map[string]int{}, running: map[string]message{},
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
	case "consumed":
		if s.consumed++; s.consumed == 1 {
			s.first, s.line = at, h.lines
		}
	case "failed":
		s.failed++
	case "parked":
		s.parked = true
	}
	if h.stories[e] = s; e.group != fifo.name {
		return nil
	}
	if other, busy := h.running[e.stream]; busy && what == "began" {
		h.overlaps = append(h.overlaps, overlap{at, e.message, other})
	}
	if delete(h.running, e.stream); what == "began" {
		h.running[e.stream] = e.message
	}
	return nil
}

// disordered returns the confirmed FIFO messages that were consumed after a later one of their stream. It passes over
// those that exempt names.
func (h *history) disordered(exempt func(message) bool) (all []string) {
	latest := map[string]int{} // line, by stream
	for _, m := range h.sent {
		if s := h.stories[inGroup{fifo.name, m}]; s.consumed > 0 && !exempt(m) {
			if s.line < latest[m.stream] {
				all = append(all, fmt.Sprintf("%v in line %d of the history", m, s.line))
			}
			latest[m.stream] = max(latest[m.stream], s.line)
		}
	}
	return all
}
