package main

import (
	"fmt"
	"regexp"
	"strings"
)

// pinned is the version of Go that the edits fit.
const pinned = "go1.27."

// edit changes one place in a file of Go's sources. It adds no line, so the lines of a stack trace stay true.
type edit struct {
	file string
	// find must occur once. In replace, § stands for it.
	find, replace string
}

// turnEdits let one goroutine run at a time, in an order that the seed chooses.
var turnEdits = []edit{
	{"runtime/synctest.go", "\tgp.bubble = bubble\n", "\tgp.bubble = bubble; replayBegin(gp); defer replayEnd()\n"},
	{"runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "§ if replayTake(gp) { return };"},
	{
		"runtime/proc.go", "if bubble != nil {\n\t\tbubble.decActive()\n\t}\n\n\tschedule()",
		"if bubble != nil { replayParked(gp) }; §",
	},
	{"runtime/proc.go", "if preempted && sched.gcwaiting.Load() {", "if !preempted && replayYield(gp) {} else §"},
	{"runtime/proc.go", "gdestroy(gp)\n\tschedule()", "gdestroy(gp); replayEnded(gp)\n\tschedule()"},
	{"runtime/coro.go", "gogo(&gnext.sched)", "if replay.on && bubble != nil { replay.turn.set(gnext) }; §"},
	{"runtime/time.go", "func time_runtimeNow() (sec int64, nsec int32, mono int64) {", "§ replayLook();"},
	// A large allocation yields when the real clock asks for it, which is a preemption.
	{
		"runtime/proc.go", "func goschedguarded_m(gp *g) {",
		"§ if replay.on && canPreemptM(gp.m) { goschedImpl(gp, true) };",
	},
}

// chanceEdits take chance from the seed, and keep the real clock and the collector from deciding anything.
var chanceEdits = []edit{
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "clear(seed[:]); §"},
	// Goroutine 1 initialises the packages.
	{"runtime/rand.go", "func rand() uint64 {", "§ if getg().goid == 1 || replayInside() { return replayRoll() };"},
	{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "replayRollIf(replayInside()) % uint32(norder+1)"},
	{"runtime/time.go", "t.rand = cheaprand()", "t.rand = replayRollIf(replay.on)"},
	// A select starts its timers in the order of their addresses, which the collector decides.
	{"runtime/select.go", "blockTimerChan(c)", ""},
	{
		"runtime/select.go", "// wait for someone to wake us up",
		"for _, i := range pollorder { if c := scases[i].c; c.timer != nil { blockTimerChan(c) } }",
	},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "§ if replayInside() { return getg().bubble.now };"},
	{"runtime/time.go", "if gp.preemptStop {", "if gp.preemptStop && !replay.on {"},
	{"runtime/mgc.go", "if poolcleanup != nil {", "if poolcleanup != nil && !replay.on {"},
	// Keys that share one hash must fit into one table.
	{"internal/runtime/maps/table.go", "maxTableCapacity = 1024", "maxTableCapacity = 8192"},
}

// processEdits hand the process down to new goroutines, also through a timer.
var processEdits = []edit{
	{"runtime/runtime2.go", "valgrindStackID uintptr", "§; replayProcess *ReplayProcess"},
	{"runtime/proc.go", "newg.bubble = callergp.bubble", "§; newg.replayProcess = callergp.replayProcess"},
	{"runtime/time.go", "isSending atomic.Int32", "§; replayProcess *ReplayProcess"},
	{"runtime/time.go", "t := new(timeTimer)", "§; t.replayProcess = getg().replayProcess"},
	{"runtime/time.go", "\tf(arg, seq, delay)\n", "\tgetg().replayProcess = t.replayProcess; f(arg, seq, delay)\n"},
}

// clockEdits give each process a wall clock of its own. Times in the bubble also get a monotonic reading, as they have
// on a real machine, so that a wrong wall clock changes no duration.
var clockEdits = []edit{
	{"runtime/time.go", "return sec, nsec, 0", "if replay.on { return sec + replayClockError(), nsec, bubble.now }; §"},
	{"time/time.go", "mono -= startNano", "if !runtimeIsBubbled() { § }"},
}

// heapEdits give a process a memory limit of its own, and mark its allocations in the heap profile.
var heapEdits = []edit{
	{
		"runtime/mgcpacer.go", "func setMemoryLimit(in int64) (out int64) {",
		"§ if p := replayLimited(); p != nil && in < 0 { return p.heapLimit };",
	},
	{
		"runtime/mprof.go", "b := stkbucket(memProfile, size, mp.profStack[:nstk], true)",
		"if p := replayLimited(); p != nil { mp.profStack[0] = p.heapMark }; §",
	},
}

// speedEdits spare the goroutine of each gRPC call the growth of its stack, which took a twelfth of a run.
var speedEdits = []edit{
	{"runtime/stack.go", "uint32(round2(int32(avg)))", "max(§, 32<<10)"},
	{"runtime/stack.go", "debug.gcshrinkstackoff > 0", "true"},
}

func (e edit) apply(source string) (string, error) {
	if n := strings.Count(source, e.find); n != 1 {
		return "", fmt.Errorf("%s has %q %d times, and not once", e.file, e.find, n)
	}
	return strings.Replace(source, e.find, strings.ReplaceAll(e.replace, "§", e.find), 1), nil
}

var (
	// hashCall matches each call of a map's hash function.
	hashCall = regexp.MustCompile(`([a-z.]+)\.Hasher\(`)
	// directHash matches where the code for numbers, pointers and strings hashes a key without that function.
	directHash = regexp.MustCompile(`hash = memHash\w+\(.*m\.seed.*`)
)

func withReplayHash(source string) string {
	source = directHash.ReplaceAllString(source, "k := key; hash = typ.Hasher(abi.NoEscape(unsafe.Pointer(&k)), m.seed)")
	return hashCall.ReplaceAllString(source, "replayHash($1, ")
}
