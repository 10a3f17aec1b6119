package spantest

import "testing"

func TestAnOutlineMatchesOnlyItsTree(t *testing.T) {
	trace := Spans{
		{Name: "a.Service/Put", ID: "1", Process: "master"},
		{Name: "copy", ID: "2", Parent: "1", Attributes: map[string]string{"node": "1"}},
		{Name: "copy", ID: "3", Parent: "1", Attributes: map[string]string{"node": "2"}},
		{Name: "write", ID: "4", Parent: "3", Failed: true},
	}
	for outline, want := range map[string]bool{
		"Put | @master\n copy\n copy | node=1": true,
		"copy | node=*\n write | ERROR":        true,
		"Put | @slave":                         false,
		"Put | ERROR":                          false,
		"Put | node=*":                         false,
		"write":                                false,
		"Put\n write | ERROR":                  false,
		"Put\n copy\n copy\n copy":             false,
		"copy | node=1\n write | ERROR":        false,
	} {
		if got := trace.Match(outline) != nil; got != want {
			t.Errorf("%q matches: %v", outline, got)
		}
	}
	for _, fragment := range []Span{{ID: "5", Parent: "9"}, {ID: "5"}} {
		if append(trace, fragment).Match("Put") != nil {
			t.Errorf("a trace with %v matches", fragment)
		}
	}
}
