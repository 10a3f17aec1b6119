package classic

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// When a broker group's queue of sends is full, the readers wait in a line, and further sends collect in their sockets.
// A reader's turn then admits or refuses all of them with one read and one write. If each send were refused on its
// arrival, the refusals of many clients would take most of the CPU.

// framesPerTurn bounds the requests on which one wait in the line decides.
const framesPerTurn = 32

// sendLine is the readers that wait for room in a sendQueue.
type sendLine struct {
	length atomic.Int64
	front  chan struct{} // has an element while a reader is the first.
	room   syncx.Wakeup  // wakes that reader.
	stored recentCount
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

// lineTurn is the outcome of a reader's last wait in a line.
type lineTurn struct {
	frames  int // is the number of requests for which the outcome holds.
	refused bool
}

// passLine reports whether a send may join the queue of a crowded broker group.
func (c *conn) passLine(b *Broker, left time.Duration) bool {
	if c.only == nil && len(c.s.brokers) > 1 { // A wait would hold up the sends to other broker groups.
		return !b.queueIsFull() && (b.sends.line.length.Load() == 0 || b.hasRoom())
	}
	turn := &c.backlog.turn
	if turn.frames == 0 {
		c.startSends()
		began := time.Now()
		admitted := b.awaitRoom(min(left, c.s.lineWait())) || b.isStalled()
		*turn = lineTurn{frames: framesPerTurn, refused: !admitted}
		c.backlog.heldBack += time.Since(began)
		c.backlog.line = &b.sends.line
	}
	return !turn.refused
}

// lineWait is the longest wait in a line.
func (s *Server) lineWait() time.Duration { return s.patience() * 2 / 3 }

// hasLine reports whether new sends must go through the line.
func (b *Broker) hasLine() bool {
	return b.queueIsFull() || (b.sends.line.length.Load() > 0 || !b.hasRoom()) && !b.isStalled()
}

// isStalled reports whether sends wait for a master or for a disk that hangs, which is no overload.
func (b *Broker) isStalled() bool {
	return b.Down() || time.Now().UnixNano()-b.sends.storedAt.Load() >= int64(b.s.lineWait())
}

// hasRoom reports whether the queue has no more sends than were lately stored within longWait. The time that a send has
// taken would tell too late, when thousands have joined behind it.
func (b *Broker) hasRoom() bool {
	length := b.sends.length.Load()
	return length <= leastUnderWay || length <= min(b.sends.line.stored.sum(), b.s.mostUnderWay())
}

// awaitRoom waits in the line, and reports whether there was room in time.
func (b *Broker) awaitRoom(patience time.Duration) bool {
	line, timer := &b.sends.line, time.NewTimer(patience)
	defer timer.Stop()
	line.length.Add(1)
	defer line.length.Add(-1)
	select {
	case line.front <- struct{}{}:
		defer func() { <-line.front }()
	case <-timer.C:
		return false
	}
	// Readers that wake each other would keep a processor from the goroutines that finish the sends under way.
	runtime.Gosched()
	for !b.hasRoom() {
		select {
		case <-line.room:
		case <-b.s.stopping: // The drain must see the send, to answer it.
			return true
		case <-timer.C:
			return false
		}
	}
	return true
}

// offerRoom wakes the first reader of the line, if that may go on.
func (b *Broker) offerRoom() {
	if line := &b.sends.line; line.length.Load() > 0 && b.hasRoom() {
		line.room.Send()
	}
}
