package rig

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// Report is the table of what a scene has found. Only Say may be called concurrently.
type Report struct {
	prefix string // of the lines of progress
	lines  []string
	missed int
}

// Say prints a line of progress, with the time of day that the logs of the services have too.
func (r *Report) Say(format string, args ...any) {
	fmt.Println(time.Now().Format("15:04:05.0 "), r.prefix+fmt.Sprintf(format, args...))
}

// Note adds a figure without a goal.
func (r *Report) Note(what, format string, args ...any) {
	r.lines = append(r.lines, what+"\t"+fmt.Sprintf(format, args...)+"\t\t")
}

// Check adds a figure with its goal.
func (r *Report) Check(what string, found any, goal string, held bool) {
	verdict := "yes"
	if !held {
		verdict = "NO"
		r.missed++
	}
	r.lines = append(r.lines, fmt.Sprintf("%s\t%v\t%s\t%s", what, found, goal, verdict))
}

// Within adds a time that has a bound.
func (r *Report) Within(what string, took, bound time.Duration) {
	r.Check(what, took.Round(time.Millisecond), fmt.Sprint("<= ", bound), took <= bound)
}

// None adds the number of cases that must not occur, and prints the first of them.
func (r *Report) None(what string, cases []string) {
	r.Check(what, len(cases), "0", len(cases) == 0)
	for _, c := range cases[:min(len(cases), 10)] {
		r.Say("VIOLATION, %s: %s", what, c)
	}
}

// print prints the table, unless it is empty. A missed goal is an error.
func (r *Report) print(to io.Writer) error {
	if len(r.lines) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintf(w, "\nwhat\tfound\tgoal\theld\n%s\n", strings.Join(r.lines, "\n")) // Flush reports it
	if r.missed > 0 {
		return errors.Join(w.Flush(), fmt.Errorf("goals missed: %d", r.missed))
	}
	return w.Flush()
}

// Violations are what must not happen, and has.
type Violations []string

// Add adds one.
func (v *Violations) Add(format string, args ...any) { *v = append(*v, fmt.Sprintf(format, args...)) }

// AddFindings adds what the judge has found.
func (v *Violations) AddFindings(all []judge.Finding) { *v = append(*v, judge.Texts(all)...) }

// Try calls steps, and adds their failure.
func (v *Violations) Try(steps func()) {
	if err := must.Try(steps); err != nil {
		v.Add("%v", err)
	}
}

// Percentile returns the time that so many percent of the times do not exceed; 0 if there are none.
func Percentile(times []time.Duration, percent int) time.Duration {
	if len(times) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(times))[min(len(times)*percent/100, len(times)-1)]
}

// Span is a stretch of time, such as the time of a fault.
type Span struct{ From, To time.Time }

// Spans are the times of all faults.
type Spans []Span

// Add adds a span that ends now.
func (all *Spans) Add(from time.Time) { *all = append(*all, Span{from, time.Now()}) }

// Near reports whether t lies in a span, or at most so long before or after one.
func (all *Spans) Near(t time.Time, before, after time.Duration) bool {
	return slices.ContainsFunc(*all, func(s Span) bool {
		return !t.Before(s.From.Add(-before)) && !t.After(s.To.Add(after))
	})
}
