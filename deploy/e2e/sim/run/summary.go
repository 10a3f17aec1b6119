package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
)

// row sums up runs.
type row struct {
	runs, failed   int
	simulated, cpu time.Duration
	seeds          map[judge.Check][]uint64 // that have failed a check
}

func (r *row) add(o outcome) {
	r.runs++
	r.failed += min(len(o.Failures), 1)
	r.simulated += o.Simulated
	r.cpu += o.CPU
}

func (r *row) line(name string) string {
	var failures []string
	for _, check := range slices.Sorted(maps.Keys(r.seeds)) {
		failures = append(failures, fmt.Sprint(check, " ", slices.Sorted(slices.Values(r.seeds[check]))))
	}
	return fmt.Sprintf("%s\t%d\t%d\t%.0f\t%.0f\t%s\n", name, r.runs, r.failed, r.simulated.Minutes(),
		r.simulated.Seconds()/max(r.cpu.Seconds(), 1), strings.Join(failures, ", "))
}

// summarize writes a row for each layout and form, and reports whether all runs have passed.
func summarize(out io.Writer, outcomes []outcome) (passed bool) {
	if len(outcomes) == 0 {
		return true
	}
	var total row
	rows := map[string]*row{}
	for _, o := range outcomes {
		name := fmt.Sprint(o.Layout, "\t", o.Form)
		if rows[name] == nil {
			rows[name] = &row{seeds: map[judge.Check][]uint64{}}
		}
		total.add(o)
		rows[name].add(o)
		for _, f := range o.Failures {
			rows[name].seeds[f.Check] = append(rows[name].seeds[f.Check], o.Seed)
		}
	}
	text := "\nLAYOUT\tFORM\tRUNS\tFAILED\tMINUTES\tSPEED\tCHECKS THAT FAILED, WITH THEIR SEEDS\n"
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		text += rows[name].line(name)
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = io.WriteString(table, text+total.line("all\t")) // the exit code has the result too
	_ = table.Flush()
	summarizeCases(out, outcomes)
	return total.failed == 0
}

// countForced writes how many forced promotions the runs have played, and reports whether these are enough.
func countForced(out io.Writer, outcomes []outcome, least int) (enough bool) {
	played := 0
	for _, o := range outcomes {
		played += o.Forced
	}
	text := fmt.Sprintf("\nforced promotions: %d", played)
	if played < least {
		text += fmt.Sprintf(", but at least %d must be played; choose other seeds", least)
	}
	_, _ = fmt.Fprintln(out, text) // the exit code has the result too
	return played >= least
}

// summarizeCases writes how often the runs have met each case that only some of them play.
func summarizeCases(out io.Writer, outcomes []outcome) {
	times, runs := map[string]int{}, map[string]int{}
	for _, o := range outcomes {
		for name, n := range o.Cases {
			times[name] += n
			runs[name]++
		}
	}
	if len(times) == 0 {
		return
	}
	text := "\nCASE\tTIMES\tRUNS\n"
	for _, name := range slices.Sorted(maps.Keys(times)) {
		text += fmt.Sprintf("%s\t%d\t%d\n", name, times[name], runs[name])
	}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = io.WriteString(table, text) // the result does not depend on it
	_ = table.Flush()
}

// compareHistories names the repeats whose history differs from the first play, and reports whether there are none.
func compareHistories(out io.Writer, first, repeats []outcome) (same bool) {
	if len(repeats) == 0 {
		return true
	}
	digests := map[job]uint64{}
	for _, o := range first {
		digests[o.job] = o.Digest
	}
	text, equal := "\n", 0
	for _, o := range repeats {
		if o.Digest != 0 && o.Digest == digests[o.job] { // a run that has crashed has no digest
			equal++
		} else {
			text += fmt.Sprintf("%v has not repeated its history\n", o.job)
		}
	}
	_, _ = fmt.Fprintf(out, "%s%d of %d runs have repeated their history\n", text, equal, len(repeats)) // as above
	return equal == len(repeats)
}
