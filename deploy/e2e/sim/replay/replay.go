package replay

import "runtime"

// runtimeHooks are the functions that the overlay adds to the runtime.
type runtimeHooks struct {
	follow     func(seed uint64)
	newProcess func() Process
}

// changed is set by a file that only the overlay has; nil: the runtime is unchanged.
var changed *runtimeHooks

// Available reports whether the program was built with the overlay.
func Available() bool { return changed != nil }

// Follow makes the next bubble follow a seed. The program must run on one CPU, and must have no other bubble meanwhile.
func Follow(seed uint64) {
	if Available() {
		changed.follow(seed)
	}
}

// Process is a set of goroutines of a bubble.
type Process interface {
	// Enter adds the calling goroutine, and with it all that it starts.
	Enter()
	// HoldUp lets the goroutines go on that are held up. From then on one wake-up in onceIn is held up: 1 freezes the
	// process, and 0 lets it run freely.
	HoldUp(onceIn uint64)
	// SetClock makes the wall clock of the process jump, so that it is wrong by that much. Its timers stay right.
	SetClock(secondsAhead int64)
	// LimitHeap sets what debug.SetMemoryLimit reports to the process. The collector does not obey it.
	LimitHeap(bytes int64)
	// LiveHeap empties all pools, collects the garbage, and returns the samples of what the process has allocated since
	// LimitHeap. Their first frame is no address. They differ between two runs of a seed, so they must decide no event.
	LiveHeap() []runtime.MemProfileRecord
}

// NewProcess returns a process without goroutines.
func NewProcess() Process {
	if !Available() {
		return unheld{}
	}
	return changed.newProcess()
}

// unheld is a process on the unchanged runtime.
type unheld struct{}

func (unheld) Enter()                               {}
func (unheld) HoldUp(uint64)                        {}
func (unheld) SetClock(int64)                       {}
func (unheld) LimitHeap(int64)                      {}
func (unheld) LiveHeap() []runtime.MemProfileRecord { return nil }
