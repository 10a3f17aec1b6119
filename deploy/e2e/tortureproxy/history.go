package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
)

// What of the time around a fault counts as the fault's.
const before, after = 2 * time.Second, 3 * time.Second

type message struct {
	stream string
	number int
}

// groups returns the groups that consume the message.
func (m message) groups() []string {
	if strings.HasPrefix(m.stream, "fifo") {
		return []string{"fifo"}
	}
	return []string{"push", "simple"}
}

type event struct {
	what string
	message
}

// occurrence is when and in which line an event came first, and how often in all.
type occurrence struct {
	at          time.Time
	line, times int
}

// history is what the clients have written so far.
type history struct {
	in      *bufio.Reader
	partial string
	err     error
	lines   int
	sent    []message // confirmed, in order
	events  map[event]occurrence
	counts  map[string]int // by "WHAT", and by "CLIENT WHAT"
}

func newHistory(in io.Reader) *history {
	return &history{in: bufio.NewReader(in), events: map[event]occurrence{}, counts: map[string]int{}}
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
	var e event
	millis, client := int64(0), ""
	if _, err := fmt.Sscan(line, &millis, &client, &e.what, &e.stream, &e.number); err != nil {
		return fmt.Errorf("line %q of the history: %w", line, err)
	}
	h.lines++
	h.counts[e.what]++
	h.counts[client+" "+e.what]++
	o := h.events[e]
	if o.times++; o.times == 1 {
		o.at, o.line = time.UnixMilli(millis), h.lines
	}
	if h.events[e] = o; e.what == "sent" {
		h.sent = append(h.sent, e.message)
	}
	return nil
}

// verdict counts each message once for each of its groups.
type verdict struct {
	lost, disordered           []string
	repeats, calm, calmRepeats int // calm: outside of the faults
	slowest                    time.Duration
}

func (h *history) judge(faults cluster.Spans) (v verdict) {
	latest := map[string]int{} // line, by stream
	for _, m := range h.sent {
		sent := h.events[event{"sent", m}].at
		for _, group := range m.groups() {
			got := h.events[event{group, m}]
			if got.times == 0 {
				v.lost = append(v.lost, fmt.Sprintf("%v, sent at %s, in group %s", m, sent.Format(time.StampMilli), group))
				continue
			}
			if group == "fifo" && got.line < latest[m.stream] {
				v.disordered = append(v.disordered, fmt.Sprintf("%v in line %d of the history", m, got.line))
			}
			latest[m.stream] = max(latest[m.stream], got.line)
			v.repeats, v.slowest = v.repeats+got.times-1, max(v.slowest, got.at.Sub(sent))
			if !faults.Near(sent, before, after) && !faults.Near(got.at, before, after) {
				v.calm, v.calmRepeats = v.calm+1, v.calmRepeats+got.times-1
			}
		}
	}
	return v
}
