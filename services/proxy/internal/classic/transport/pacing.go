package transport

import (
	"math"
	"time"
)

// A connection is not read while the process is short of CPU. This file does that, and keeps count of how long the
// connection's frames have waited for that or for any other reason of the proxy.

const (
	// framesPerPass is how many frames a connection reads in a row. Their answers can then share a write.
	framesPerPass = 16
	// idleThreshold is a wait for the next frame which shows that the client has no backlog.
	idleThreshold = 50 * time.Millisecond
)

// backlog estimates how long the frames of a connection have waited to be read.
type backlog struct {
	// readDelay is how long the proxy has kept the reader waiting since the client last had no backlog, less the time
	// for which the reader has waited for the client.
	readDelay time.Duration
	// minTransitMs is the lowest difference between a frame's born time and its arrival, in ms. It includes the offset
	// between the client's and the proxy's clock.
	minTransitMs      int64
	framesSincePacing int // counts the frames since the reader last passed the pacer
}

func newBacklog() backlog { return backlog{minTransitMs: math.MaxInt64} }

// Delay returns how long the proxy has kept the reader waiting since the client last had no backlog.
func (r *Reader) Delay() time.Duration { return r.backlog.readDelay }

// AddDelay records a time for which the caller has kept the reader from reading.
func (r *Reader) AddDelay(d time.Duration) { r.backlog.readDelay += d }

// EstimateDelay returns how long a frame with this born time (in ms) has waited because of the proxy. Neither
// measure is enough alone: readDelay also grows while a client keeps up, and a client's clock may jump.
func (r *Reader) EstimateDelay(born int64, now time.Time) time.Duration {
	b := &r.backlog
	if born > 0 {
		transit := now.UnixMilli() - born
		if transit < b.minTransitMs || b.readDelay == 0 { // clocks drift apart while a connection lasts
			b.minTransitMs = transit
		}
		if late := transit - b.minTransitMs; 0 <= late && late < b.readDelay.Milliseconds() {
			b.readDelay = time.Duration(late) * time.Millisecond
		}
	}
	return b.readDelay
}

// subtractIdleTime subtracts a time for which the reader has waited for the client. Short ones count too: a client that
// repeats its refused sends at once would otherwise be refused for ever.
func (b *backlog) subtractIdleTime(d time.Duration) {
	if b.readDelay -= d; b.readDelay < 0 || d > idleThreshold {
		b.readDelay = 0
	}
}

// awaitFrame waits for the first byte of a frame, and then until the CPU pacer lets the connection go on.
func (r *Reader) awaitFrame() error {
	s, in := r.conn.server, r.in
	b, waits := &r.backlog, in.Buffered()+len(r.socketReader.readAhead) == 0
	var began time.Time
	if waits && b.readDelay > 0 {
		began = time.Now()
	}
	if _, err := in.Peek(1); err != nil {
		return err
	}
	if !began.IsZero() {
		b.subtractIdleTime(time.Since(began))
	}
	b.framesSincePacing++
	due := waits || b.framesSincePacing >= framesPerPass
	if b.readDelay >= s.opts.MaxReadDelay { // Refusals are cheap, so more frames fit into a pass.
		due = b.framesSincePacing >= 4*framesPerPass
	}
	if due {
		b.framesSincePacing = 0
		if b.readDelay > 0 || r.hasQueuedAnswers { // The pacer is likely to hold the reader again.
			r.Flush()
		}
		b.readDelay += s.cpuPacer.Pass()
	}
	return nil
}
