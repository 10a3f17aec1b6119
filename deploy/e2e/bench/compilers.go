package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// compiling names the share of a measurement's CPU that the JIT compilers of its JVMs have taken.
const compiling = "% of CPU for compilers"

// compilers are the ids of the threads in which JVMs compile.
type compilers []int

// compilers finds these threads by their names, "C1 CompilerThread0" and "C2 CompilerThread0" for the first two.
func (all processes) compilers() (threads compilers) {
	for _, p := range all {
		if _, is := p.(unprofiled); !is || p == self {
			continue
		}
		names, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/comm", p.PID())) // the pattern is valid
		for _, file := range names {
			name, _ := os.ReadFile(file) // the thread may have ended
			id, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			if err == nil && strings.Contains(string(name), " CompilerThre") {
				threads = append(threads, id)
			}
		}
	}
	return threads
}

// spent returns the seconds of CPU of each thread; 0 for a thread that has ended.
func (threads compilers) spent() []float64 {
	seconds := make([]float64, len(threads))
	for i, id := range threads {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/schedstat", id))
		nanos, _, _ := strings.Cut(string(stat), " ")
		n, _ := strconv.ParseFloat(nanos, 64)
		seconds[i] = n / 1e9
	}
	return seconds
}

// spentSince returns the seconds of CPU of all threads since an earlier call of spent.
func (threads compilers) spentSince(before []float64) (seconds float64) {
	for i, now := range threads.spent() {
		seconds += max(0, now-before[i])
	}
	return seconds
}

// hurry lets the threads run before all others until undo is called. Under a load that takes all CPU, they would
// otherwise need minutes for their work.
func (threads compilers) hurry() (undo func()) {
	const urgent = -15
	renice := func(nice int) {
		for _, id := range threads {
			_ = unix.Setpriority(unix.PRIO_PROCESS, id, nice) // without root, the warm-up takes more rounds
		}
	}
	renice(urgent)
	return func() { renice(0) }
}
