package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

// Report is the table of what a harness has found. Only Say may be called concurrently.
type Report struct {
	lines  []string
	missed int
}

// Run calls run with a temporary folder and a context that a signal ends. After an error it keeps the folder and exits
// with 1.
func Run(name string, keep bool, run func(ctx context.Context, dir string) error) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	dir, err := os.MkdirTemp("", "tandem-"+name+"-")
	if err == nil {
		err = run(ctx, dir)
	}
	if stop(); err == nil && !keep {
		err = os.RemoveAll(dir)
	}
	if err != nil {
		fmt.Printf("\n%s FAILED: %v\nlogs and data are in %s\n", strings.ToUpper(name), err, dir)
		os.Exit(1)
	}
	if keep {
		fmt.Println("data kept in", dir)
	}
}

// Main is Run with a table, which it prints. A missed goal is an error.
func Main(name string, run func(ctx context.Context, dir string, r *Report) error) {
	began, r := time.Now(), &Report{}
	Run(name, false, func(ctx context.Context, dir string) error {
		err := run(ctx, dir, r)
		w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
		_, _ = fmt.Fprintf(w, "\nwhat\tfound\tgoal\theld\n%s\n", strings.Join(r.lines, "\n")) // Flush reports it
		if err = errors.Join(err, w.Flush()); r.missed > 0 {
			err = errors.Join(err, fmt.Errorf("goals missed: %d", r.missed))
		}
		return err
	})
	fmt.Printf("%s OK (%.0f s)\n", strings.ToUpper(name), time.Since(began).Seconds())
}

// Say prints a line of progress, with the time of day that the logs of the services have too.
func (r *Report) Say(format string, args ...any) {
	fmt.Println(time.Now().Format("15:04:05.0 "), fmt.Sprintf(format, args...))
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

// None adds the number of cases that must not occur, and prints the first of them.
func (r *Report) None(what string, cases []string) {
	r.Check(what, len(cases), "0", len(cases) == 0)
	for _, c := range cases[:min(len(cases), 10)] {
		r.Say("VIOLATION, %s: %s", what, c)
	}
}

// Span is the time of a fault.
type Span struct{ From, To time.Time }

// Spans are the times of all faults.
type Spans []Span

// Near reports whether t lies in a span, or at most so long before or after one.
func (all Spans) Near(t time.Time, before, after time.Duration) bool {
	for _, s := range all {
		if !t.Before(s.From.Add(-before)) && !t.After(s.To.Add(after)) {
			return true
		}
	}
	return false
}
