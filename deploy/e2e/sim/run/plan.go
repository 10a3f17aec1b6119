package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/sim"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

const (
	everything = "all"
	mixed      = "mixed"
	maxSeeds   = 100_000
)

// job is one run.
type job struct {
	Seed     uint64
	Layout   string
	Form     world.Form
	Overload bool
	Crowd    bool
}

func (j job) String() string {
	text := fmt.Sprintf("seed %d, layout %s, form %s", j.Seed, j.Layout, j.Form)
	if j.Overload {
		text += ", -overload"
	}
	if j.Crowd {
		text += ", -crowd"
	}
	return text
}

// markLoads makes overload runs, and crowd runs, of all jobs ("1"), of none ("0"), or of one in five ("mixed").
func markLoads(jobs []job, overload, crowd string) error {
	for _, which := range []string{overload, crowd} {
		if which != "0" && which != "1" && which != mixed {
			return fmt.Errorf("the choice %q of overloads or crowds is none of 0, 1 and %s", which, mixed)
		}
	}
	if overload == "1" && crowd != "0" || crowd == "1" && overload != "0" {
		return errors.New("a run ends with either an overload or a crowd, so 1 for the one needs 0 for the other")
	}
	for i, j := range jobs {
		jobs[i].Overload = overload == "1" || overload == mixed && sim.IsOverloadRun(j.Seed, j.Layout, j.Form)
		jobs[i].Crowd = crowd == "1" || crowd == mixed && sim.IsCrowdRun(j.Seed, j.Layout, j.Form)
	}
	return nil
}

// plan lists the runs by their seeds, so that a series that is interrupted has played all layouts alike.
func plan(seedList, layoutList, formList string) (jobs []job, _ error) {
	seeds, seedErr := parseSeeds(seedList)
	layouts, layoutErr := choose(layoutList, world.Layouts(), world.FindLayout)
	forms, formErr := choose(formList, world.Forms(), world.FindForm)
	if err := errors.Join(seedErr, layoutErr, formErr); err != nil {
		return nil, err
	}
	for _, seed := range seeds {
		for _, layout := range layouts {
			for _, form := range forms {
				jobs = append(jobs, job{Seed: seed, Layout: layout.Name, Form: form})
			}
		}
	}
	return jobs, nil
}

func choose[T comparable](list string, all []T, find func(string) (T, error)) (chosen []T, _ error) {
	if list == everything {
		return all, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		one, err := find(name)
		if err != nil {
			return nil, err
		}
		chosen = append(chosen, one)
	}
	return distinct(chosen), nil
}

// distinct leaves out repeats, as two runs must not share their files.
func distinct[T comparable](all []T) (kept []T) {
	seen := map[T]bool{}
	for _, one := range all {
		if !seen[one] {
			seen[one], kept = true, append(kept, one)
		}
	}
	return kept
}

func parseSeeds(list string) (seeds []uint64, _ error) {
	for item := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(item, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 63)
		last, lastErr := strconv.ParseUint(to, 10, 63)
		if firstErr != nil || lastErr != nil || first == 0 || last < first {
			return nil, fmt.Errorf("the seeds %q are neither a number from 1 on nor a range such as 1-20", item)
		}
		if last-first >= uint64(maxSeeds-len(seeds)) {
			return nil, fmt.Errorf("there are more than %d seeds; play them in several series", maxSeeds)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return distinct(seeds), nil
}
