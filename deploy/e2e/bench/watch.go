package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/faults"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

// process is a process whose CPU counts.
type process interface {
	PID() int
	// profile begins a CPU profile; end waits until it is written.
	profile(path string, d time.Duration) (end func() error, err error)
}

// processes are by their names.
type processes map[string]process

// theClient names the process that makes the load.
const theClient = "client"

// with returns these servers and their client.
func (all processes) with(client process) processes {
	both := processes{theClient: client}
	maps.Copy(both, all)
	return both
}

// watched runs f, which takes about d, and adds to its answer what all processes spent meanwhile, and the client
// alone: for each GB or each thing that was done. It takes their CPU profiles if these are asked for.
func (v *revision) watched(
	name string, d time.Duration, of processes, f func() (worker.Answer, error),
) (_ map[string]float64, err error) {
	if v.profiling {
		for who, p := range of {
			end, failed := p.profile(filepath.Join(v.profile, fileName(v.name+"-"+name+"-"+who)+".prof"), d)
			if failed != nil {
				return nil, failed
			}
			defer func() { err = errors.Join(err, end()) }()
		}
	}
	allBefore, clientBefore, err := of.spent()
	if err != nil {
		return nil, err
	}
	a, err := f()
	if err != nil {
		return nil, err
	}
	all, client, err := of.spent()
	got := a.Number
	if gb := got["GB"]; gb > 0 {
		got[cpuGB] = (all - allBefore) / gb
	} else {
		got[cpuEach] = (all - allBefore) * 1e6 / got["done"]
	}
	if of[theClient] != nil {
		got[clientCPU] = (client - clientBefore) * 1e6 / got["done"]
	}
	delete(got, "GB")
	delete(got, "done")
	return got, err
}

// fileName is a name without what file names should not have.
var fileName = strings.NewReplacer(",", "_", " ", "_", "=", "_", "/", "_", "+", "_").Replace

// spent returns the seconds of CPU of all processes, and of the client among them. It reads their CPU clocks, as the
// ticks of /proc are too coarse for half a second.
func (all processes) spent() (seconds, client float64, err error) {
	for name, p := range all {
		pid := p.PID()
		if pid == 0 {
			return 0, 0, fmt.Errorf("%s has ended", name)
		}
		var t unix.Timespec
		if err := unix.ClockGettime(int32(^pid<<3|2), &t); err != nil { // the id that clock_getcpuclockid(3) makes
			return 0, 0, fmt.Errorf("read the CPU time of %s: %w", name, err)
		}
		seconds += float64(t.Nano()) / 1e9
		if name == theClient {
			client = float64(t.Nano()) / 1e9
		}
	}
	return seconds, client, nil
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

// unprofiled is the id of a JVM, or of this process.
type unprofiled int

// self is this process, where it is a client or the stub.
var self = unprofiled(os.Getpid())

func (p unprofiled) PID() int { return int(p) }

func (unprofiled) profile(string, time.Duration) (func() error, error) {
	return func() error { return nil }, nil
}
