package scale

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// tick is the unit of the times in /proc, seconds.
const tick = 0.01

// usage is what the processes of a scene and the machine have spent until a moment. Two of them tell whether a node
// has become slower, or the machine.
type usage struct {
	at                      time.Time
	master, slaves, clients processUsage
	busy, idle, stolen      float64 // seconds of all cores
}

// processUsage is a sum over processes.
type processUsage struct {
	cpu, kernel float64 // seconds; the first includes the second
	majorFaults float64
}

// add takes the text of /proc/PID/stat.
func (u *processUsage) add(stat string) {
	const majorFaults, user, kernel = 9, 11, 12 // places behind the name, which may have blanks
	n := numbers(stat[strings.LastIndexByte(stat, ')')+1:], kernel+1)
	u.cpu += (n[user] + n[kernel]) * tick
	u.kernel += n[kernel] * tick
	u.majorFaults += n[majorFaults]
}

// setMachine takes the text of /proc/stat.
func (u *usage) setMachine(stat string) {
	const user, nice, kernel, idle, diskWait, interrupts, softInterrupts, stolen = 1, 2, 3, 4, 5, 6, 7, 8
	n := numbers(stat, stolen+1)
	u.busy = (n[user] + n[nice] + n[kernel] + n[interrupts] + n[softInterrupts]) * tick
	u.idle, u.stolen = (n[idle]+n[diskWait])*tick, n[stolen]*tick
}

// numbers returns the first words of a text, with 0 for a word that is missing or is no number.
func numbers(text string, count int) []float64 {
	all, words := make([]float64, count), strings.Fields(text)
	for i := range min(count, len(words)) {
		all[i], _ = strconv.ParseFloat(words[i], 64)
	}
	return all
}

func (s *site) usage() usage {
	read := func(path ...any) string {
		text, _ := os.ReadFile(fmt.Sprint(path...)) // judgeProcesses reports a process that has ended
		return string(text)
	}
	u := usage{at: time.Now()}
	u.setMachine(read("/proc/stat"))
	u.clients.add(read("/proc/self/stat"))
	for i, n := range s.Nodes {
		sum := &u.slaves
		if i == 0 {
			sum = &u.master
		}
		for _, p := range n.Processes() {
			sum.add(read("/proc/", p.PID(), "/stat"))
		}
	}
	return u
}

// since describes the time from an earlier usage on, in which so many sends were confirmed.
func (u usage) since(old usage, sends int) string {
	seconds, each := u.at.Sub(old.at).Seconds(), 1e6/float64(max(sends, 1))
	master, slaves, clients := u.master.cpu-old.master.cpu, u.slaves.cpu-old.slaves.cpu, u.clients.cpu-old.clients.cpu
	others := max(0, u.busy-old.busy-master-slaves-clients)
	return fmt.Sprintf("us of CPU a send: master %.0f (kernel %.0f), slaves %.0f, clients %.0f; "+
		"cores: master %.2f, other programs %.2f, stolen %.2f, idle %.2f; major faults of the master: %.0f",
		master*each, (u.master.kernel-old.master.kernel)*each, slaves*each, clients*each,
		master/seconds, others/seconds, (u.stolen-old.stolen)/seconds, (u.idle-old.idle)/seconds,
		u.master.majorFaults-old.master.majorFaults)
}

// sayUsage shows what was spent on so many confirmed sends between two usages.
func (s *site) sayUsage(old, now usage, sends int) {
	s.run.Say("    %s; fixed work: %v", now.since(old, sends), rounded(fixedWork()))
}

// fixedWork returns the CPU time of a computation that is always the same. A busy host slows a virtual core without
// reporting any stolen time.
func fixedWork() time.Duration {
	values := make([]uint32, 1<<16)
	for i := range values {
		values[i] = uint32(i) * 2654435761 // scatters them
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before) // each thread has this clock
	slices.Sort(values)
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after)
	return time.Duration(after.Nano() - before.Nano())
}
