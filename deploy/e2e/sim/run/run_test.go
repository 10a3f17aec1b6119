package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim"
)

func TestPlan(t *testing.T) {
	at := func(seed uint64) job { return job{Seed: seed, Layout: "sync", Form: "broker"} }
	jobs, err := plan("7,1-2,2", "sync,sync", "broker")
	if want := []job{at(7), at(1), at(2)}; !slices.Equal(jobs, want) {
		t.Errorf("the plan is %v, with the error %v; want %v", jobs, err, want)
	}
	for _, tc := range []struct{ seeds, layouts, forms, want string }{
		{"0", "all", "all", `"0"`},
		{"3-1", "all", "all", `"3-1"`},
		{"1-100001", "all", "all", "more than"},
		{"1", "4", "all", `no layout "4"`},
		{"1", "all", "mixed", `no form "mixed"`},
	} {
		if _, err := plan(tc.seeds, tc.layouts, tc.forms); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: the error is %v", tc, err)
		}
	}
}

func TestOverloadRunsAndCrowdRuns(t *testing.T) {
	jobs, err := plan("1-10", "3,5,witness,mutual,sync", "all")
	if err != nil {
		t.Fatal(err)
	}
	count := func(is func(job) bool) int { return len(jobs) - len(slices.DeleteFunc(slices.Clone(jobs), is)) }
	for choice, want := range map[[2]string][2]int{
		{"0", "0"}: {0, 0}, {"1", "0"}: {100, 0}, {"0", "1"}: {0, 100}, {mixed, mixed}: {20, 20},
	} {
		err := markLoads(jobs, choice[0], choice[1])
		got := [2]int{count(func(j job) bool { return j.Overload }), count(func(j job) bool { return j.Crowd })}
		if both := count(func(j job) bool { return j.Overload && j.Crowd }); got != want || both > 0 {
			t.Errorf("%q gives %d runs, of which %d have both loads, with the error %v; want %d", choice, got, both, err, want)
		}
	}
	if markLoads(jobs, "yes", "0") == nil || markLoads(jobs, "0", "yes") == nil || markLoads(jobs, "1", mixed) == nil {
		t.Error("a wrong choice is accepted")
	}
}

func FuzzParseSeeds(f *testing.F) {
	f.Add("1-20,35")
	f.Add("9223372036854775807,1-9223372036854775807")
	f.Fuzz(func(t *testing.T, list string) {
		seeds, err := parseSeeds(list)
		if err == nil && (len(seeds) == 0 || len(seeds) > maxSeeds || slices.Contains(seeds, 0)) {
			t.Errorf("%q gives %d seeds", list, len(seeds))
		}
	})
}

// The stand-in for the test program notes its seed, and crashes at seed 2.
func TestASeriesGoesOnWhereItHasEnded(t *testing.T) {
	dir := t.TempDir()
	s := series{program: filepath.Join(dir, "program"), dir: dir, duration: time.Minute}
	script := "#!/bin/sh\necho $4 >> \"$0.played\"\n[ $4 != 2 ]\n"
	if err := os.WriteFile(s.program, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	var outcomes []outcome
	for _, seeds := range []string{"1-2", "1-3"} {
		jobs, err := plan(seeds, "3", "broker")
		if err == nil {
			outcomes, err = s.playAll(t.Context(), jobs, 1)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if played, err := os.ReadFile(s.program + ".played"); string(played) != "1\n2\n3\n" {
		t.Errorf("the seeds %q were played; the error: %v", played, err)
	}
	var table strings.Builder
	passed := summarize(&table, outcomes)
	text := strings.Join(strings.Fields(table.String()), " ")
	if passed || !strings.Contains(text, "3 broker 3 1 0 0 crashed [2]") {
		t.Errorf("passed is %t, with the table %s", passed, &table)
	}
	if timelines, _ := filepath.Glob(filepath.Join(dir, "*", "*"+timelineSuffix)); len(timelines) != 1 {
		t.Errorf("the timelines %v are kept, want the failed run's timeline", timelines)
	}
}

func TestHistoriesAreCompared(t *testing.T) {
	with := func(seed, digest uint64) outcome {
		return outcome{job: job{Seed: seed, Layout: "3", Form: "broker"}, Result: sim.Result{Digest: digest}}
	}
	first := []outcome{with(1, 10), with(2, 20), with(3, 0)}
	var text strings.Builder
	if !compareHistories(&text, first, []outcome{with(2, 20), with(1, 10)}) {
		t.Errorf("equal histories in another order differ: %s", &text)
	}
	if compareHistories(&text, first, []outcome{with(1, 10), with(2, 21), with(3, 0)}) ||
		!strings.Contains(text.String(), "seed 2,") || !strings.Contains(text.String(), "1 of 3") {
		t.Errorf("another history and a crash are reported as: %s", &text)
	}
}

func TestASeriesNeedsItsForcedPromotions(t *testing.T) {
	var out strings.Builder
	outcomes := make([]outcome, 2)
	if countForced(&out, outcomes, 1) || !strings.Contains(out.String(), "choose other seeds") {
		t.Errorf("a series without a forced promotion passes: %s", &out)
	}
	if outcomes[1].Forced = 1; !countForced(&out, outcomes, 1) {
		t.Errorf("a series with a forced promotion fails: %s", &out)
	}
}
