package traces

import (
	"container/list"
	"slices"
	"sync"
	"time"
)

// size is an amount of spans, with the estimated bytes of their memory.
type size struct{ spans, bytes int }

func (s size) plus(other size) size    { return size{s.spans + other.spans, s.bytes + other.bytes} }
func (s size) minus(other size) size   { return size{s.spans - other.spans, s.bytes - other.bytes} }
func (s size) exceeds(limit size) bool { return s.spans > limit.spans || s.bytes > limit.bytes }

// shareOf returns which part of a limit the size takes.
func (s size) shareOf(limit size) float64 {
	return max(float64(s.spans)/float64(limit.spans), float64(s.bytes)/float64(limit.bytes))
}

// The classes of traces. There are several slow ones, because a flood of sends makes the sends themselves slower.
const (
	classFast = iota
	classOver10ms
	classOver100ms
	classOver1s
	classFailed
	classRare
	classCount
)

func classOf(t Trace) int {
	switch {
	case t.Rare:
		return classRare
	case t.Failed:
		return classFailed
	case t.Longest >= time.Second:
		return classOver1s
	case t.Longest >= 100*time.Millisecond:
		return classOver100ms
	case t.Longest >= 10*time.Millisecond:
		return classOver10ms
	}
	return classFast
}

// class holds the entries of one class. The entry that has been unchanged for the longest time is at the front.
type class struct {
	entries list.List
	used    size
}

// entry is a trace in a Store.
type entry struct {
	Trace

	used  size
	place *list.Element // It is an element of the list of the trace's class.
}

// Store keeps the latest traces. When it is full, it removes the oldest trace of the class that takes the most room, so
// a flood of one class does not displace the others. All methods may be called concurrently.
type Store struct {
	limit, traceLimit size

	mu      sync.Mutex // It guards the following fields.
	traces  map[string]*entry
	spans   map[Ref]*Span
	classes [classCount]class
	used    size
	removed int64
	invalid int64
}

// NewStore returns an empty store.
func NewStore() *Store {
	return &Store{
		limit: size{spans: 50_000, bytes: 64 << 20}, traceLimit: size{spans: 1000, bytes: 2 << 20},
		traces: map[string]*entry{}, spans: map[Ref]*Span{},
	}
}

// add takes a span that has arrived now, and reports whether the store has it. Nil stands for an invalid span.
func (s *Store) add(span *Span, now time.Time) (kept bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if span == nil {
		s.invalid++
		return false
	}
	if s.spans[span.Ref] != nil { // An exporter repeats a request whose answer was lost.
		return true
	}
	e := s.traces[span.TraceID]
	if e == nil {
		e = &entry{Trace: Trace{ID: span.TraceID, First: span, Arrived: now}}
	} else {
		s.detach(e)
	}
	if kept = e.add(span, s.traceLimit); kept {
		s.spans[span.Ref] = span
	}
	e.Updated = now
	s.attach(e)
	for s.used.exceeds(s.limit) {
		s.removeOldTrace()
	}
	return kept
}

// add gives a span to its trace, and reports whether there was room. The root usually ends last, and always has room.
func (e *entry) add(span *Span, limit size) bool {
	e.Longest, e.Failed, e.Rare = max(e.Longest, span.Duration()), e.Failed || span.Failed, e.Rare || span.rare
	lacksRoot := e.First.ParentID != ""
	isRoot := lacksRoot && span.ParentID == ""
	grown := e.used.plus(size{1, span.bytes})
	if grown.exceeds(limit) && !isRoot {
		e.Dropped++
		return false
	}
	if isRoot || lacksRoot && span.Start.Before(e.First.Start) {
		e.First = span
	}
	e.Spans, e.used = append(e.Spans, span), grown
	return true
}

// attach makes an entry the newest of its class. The entry must not change until it is detached.
func (s *Store) attach(e *entry) {
	c := &s.classes[classOf(e.Trace)]
	s.traces[e.ID], e.place = e, c.entries.PushBack(e)
	c.used, s.used = c.used.plus(e.used), s.used.plus(e.used)
}

func (s *Store) detach(e *entry) {
	c := &s.classes[classOf(e.Trace)]
	delete(s.traces, e.ID)
	c.entries.Remove(e.place)
	c.used, s.used = c.used.minus(e.used), s.used.minus(e.used)
}

func (s *Store) removeOldTrace() {
	largest := &s.classes[0]
	for i := range s.classes {
		if c := &s.classes[i]; c.used.shareOf(s.limit) > largest.used.shareOf(s.limit) {
			largest = c
		}
	}
	oldest, _ := largest.entries.Front().Value.(*entry) // The lists hold nothing else.
	s.detach(oldest)
	for _, span := range oldest.Spans {
		delete(s.spans, span.Ref)
	}
	s.removed++
}

// Trace returns the trace with an id.
func (s *Store) Trace(id string) (_ Trace, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.traces[id]; e != nil {
		return e.Trace, true
	}
	return Trace{}, false
}

// Span returns a span, or nil if the store does not have it.
func (s *Store) Span(ref Ref) *Span {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.spans[ref]
}

// Recent returns all traces, the latest first.
func (s *Store) Recent() []Trace {
	// A sender whose clock is ahead must not hold the top of the list.
	began := func(t Trace) time.Time {
		if t.First.Start.After(t.Arrived) {
			return t.Arrived
		}
		return t.First.Start
	}
	all := s.snapshot()
	slices.SortFunc(all, func(a, b Trace) int { return began(b).Compare(began(a)) })
	return all
}

// LinksTo returns the spans that link to a trace, by the id of the span to which they link.
func (s *Store) LinksTo(traceID string) map[string][]Ref {
	sources := map[string][]Ref{}
	for _, t := range s.snapshot() {
		for _, span := range t.Spans {
			for _, to := range span.Links {
				if to.TraceID == traceID {
					sources[to.SpanID] = append(sources[to.SpanID], span.Ref)
				}
			}
		}
	}
	return sources
}

// snapshot returns all traces, so that a search need not hold the lock. Spans are only appended, so they are shared.
func (s *Store) snapshot() []Trace {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]Trace, 0, len(s.traces))
	for i := range s.classes {
		for at := s.classes[i].entries.Front(); at != nil; at = at.Next() {
			e, _ := at.Value.(*entry)
			all = append(all, e.Trace)
		}
	}
	return all
}

// Stats say what a Store holds, and what it has not kept.
type Stats struct{ Traces, Spans, Bytes, RemovedTraces, InvalidSpans int64 }

// Stats returns the present figures.
func (s *Store) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Stats{int64(len(s.traces)), int64(s.used.spans), int64(s.used.bytes), s.removed, s.invalid}
}
