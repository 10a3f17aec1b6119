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

// delayEstimate estimates how long the frames of a connection have waited to be read.
type delayEstimate struct {
	// readDelay is how long the proxy has kept the reader waiting since the client last had no backlog, less the time
	// for which the reader has waited for the client.
	readDelay time.Duration
	// minTransitMs is the lowest difference between a frame's born time and its arrival, in ms. It includes the offset
	// between the client's and the proxy's clock.
	minTransitMs      int64
	framesSincePacing int // counts the frames since the reader last passed the pacer
}

func newDelayEstimate() delayEstimate { return delayEstimate{minTransitMs: math.MaxInt64} }

// Delay returns how long the proxy has kept the reader waiting since the client last had no backlog.
func (r *Reader) Delay() time.Duration { return r.delay.readDelay }

// AddDelay records a time for which the caller has kept the reader from reading.
func (r *Reader) AddDelay(d time.Duration) { r.delay.readDelay += d }

// EstimateDelay returns how long a frame with this born time (in ms) has waited because of the proxy. Neither
// measure is enough alone: readDelay also grows while a client keeps up, and a client's clock may jump.
func (r *Reader) EstimateDelay(born int64, now time.Time) time.Duration {
	e := &r.delay
	if born > 0 {
		transit := now.UnixMilli() - born
		if transit < e.minTransitMs || e.readDelay == 0 { // clocks drift apart while a connection lasts
			e.minTransitMs = transit
		}
		if late := transit - e.minTransitMs; 0 <= late && late < e.readDelay.Milliseconds() {
			e.readDelay = time.Duration(late) * time.Millisecond
		}
	}
	return e.readDelay
}

// subtractIdleTime subtracts a time for which the reader has waited for the client. Short ones count too: a client that
// repeats its refused sends at once would otherwise be refused for ever.
func (e *delayEstimate) subtractIdleTime(d time.Duration) {
	if e.readDelay -= d; e.readDelay < 0 || d > idleThreshold {
		e.readDelay = 0
	}
}

// awaitFrame waits for the first byte of a frame, and then until the CPU pacer lets the connection go on.
func (r *Reader) awaitFrame() error {
	s, in := r.conn.server, r.in
	e, waits := &r.delay, in.Buffered()+len(r.socketReader.readAhead) == 0
	var began time.Time
	if waits && e.readDelay > 0 {
		began = time.Now()
	}
	if _, err := in.Peek(1); err != nil {
		return err
	}
	if !began.IsZero() {
		e.subtractIdleTime(time.Since(began))
	}
	e.framesSincePacing++
	due := waits || e.framesSincePacing >= framesPerPass
	if e.readDelay >= s.opts.MaxReadDelay { // Refusals are cheap, so more frames fit into a pass.
		due = e.framesSincePacing >= 4*framesPerPass
	}
	if due {
		e.framesSincePacing = 0
		if e.readDelay > 0 || r.hasQueuedAnswers { // The pacer is likely to hold the reader again.
			r.Flush()
		}
		e.readDelay += s.cpuPacer.Pass()
	}
	return nil
}
