package testkit

import (
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Bubble is synctest.Test. With the race detector the process runs on one CPU meanwhile: Go 1.26 gives all timers of a
// bubble one context of the detector, and crashes when two of them fire on two CPUs at once.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	if withRaceDetector() {
		bubbles.count(1)
		defer bubbles.count(-1)
	}
	synctest.Test(t, f)
}

// Elapse lets d pass in a bubble, and then waits until all its other goroutines are blocked.
func Elapse(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

var withRaceDetector = sync.OnceValue(func() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
})

var bubbles running

// running counts the bubbles of parallel tests.
type running struct {
	mu      sync.Mutex
	n, cpus int
}

func (r *running) count(change int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.n == 0 {
		r.cpus = runtime.GOMAXPROCS(1)
	}
	r.n += change
	if r.n == 0 {
		runtime.GOMAXPROCS(r.cpus)
	}
}
