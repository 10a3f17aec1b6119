package classic

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// When too many sends to a broker group are in flight, the readers join a wait queue, and further sends collect in
// their sockets. One wait then admits or refuses all of them with one read and one write. If each send were refused on
// its arrival, the refusals of many clients would take most of the CPU.

// framesPerAdmission bounds the requests that are admitted or refused together after one wait.
const framesPerAdmission = 32

// readerWaitQueue holds the connections' readers that wait until fewer sends to a broker group are in flight.
type readerWaitQueue struct {
	length              atomic.Int64
	firstWaiterLock     chan struct{} // is held by the first reader.
	roomFreed           syncx.Wakeup  // wakes the first reader.
	recentlyStoredSends recentCount
}

// recentCount counts the events of the last two periods that had any.
type recentCount struct{ since, current, previous atomic.Int64 }

// add counts an event. Both times are in ns.
func (c *recentCount) add(now, period int64) {
	if since := c.since.Load(); (now < since || now-since > period) && c.since.CompareAndSwap(since, now) {
		c.previous.Store(c.current.Swap(0))
	}
	c.current.Add(1)
}

func (c *recentCount) sum() int64 { return c.previous.Load() + c.current.Load() }

// admissionDecision is the outcome of a reader's last wait in a readerWaitQueue.
type admissionDecision struct {
	framesLeft int // is the number of requests for which the outcome holds.
	refused    bool
}

// awaitAdmission waits if need be, and reports whether a send may go to an overloaded broker group.
func (c *conn) awaitAdmission(b *Broker, left time.Duration) bool {
	if c.brokerOfPort == nil && len(c.server.brokers) > 1 { // A wait would hold up the sends to other broker groups.
		return !b.hasTooManySends() && (b.inFlightSends.waitingReaders.length.Load() == 0 || b.hasRoomForSends())
	}
	outcome := &c.sendBacklog.lastAdmission
	if outcome.framesLeft == 0 {
		c.startStagedSends()
		began := time.Now()
		admitted := b.awaitRoomForSends(min(left, c.server.admissionTimeout())) || b.isStalled()
		*outcome = admissionDecision{framesLeft: framesPerAdmission, refused: !admitted}
		c.sendBacklog.readDelay += time.Since(began)
		c.sendBacklog.lastWaitQueue = &b.inFlightSends.waitingReaders
	}
	return !outcome.refused
}

// admissionTimeout is the longest wait in a readerWaitQueue.
func (s *Server) admissionTimeout() time.Duration { return s.maxSendDelay() * 2 / 3 }

// isOverloaded reports whether new sends must go through the wait queue.
func (b *Broker) isOverloaded() bool {
	return b.hasTooManySends() ||
		(b.inFlightSends.waitingReaders.length.Load() > 0 || !b.hasRoomForSends()) && !b.isStalled()
}

// isStalled reports whether sends wait for a master or for a disk that hangs, which is no overload.
func (b *Broker) isStalled() bool {
	return b.Down() || time.Now().UnixNano()-b.inFlightSends.lastStoredAt.Load() >= int64(b.server.admissionTimeout())
}

// hasRoomForSends reports whether no more sends are in flight than were lately stored within slowSendThresholdNs. The
// time that a send has taken would tell too late, when thousands have joined behind it.
func (b *Broker) hasRoomForSends() bool {
	length := b.inFlightSends.count.Load()
	return length <= minInFlightLimit ||
		length <= min(b.inFlightSends.waitingReaders.recentlyStoredSends.sum(), b.server.maxInFlightSends())
}

// awaitRoomForSends joins the wait queue, and reports whether there was room for more sends in time.
func (b *Broker) awaitRoomForSends(timeout time.Duration) bool {
	waiters, timer := &b.inFlightSends.waitingReaders, time.NewTimer(timeout)
	defer timer.Stop()
	waiters.length.Add(1)
	defer waiters.length.Add(-1)
	select {
	case waiters.firstWaiterLock <- struct{}{}:
		defer func() { <-waiters.firstWaiterLock }()
	case <-timer.C:
		return false
	}
	// Readers that wake each other would keep a processor from the goroutines that finish the sends under way.
	runtime.Gosched()
	for !b.hasRoomForSends() {
		select {
		case <-waiters.roomFreed:
		case <-b.server.stopping: // The drain must see the send, to answer it.
			return true
		case <-timer.C:
			return false
		}
	}
	return true
}

// wakeFirstSendWaiter wakes the first reader of the wait queue, if there is room for more sends.
func (b *Broker) wakeFirstSendWaiter() {
	if waiters := &b.inFlightSends.waitingReaders; waiters.length.Load() > 0 && b.hasRoomForSends() {
		waiters.roomFreed.Send()
	}
}
