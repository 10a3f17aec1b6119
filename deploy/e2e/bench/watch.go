package main

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/worker"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
)

// process is a process whose CPU counts.
type process interface {
	PID() int
	// profile begins a CPU profile; end waits until it is written.
	profile(path string, d time.Duration) (end func() error)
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
func (v *revision) watched(name string, d time.Duration, of processes, f func() (worker.Answer, error)) figures {
	if v.profiling {
		for who, p := range of {
			end := p.profile(filepath.Join(v.profile, fileName(v.name+"-"+name+"-"+who)+".prof"), d)
			defer func() { must.Do(end()) }()
		}
	}
	jit := of.compilers()
	if v.warming {
		defer jit.hurry()()
	}
	jitBefore := jit.spent()
	allBefore, clientBefore := of.spent()
	got := must.Get(f()).Number
	all, client := of.spent()
	if len(jit) > 0 {
		got[compiling] = 100 * jit.spentSince(jitBefore) / (all - allBefore)
	}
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
	return got
}

// fileName is a name without what file names should not have.
var fileName = strings.NewReplacer(",", "_", " ", "_", "=", "_", "/", "_", "+", "_").Replace

// spent returns the seconds of CPU of all processes, and of the client among them. It reads their CPU clocks, as the
// ticks of /proc are too coarse for half a second.
func (all processes) spent() (seconds, client float64) {
	for name, p := range all {
		pid := p.PID()
		must.Hold(pid != 0, "%s has ended", name)
		var t unix.Timespec
		clock := int32(^pid<<3 | 2) // the id that clock_getcpuclockid(3) makes
		must.Dof(unix.ClockGettime(clock, &t), "read the CPU time of %s", name)
		seconds += float64(t.Nano()) / 1e9
		if name == theClient {
			client = float64(t.Nano()) / 1e9
		}
	}
	return seconds, client
}

// helper is a worker of this repository's.
type helper struct{ *worker.Process }

func (h helper) profile(path string, _ time.Duration) func() error {
	must.Get(h.Do("profile path=%s", path))
	return func() error {
		_, err := h.Do("profile")
		return err
	}
}

// service is a process of this product.
type service struct{ *faults.Process }

// profile asks the debug port for whole seconds.
func (s service) profile(path string, d time.Duration) func() error {
	var fetching errgroup.Group
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", s.Debug, (d+time.Second-1)/time.Second)
	fetching.Go(func() error { return must.Try(func() { fetch(url, path) }) })
	return fetching.Wait
}

func fetch(url, path string) {
	resp := must.Get(http.Get(url)) //nolint:noctx,bodyclose // it ends with the profile
	defer resp.Body.Close()         //nolint:errcheck // read to its end
	must.Hold(resp.StatusCode == http.StatusOK, "%s: %s", url, resp.Status)
	must.Do(os.WriteFile(path, must.Get(io.ReadAll(resp.Body)), 0o644))
}

// unprofiled is the id of a JVM, or of this process.
type unprofiled int

// self is this process, where it is a client.
var self = unprofiled(os.Getpid())

func (p unprofiled) PID() int { return int(p) }

func (unprofiled) profile(string, time.Duration) func() error {
	return func() error { return nil }
}
