package pulls

import (
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
	"github.com/tandemlog/tandem/services/proxy/internal/suspend"
)

// A pull that waits for messages is parked: it has no goroutine, and its memory comes from a budget that sends do not
// use (core.Core.Waiting). Whatever may end its wait wakes the pull, which then tries to read again.

const (
	// parkedCost is the bytes that a parked pull holds beside its filter. With ACLs it also holds callerCost.
	parkedCost, callerCost = 1 << 10, 768
	// resumedAtOnce is how many pulls are resumed in each round of the scheduler's queue.
	resumedAtOnce = 32
)

var (
	// errParked says that a request is not answered yet, and leaves its goroutine.
	errParked = errors.New("the pull is parked")
	// Clients pause for a second or more after this error.
	errTooManyParked = transport.ErrBusy.WithMsg("too many pulls wait at this proxy")
)

// pullHandoffError is errParked for a pull that does not wait for messages. It says who continues the pull.
type pullHandoffError uint8

const (
	errMustWait    pullHandoffError = iota + 1 // A worker continues, as the next step may block.
	errMustUnpack                              // A worker unpacks the records that the pull has read.
	errSharesRead                              // The sharedRead that the pull has joined continues it.
	errLacksMemory                             // It is parked, and its claim on the memory for answers wakes it.
)

func (pullHandoffError) Error() string { return "the pull goes on elsewhere" }
func (pullHandoffError) Unwrap() error { return errParked }

// The states of a pull that may wait.
const (
	stateRunning int32 = iota
	stateParked
	stateWoken // The pull was woken since it last began to run.
)

// parkState is what a pull needs to wait.
type parkState struct {
	wakeState     atomic.Int32
	handoffReason pullHandoffError // says how the last step ended, or is 0
	cursor        *cursor
	pollDeadline  time.Time // when the long poll ends
	wakeTimer     *time.Timer
	refusal       error // ends the pull at its next step
	chargedBytes  int   // taken from the memory budget of parked pulls
}

// wake makes the pull try to read again. The caller may hold any lock but the lock of wokenPulls.
func (p *pull) wake() {
	if p.markWoken() {
		p.conn.service.wokenPulls.Add([]*pull{p})
	}
}

// markWoken marks the pull as woken, and reports whether it was parked. If so, the caller must resume it.
func (p *pull) markWoken() bool { return p.wakeState.Swap(stateWoken) == stateParked }

// registerForWakeups has the pull woken by all changes that it depends on, until stopWaiting.
func (p *pull) registerForWakeups() {
	c := p.conn
	p.broker.queueEnds.addWaitingPull(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waitingPulls == nil {
		c.waitingPulls = map[*pull]struct{}{}
	}
	c.waitingPulls[p] = struct{}{}
}

// stopWaiting undoes registerForWakeups and prepareParking.
func (p *pull) stopWaiting() {
	isRegistered := p.passedChecks && p.longPollTime > 0
	if !isRegistered && p.chargedBytes == 0 {
		return
	}
	if p.wakeTimer != nil {
		p.wakeTimer.Stop()
	}
	if isRegistered {
		p.broker.queueEnds.removeWaitingPull(p)
	}
	c := p.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waitingPulls, p)
	c.parkedPullBytes -= int64(p.chargedBytes)
	c.Env.Core.Waiting.Give(int64(p.chargedBytes))
}

// prepareParking prepares the pull to wait for at most d, and returns errParked unless there is no memory for that.
func (p *pull) prepareParking(d time.Duration) error {
	if p.wakeTimer != nil {
		p.wakeTimer.Reset(d)
		return errParked
	}
	if !p.chargeWaitingMemory() {
		return errTooManyParked
	}
	p.wakeTimer = time.AfterFunc(d, p.wake)
	return errParked
}

// chargeWaitingMemory reports whether the budget of parked pulls covers the pull. It then does so until stopWaiting.
func (p *pull) chargeWaitingMemory() bool {
	if p.chargedBytes > 0 {
		return true
	}
	r, cost := p.request, parkedCost+len(p.group)+len(p.topic)
	if p.subscription != nil {
		cost += p.subscription.MemorySize()
	}
	if r.Caller.Caller != nil {
		cost += callerCost
	}
	if !p.conn.chargeParkedMemory(cost) {
		p.conn.Env.Core.Limits.Reach(overload.LimitWaiting)
		return false
	}
	p.chargedBytes = cost
	return true
}

// chargeParkedMemory takes n bytes from the budget of parked pulls if it can. One connection gets half at most.
func (c *Conn) chargeParkedMemory(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	budget := &c.Env.Core.Waiting
	if c.parkedPullBytes+int64(n) > budget.Size/2 || !budget.Take(int64(n)) {
		return false
	}
	c.parkedPullBytes += int64(n)
	return true
}

// parkOrHandOff passes on a pull that has no answer yet, and gives back the memory that it has held as a running
// request. Nothing of the pull may be used afterwards.
func (c *Conn) parkOrHandOff(p *pull) {
	c.ReleaseFrame(&p.request.Frame)
	switch p.handoffReason {
	case errMustWait:
		p.continueOnWorker()
	case errMustUnpack: // The memory of its read bounds these workers.
		c.Env.Transport.RunOnWorker(p.serveBlocking)
	default:
		p.releaseFilterMemory()
		if p.handoffReason != errSharesRead && !p.wakeState.CompareAndSwap(stateRunning, stateParked) {
			c.service.wokenPulls.Add([]*pull{p})
		}
	}
}

// releaseFilterMemory is for a pull whose filter now counts in the budget of parked pulls.
func (p *pull) releaseFilterMemory() { p.request.ReleaseReservedMemory() }

// WakePulls makes the parked pulls of the connection try to read again.
func (c *Conn) WakePulls() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.waitingPulls {
		p.wake()
	}
}

// wokenPullQueue holds the pulls that were woken while parked. One message may wake thousands, and they must not take
// all CPU at once.
type wokenPullQueue struct {
	suspend.Queue[[]*pull]

	busyWorkers atomic.Int32 // the workers that carry out a round
}

// setUp tells the queue how to resume the pulls of a server.
func (w *wokenPullQueue) setUp(s *Service) {
	w.Round = resumedAtOnce
	w.Resume = func(pulls []*pull, last bool) int {
		if last || !w.tryResumeOnWorker(s, pulls) {
			resumeWokenPulls(pulls)
		}
		return len(pulls)
	}
	w.Pause = runtime.Gosched
}

// tryResumeOnWorker gives a large round to a worker, as long as rounds take less than half of the processors.
func (w *wokenPullQueue) tryResumeOnWorker(s *Service, pulls []*pull) bool {
	if len(pulls) < resumedAtOnce || int(w.busyWorkers.Load())+1 >= runtime.GOMAXPROCS(0)/2 {
		return false
	}
	w.busyWorkers.Add(1)
	s.env.Transport.RunOnWorker(func() {
		resumeWokenPulls(pulls)
		w.busyWorkers.Add(-1)
	})
	return true
}

// resumeWoken carries out the first round of woken pulls on the caller's goroutine, and queues the others.
func (s *Service) resumeWoken(pulls []*pull) {
	own := min(len(pulls), roundSize)
	for later := range slices.Chunk(pulls[own:], roundSize) {
		s.wokenPulls.Add(later)
	}
	resumeWokenPulls(pulls[:own])
}
