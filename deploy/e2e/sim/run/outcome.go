package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim"
)

// The files of a run.
const (
	timelineSuffix = ".log"
	resultSuffix   = ".result" // what the test program writes
	outcomeSuffix  = ".json"   // is there once the run has ended
)

// crashed is the check of a run that has panicked, has left goroutines, or whose clock has stopped.
const crashed judge.Check = "crashed"

// spareTime is the real time that a run may take beyond its simulated time. CI gives it only spare CPU time.
const spareTime = 30 * time.Minute

// outcome is a run that has ended.
type outcome struct {
	job
	sim.Result
	CPU time.Duration
}

func (s series) file(j job, suffix string) string {
	return filepath.Join(s.dir, fmt.Sprintf("%s-%s-%d%s", j.Layout, j.Form, j.Seed, suffix))
}

// outcomeOf plays a run, unless its outcome is saved.
func (s series) outcomeOf(ctx context.Context, j job) (o outcome, _ error) {
	if readJSON(s.file(j, outcomeSuffix), &o) == nil {
		return o, nil
	}
	o, err := s.play(ctx, j)
	if err != nil {
		return o, err
	}
	if len(o.Failures) == 0 {
		err = os.Remove(s.file(j, timelineSuffix))
	}
	data, _ := json.Marshal(o) // it has only numbers and texts
	return o, errors.Join(err, os.WriteFile(s.file(j, outcomeSuffix), data, 0o644))
}

func (s series) play(ctx context.Context, j job) (outcome, error) {
	o, result := outcome{job: j}, s.file(j, resultSuffix)
	if err := ctx.Err(); err != nil {
		return o, err
	}
	timeline, err := os.Create(s.file(j, timelineSuffix))
	if err != nil {
		return o, err
	}
	defer func() { _, _ = timeline.Close(), os.Remove(result) }() // only the child has written to them
	cmd := exec.CommandContext(ctx, s.program, "-test.run", "^TestSeed$",
		"-seed", fmt.Sprint(j.Seed), "-layout", j.Layout, "-form", string(j.Form), "-duration", s.duration.String(),
		"-faults", s.faults, fmt.Sprint("-ordinary=", s.ordinary), "-distance", s.distance,
		fmt.Sprint("-overload=", j.Overload), fmt.Sprint("-crowd=", j.Crowd), "-result", result,
		"-test.timeout", (s.duration + spareTime).String())
	// A bubble gains little from a second core, and much from fewer collections.
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400"), timeline, timeline
	if j.Overload || j.Crowd { // Its logs alone take up to a gigabyte.
		cmd.Env = append(cmd.Env, "GOGC=50")
	}
	ended := cmd.Run()
	if cmd.ProcessState == nil || !cmd.ProcessState.Exited() { // a signal says nothing about the cluster
		return o, errors.Join(ctx.Err(), ended)
	}
	o.CPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	if err := readJSON(result, &o.Result); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return o, err
	}
	if ended != nil && len(o.Failures) == 0 {
		finding := judge.Findingf(crashed, "%v; the end of the timeline says why", ended)
		o.Failures = []sim.Failure{{Finding: finding, At: o.Simulated, Count: 1}}
	}
	return o, nil
}

func readJSON(name string, into any) error {
	data, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// describe returns one line for a run that has passed, and else its faults and failures too.
func (o outcome) describe(timeline string) string {
	line := fmt.Sprintf("%v: %.1f minutes and %d messages in %.0f s of CPU", o.job, o.Simulated.Minutes(), o.Confirmed,
		o.CPU.Seconds())
	line += fmt.Sprintf("; %d lite deliveries, %d lite expiries, %d priority deliveries",
		o.LiteDeliveries, o.LiteExpiries, o.PriorityDeliveries)
	line += fmt.Sprintf(", %d restores, %d disturbed calls to the bucket", o.Restores, o.Disturbed)
	line += fmt.Sprintf(", %d expired objects, %d expired packs", o.DeletedObjects, o.DeletedPacks)
	if o.Crowd {
		line += fmt.Sprintf("; the crowd's proxy has held %d MiB", o.PeakHeap>>20)
	}
	if len(o.Failures) == 0 {
		return line + "\n"
	}
	lines := append([]string{line + ": FAILED"}, o.Faults...)
	for _, f := range o.Failures {
		lines = append(lines, f.String())
	}
	return strings.Join(append(lines, "the timeline: "+timeline), "\n  ") + "\n"
}
