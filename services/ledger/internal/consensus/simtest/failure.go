package simtest

import (
	"fmt"
	"slices"
	"strings"
)

// Failure describes a violated invariant, and has everything that is needed to reproduce it.
type Failure struct {
	Reason string
	// Lossless is true if the group only stalled or raised an alarm, before any data was lost.
	Lossless bool
	Step     int
	Time     int64
	opts     Options
	plan     []action
	trace    []string
}

// Options returns the options of the run that failed.
func (f *Failure) Options() Options { return f.opts }

// traceTail is the number of lines that a Failure prints from the end of its trace.
const traceTail = 120

// Replay returns the test flags that repeat the run.
func (f *Failure) Replay() string {
	s := fmt.Sprintf("-sim.nodes=%d -sim.seed=%d", f.opts.Nodes, f.opts.Seed)
	if f.opts.Operator != NoOperator {
		s += fmt.Sprintf(" -sim.operator=%d", f.opts.Operator)
	}
	if f.opts.Keep != nil {
		keep := make([]string, len(f.opts.Keep))
		for i, k := range f.opts.Keep {
			keep[i] = fmt.Sprint(k)
		}
		s += " -sim.keep=" + strings.Join(append(keep, "-"), ",")
	}
	return s
}

func (f *Failure) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n  at %d, step %d; replay: %s\n  plan:\n", f.Reason, f.Time, f.Step, f.Replay())
	for i, a := range f.plan {
		if (f.opts.Keep == nil || slices.Contains(f.opts.Keep, i)) && a.at <= f.Time {
			fmt.Fprintf(&b, "    %d: %v\n", i, a)
		}
	}
	tail := f.trace[max(0, len(f.trace)-traceTail):]
	if len(tail) > 0 {
		fmt.Fprintf(&b, "  trace, last %d of %d lines:\n    %s\n", len(tail), len(f.trace), strings.Join(tail, "\n    "))
	}
	return b.String()
}

// Minimise removes actions from the plan of a failure for as long as the run still fails. It tries at most budget runs,
// and returns the smallest failure, with a trace.
func Minimise(f *Failure, budget int) *Failure {
	best := f
	keep := f.opts.Keep
	if keep == nil {
		keep = make([]int, 0, len(f.plan))
		for i, a := range f.plan {
			if a.at <= f.Time {
				keep = append(keep, i)
			}
		}
	}
	for size := max(1, len(keep)/2); size > 0 && budget > 0; size /= 2 {
		for from := 0; from < len(keep) && budget > 0; budget-- {
			fewer := slices.Concat([]int{}, keep[:from], keep[min(len(keep), from+size):])
			o := f.opts
			o.Keep = fewer
			if g, _ := Run(o); g != nil {
				best, keep = g, fewer
			} else {
				from += size
			}
		}
	}
	o := best.opts
	o.Trace = true
	if g, _ := Run(o); g != nil {
		return g
	}
	return best
}
