package classic

import (
	"sync/atomic"
	"time"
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
	room   chan struct{} // wakes that reader.
}

// lineTurn is the outcome of a reader's last wait in a line.
type lineTurn struct {
	frames  int // is the number of requests for which the outcome holds.
	refused bool
}

// passLine reports whether a send may join the queue of a crowded broker group.
func (c *conn) passLine(b *broker) bool {
	if c.only == nil && len(c.s.brokers) > 1 { // A wait would hold up the sends to other broker groups.
		return !b.queueIsFull()
	}
	turn := &c.backlog.turn
	if turn.frames == 0 {
		c.startSends()
		began := time.Now()
		*turn = lineTurn{frames: framesPerTurn, refused: !b.awaitRoom(c.s.patience() * 2 / 3)}
		c.backlog.heldBack += time.Since(began)
	}
	return !turn.refused
}

// isCrowded reports whether new sends must go through the line.
func (b *broker) isCrowded() bool {
	return b.queueIsFull() || b.sends.line.length.Load() > 0 && b.queueMoves()
}

// hasRoom reports whether the first reader of the line may go on. Its sends have little time left, so the queue must
// be much shorter than a full one.
func (b *broker) hasRoom() bool { return !b.queueExceeds(b.s.longWait() / 3) }

// awaitRoom waits in the line, and reports whether there was room in time.
func (b *broker) awaitRoom(patience time.Duration) bool {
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
	for !b.hasRoom() {
		select {
		case <-line.room:
		case <-timer.C:
			return false
		}
	}
	return true
}

// offerRoom wakes the first reader of the line, if that may go on.
func (b *broker) offerRoom() {
	if line := &b.sends.line; line.length.Load() > 0 && b.hasRoom() {
		select {
		case line.room <- struct{}{}:
		default:
		}
	}
}
