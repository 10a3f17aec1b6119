package spantest

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Span is a span that has ended. Its ids are in hex.
type Span struct {
	Name       string
	Process    string // the name given to Writer or Provider, or else service.instance.id
	Service    string // service.name
	Trace, ID  string
	Parent     string   // It is empty for a root.
	Links      []string // the ids of the linked spans
	Start, End time.Time
	Failed     bool              // The status is ERROR.
	Status     string            // the description of the status
	Attributes map[string]string // with the values as fmt prints them
	Events     []string          // their names
}

// Duration returns how long the span lasted.
func (s Span) Duration() time.Duration { return s.End.Sub(s.Start) }

// ShortName returns the name without the package and the service of a gRPC method.
func (s Span) ShortName() string { return s.Name[strings.LastIndex(s.Name, "/")+1:] }

// Details returns the name of the span and all that it says, on one line.
func (s Span) Details() string {
	line := fmt.Sprintf("%s @%s %v %v", s.ShortName(), s.Process, s.Attributes, s.Events)
	if s.Failed {
		line += " ERROR " + s.Status
	}
	return line
}

// Spans are the spans of any number of traces.
type Spans []Span

// Where returns the spans that keep accepts.
func (all Spans) Where(keep func(Span) bool) Spans {
	var kept Spans
	for _, s := range all {
		if keep(s) {
			kept = append(kept, s)
		}
	}
	return kept
}

// Of returns the spans of a trace.
func (all Spans) Of(trace string) Spans {
	return all.Where(func(s Span) bool { return s.Trace == trace })
}

// Named returns the spans with a name or a short name.
func (all Spans) Named(name string) Spans {
	return all.Where(func(s Span) bool { return s.Name == name || s.ShortName() == name })
}

// Orphans returns the spans whose parents are missing. A trace that has any is in fragments.
func (all Spans) Orphans() Spans {
	known := map[string]bool{"": true}
	for _, s := range all {
		known[s.ID] = true
	}
	return all.Where(func(s Span) bool { return !known[s.Parent] })
}

// children returns the children of a span, or for "" the roots, in the order of their starts.
func (all Spans) children(id string) Spans {
	children := all.Where(func(s Span) bool { return s.Parent == id })
	slices.SortStableFunc(children, func(a, b Span) int { return a.Start.Compare(b.Start) })
	return children
}

// Tree returns a line for each span: its start after its root's start, its duration, and its label, indented below its
// parent.
func (all Spans) Tree(label func(Span) string) string {
	var out strings.Builder
	var branch func(s Span, origin time.Time, indent string)
	branch = func(s Span, origin time.Time, indent string) {
		fmt.Fprintf(&out, "%+9.2f ms %8.2f ms  %s%s\n",
			s.Start.Sub(origin).Seconds()*1e3, s.Duration().Seconds()*1e3, indent, label(s))
		for _, child := range all.children(s.ID) {
			branch(child, origin, indent+"  ")
		}
	}
	for _, root := range all.children("") {
		branch(root, root.Start, "")
	}
	for _, orphan := range all.Orphans() {
		branch(orphan, orphan.Start, "? ")
	}
	return out.String()
}
