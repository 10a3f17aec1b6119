package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

// process is one whose CPU counts.
type process interface {
	PID() int
	// profile begins a CPU profile; end waits until it is written.
	profile(path string, d time.Duration) (end func() error, err error)
}

// watched runs f and adds to its answer what all processes, which are named, spent meanwhile: for each GB or each thing that
// was done. It takes their CPU profiles if these are asked for.
func (v *revision) watched(name string, of map[string]process, f func() (worker.Answer, error)) (map[string]float64, error) {
	return v.watchedFor(v.time, name, of, f)
}

// watchedFor is watched with profiles of this length.
func (v *revision) watchedFor(
	d time.Duration, name string, of map[string]process, f func() (worker.Answer, error),
) (map[string]float64, error) {
	var ends []func() error
	if v.profiling {
		for who, p := range of {
			end, err := p.profile(filepath.Join(v.profile, fileName(v.name+"-"+name+"-"+who)+".prof"), d)
			if err != nil {
				return nil, err
			}
			ends = append(ends, end)
		}
	}
	before, err := spent(of)
	if err != nil {
		return nil, err
	}
	a, err := f()
	if err != nil {
		return nil, err
	}
	after, err := spent(of)
	for _, end := range ends {
		err = errors.Join(err, end())
	}
	cpu, got := after-before, a.Number
	if gb := got["GB"]; gb > 0 {
		got[cpuGB] = cpu / gb
	} else {
		got[cpuEach] = cpu * 1e6 / got["done"]
	}
	delete(got, "GB")
	delete(got, "done")
	return got, err
}

// fileName is a name without what file names should not have.
var fileName = strings.NewReplacer(",", "_", " ", "_", "=", "_", "/", "_", "+", "_").Replace

// ticks is what /proc counts in a second.
const ticks = 100

// spent reads user and system time of processes, the fields 14 and 15 of /proc/PID/stat; the name before them may hold spaces.
func spent(of map[string]process) (seconds float64, err error) {
	const user, system = 14 - 3, 15 - 3
	for _, p := range of {
		file := fmt.Sprintf("/proc/%d/stat", p.PID())
		b, err := os.ReadFile(file)
		if err != nil {
			return 0, err
		}
		fields := bytes.Fields(b[bytes.LastIndexByte(b, ')')+1:])
		if len(fields) <= system {
			return 0, fmt.Errorf("%s has %d fields", file, len(fields))
		}
		for _, n := range []int{user, system} {
			t, err := strconv.ParseFloat(string(fields[n]), 64)
			if err != nil {
				return 0, err
			}
			seconds += t / ticks
		}
	}
	return seconds, nil
}

// helper is a worker of this repository's.
type helper struct{ *worker.Process }

func (h helper) profile(path string, _ time.Duration) (func() error, error) {
	_, err := h.Do("profile path=%s", path)
	return func() error {
		_, err := h.Do("profile")
		return err
	}, err
}

func (*child) profile(string, time.Duration) (func() error, error) {
	return func() error { return nil }, nil
}

// service is a process of this product.
type service struct{ *faults.Process }

// profile asks the debug port for whole seconds.
func (s service) profile(path string, d time.Duration) (func() error, error) {
	done := make(chan error, 1)
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", s.Debug, (d+time.Second-1)/time.Second)
	go func() { done <- fetch(url, path) }()
	return func() error { return <-done }, nil
}

func fetch(url, path string) (err error) {
	resp, err := http.Get(url) //nolint:noctx // it ends with the profile
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // read to its end
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, resp.Body)
	return errors.Join(err, f.Close())
}

// self is this process: the client of others.
type self struct{}

func (self) PID() int { return os.Getpid() }

func (self) profile(string, time.Duration) (func() error, error) {
	return func() error { return nil }, nil
}
