package spantest

import (
	"slices"
	"strings"
)

// Match returns the spans of the first trace that has one root, lacks no span's parent, and contains an outline. It
// returns nil if there is no such trace. An outline has a line for each span, indented below its parent:
//
//	Put | @master
//	  wait for slaves | acks=1 tandem.slave.id=*
//	  slave append | @slave ERROR
//
// A line has the span's name or short name. After the bar follow its process, attributes (* is any value), and ERROR
// if and only if the span has failed. Each line needs a span of its own. The first line may match any span of the
// trace, the order of siblings does not count, and the trace may have further spans.
func (all Spans) Match(outline string) Spans {
	lines := slices.DeleteFunc(strings.Split(outline, "\n"), func(l string) bool { return strings.TrimSpace(l) == "" })
	top, rest := parse(lines)
	if len(rest) > 0 {
		panic("spantest: an outline has one first line, below which all others are indented")
	}
	for _, s := range all.Named(top.name) {
		trace := all.Of(s.Trace)
		if top.matches(s, trace) && len(trace.children("")) == 1 && len(trace.Orphans()) == 0 {
			return trace
		}
	}
	return nil
}

// pattern is a line of an outline, with the lines below it.
type pattern struct {
	name       string
	conditions []string
	children   []pattern
}

func parse(lines []string) (p pattern, rest []string) {
	indent := func(line string) int { return len(line) - len(strings.TrimLeft(line, " \t")) }
	name, conditions, _ := strings.Cut(lines[0], "|")
	p, rest = pattern{name: strings.TrimSpace(name), conditions: strings.Fields(conditions)}, lines[1:]
	for len(rest) > 0 && indent(rest[0]) > indent(lines[0]) {
		var child pattern
		child, rest = parse(rest)
		p.children = append(p.children, child)
	}
	return p, rest
}

func (p pattern) matches(s Span, trace Spans) bool {
	if s.Name != p.name && s.ShortName() != p.name || s.Failed != slices.Contains(p.conditions, "ERROR") {
		return false
	}
	for _, condition := range p.conditions {
		key, want, _ := strings.Cut(condition, "=")
		got, has := s.Attributes[key]
		if condition != "ERROR" && condition != "@"+s.Process && (!has || want != "*" && want != got) {
			return false
		}
	}
	return assign(p.children, trace.children(s.ID), trace)
}

// assign reports whether each pattern matches a candidate of its own.
func assign(patterns []pattern, candidates, trace Spans) bool {
	if len(patterns) == 0 {
		return true
	}
	for i, s := range candidates {
		if patterns[0].matches(s, trace) && assign(patterns[1:], slices.Concat(candidates[:i], candidates[i+1:]), trace) {
			return true
		}
	}
	return false
}
