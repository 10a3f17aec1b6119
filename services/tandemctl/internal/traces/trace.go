package traces

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Trace is what has arrived of one trace up to some moment. It has at least one span.
type Trace struct {
	ID      string
	Spans   []*Span // They are in the order of their arrival, and must not be changed.
	First   *Span   // It is the root, or the earliest span while no root has arrived.
	Dropped int     // It counts the spans for which the trace had no room.

	// Longest is the duration of the longest span. The time from the first span to the last would not show which traces
	// are slow, because a consumer may continue the trace of a send hours later.
	Longest time.Duration
	Failed  bool // A span has the status ERROR.
	Rare    bool // A span marks a rare event, such as an election.

	Arrived, Updated time.Time // They say when the first and the latest span arrived.
}

// Subject returns the subject of the earliest span that has one. An election and its like touch all tables, so a table
// counts only with an entry.
func (t Trace) Subject() (subject string) {
	var earliest time.Time
	for _, s := range t.Spans {
		about := s.Subject()
		if about != s.Value("tandem.config.table") && (subject == "" || s.Start.Before(earliest)) {
			subject, earliest = about, s.Start
		}
	}
	return subject
}

// Matches reports whether query is the id of the trace, the id of one of its messages, or a part of a span's name
// or of the trace's subject. Case does not matter.
func (t Trace) Matches(query string) bool {
	query = strings.ToLower(query)
	isMessage := func(a Attribute) bool { return a.Key == "messaging.message.id" && strings.EqualFold(a.Value, query) }
	named := t.ID == query || strings.Contains(strings.ToLower(t.Subject()), query)
	return named || slices.ContainsFunc(t.Spans, func(s *Span) bool {
		return strings.Contains(strings.ToLower(s.Name), query) || slices.ContainsFunc(s.Attributes, isMessage) ||
			slices.ContainsFunc(s.Events, func(e Event) bool { return slices.ContainsFunc(e.Attributes, isMessage) })
	})
}

// Row is a span at its place in the tree of its trace.
type Row struct {
	*Span

	Depth int
	// Orphan says that the span is at the top although it names a parent. That parent is missing, or the parents form a
	// cycle.
	Orphan bool
}

// Tree returns each span once, followed by its children in the order in which they started.
func (t Trace) Tree() []Row {
	spans := slices.SortedFunc(slices.Values(t.Spans), func(a, b *Span) int {
		return cmp.Or(a.Start.Compare(b.Start), a.End.Compare(b.End), cmp.Compare(a.SpanID, b.SpanID))
	})
	children, known, placed := map[string][]*Span{}, map[string]bool{}, map[*Span]bool{}
	for _, s := range spans {
		children[s.ParentID], known[s.SpanID] = append(children[s.ParentID], s), true
	}
	rows := make([]Row, 0, len(spans))
	var place func(s *Span, depth int)
	place = func(s *Span, depth int) {
		if placed[s] {
			return
		}
		placed[s], rows = true, append(rows, Row{Span: s, Depth: depth, Orphan: depth == 0 && s.ParentID != ""})
		for _, child := range children[s.SpanID] {
			place(child, depth+1)
		}
	}
	for _, s := range spans {
		if !known[s.ParentID] {
			place(s, 0)
		}
	}
	for _, s := range spans { // Only the spans in or below a cycle are left.
		place(s, 0)
	}
	return rows
}
