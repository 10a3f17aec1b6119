package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// results are what was measured.
type results struct {
	probes  []probe
	rounds  [][]round // by revision, then by round
	warmUps []*warmUp
	missing map[string]string // why a probe could not be measured
	failed  error             // of the product or the harness
}

// absent is the error of a probe that needs what this machine or the other revision does not have.
type absent struct{ error }

// measure measures each probe once a round. A probe that fails is left out, so that a long run still has its other
// rows: the results are valid beside an error.
func (r *testbed) measure(ctx context.Context, probes []probe) (*results, error) {
	got := &results{probes: probes, missing: map[string]string{}}
	for range r.revisions {
		rounds := make([]round, r.rounds)
		for i := range rounds {
			rounds[i] = round{}
		}
		got.rounds = append(got.rounds, rounds)
	}
	for _, part := range parts(probes) {
		r.warm(ctx, warmUpsOf(part), got)
		got.failed = errors.Join(got.failed, r.inRound.close()) // this ends the scratch brokers
		for _, stage := range stages(part) {
			for i := range r.rounds {
				r.play(ctx, stage, i, got)
			}
			r.preview(stage, got)
		}
		got.failed = errors.Join(got.failed, r.inPart.close())
	}
	return got, errors.Join(got.failed, ctx.Err())
}

// preview shows the rows of a stage that has had its rounds.
func (r *testbed) preview(stage []probe, got *results) {
	known := slices.DeleteFunc(slices.Clone(r.chosen), func(w row) bool {
		return !slices.ContainsFunc(stage, func(p probe) bool { return p.name == w.of.probe })
	})
	if r.ref != "" {
		fmt.Fprintln(os.Stderr, revisions(known, got, r.ref))
	} else if len(known) > 0 {
		fmt.Fprintln(os.Stderr, table(known, got))
	}
}

// play measures round i, each probe for one revision after the other. The order of both is shuffled.
func (r *testbed) play(ctx context.Context, part []probe, i int, got *results) {
	r.profiling = i == 0 && r.profile != ""
	for _, p := range inTurns(part, i) {
		for _, k := range shuffled(p.name, len(r.revisions), i) {
			v, rounds := r.revisions[k], got.rounds[k]
			switch {
			case p.part != once:
				rounds[i][p.name] = v.take(ctx, p, fmt.Sprintf("round %d of %d, %s", i+1, r.rounds, v.name), got)
			case i == 0:
				all := v.take(ctx, p, v.name, got)
				for n := range rounds {
					rounds[n][p.name] = inRound(all, n)
				}
			}
		}
	}
	r.profiling = false
	got.failed = errors.Join(got.failed, r.inRound.close())
}

// roundMark stands between the name of a figure and the number of its round.
const roundMark = " #"

// ofRound names a figure that a probe which runs once has measured for the round with that index.
func ofRound(name string, i int) string { return fmt.Sprint(name, roundMark, i+1) }

// inRound returns what such a probe has found for one round, with its figures that hold for all.
func inRound(all figures, i int) figures {
	got := figures{}
	for marked, value := range all {
		if name, _, isMarked := strings.Cut(marked, roundMark); !isMarked || marked == ofRound(name, i) {
			got[name] = value
		}
	}
	return got
}

// take measures a probe once, and shows what it found. It returns nil for a probe that is missing.
func (v *revision) take(ctx context.Context, p probe, when string, got *results) figures {
	if got.missing[p.name] == "" && ctx.Err() != nil {
		got.missing[p.name] = "the run was interrupted"
	}
	if got.missing[p.name] != "" {
		return nil
	}
	unix.Sync() // else the disk would write one measurement's files during the next
	began := time.Now()
	var numbers figures
	err := must.Try(func() { numbers = p.run(ctx, v, p.name) })
	if err := errors.Join(err, v.inProbe.close()); err != nil {
		v.say("%s: %s is left out: %v", when, p.name, err)
		got.missing[p.name], _, _ = strings.Cut(err.Error(), "\n")
		if p.part < besideRocketMQ && !errors.As(err, new(absent)) {
			got.failed = errors.Join(got.failed, fmt.Errorf("%s, %s: %w", p.name, when, err))
		}
		return nil
	}
	var found []string
	for _, name := range slices.Sorted(maps.Keys(numbers)) {
		found = append(found, name+" "+short(numbers[name]))
	}
	v.say("%s: %s (%.1f s): %s", when, p.name, time.Since(began).Seconds(), strings.Join(found, "; "))
	return numbers
}
