package classic

import (
	"bufio"
	"context"
	"math"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

// An overloaded proxy first slows its clients: a connection is not read while the process is short of CPU, or while
// other large bodies are being stored. If clients go on sending regardless, their requests pile up until each answer
// comes too late. So a send that was held back for most of its time is refused, which costs little.

const (
	// framesPerPass is how many frames a connection reads in a row. Their answers can then share a write.
	framesPerPass = 16
	// maxBodyBudget bounds the bytes of large bodies in flight to a broker group. More would only wait in memory.
	maxBodyBudget = 32 << 20
	// A large body holds its reservation for at most bodyReadTimeout while it is read, and then bodyStoreTimeout. A
	// body that takes longer has a slow link, or waits for a master.
	bodyReadTimeout, bodyStoreTimeout = 250 * time.Millisecond, time.Second
	// minInFlightLimit is how many sends a broker group may have under way however slow it is.
	minInFlightLimit = 1024
	// idleThreshold is a wait for the next frame which shows that the client has no backlog.
	idleThreshold = 50 * time.Millisecond
)

// sendBacklog estimates how long the sends of a connection have waited to be read. Its reader alone uses it.
type sendBacklog struct {
	// readDelay is how long the proxy has kept the reader waiting since the client last had no backlog, less the time
	// for which the reader has waited for the client.
	readDelay time.Duration
	// minTransitMs is the lowest difference between a send's born time and its arrival, in ms. It includes the offset
	// between the client's and the proxy's clock.
	minTransitMs      int64
	framesSincePacing int // counts the frames since the reader last passed the pacer
	lastAdmission     admissionDecision
	lastWaitQueue     *readerWaitQueue // is where the reader has last waited, or nil.
}

func newSendBacklog() sendBacklog { return sendBacklog{minTransitMs: math.MaxInt64} }

// estimateSendDelay returns how long a send with this born time (in ms) has waited because of the proxy. Neither
// measure is enough alone: readDelay also grows while a client keeps up, and a client's clock may jump.
func (b *sendBacklog) estimateSendDelay(born int64, now time.Time) time.Duration {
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
func (b *sendBacklog) subtractIdleTime(d time.Duration) {
	if b.readDelay -= d; b.readDelay < 0 || d > idleThreshold {
		b.readDelay, b.lastAdmission = 0, admissionDecision{}
	}
}

// awaitFrame waits for the first byte of a frame, and then until the CPU pacer lets the connection go on.
func (c *conn) awaitFrame(in *bufio.Reader) error {
	b, waits := &c.sendBacklog, in.Buffered()+len(c.socketReader.readAhead) == 0
	var began time.Time
	if waits && (b.readDelay > 0 || b.lastAdmission.framesLeft > 0) {
		began = time.Now()
	}
	if _, err := in.Peek(1); err != nil {
		return err
	}
	if !began.IsZero() {
		b.subtractIdleTime(time.Since(began))
	}
	// The wait queue replaces the pacer. Both waits together would leave a send too little time.
	b.lastAdmission.framesLeft = max(b.lastAdmission.framesLeft-1, 0)
	if b.lastAdmission.framesLeft > 0 || b.lastWaitQueue != nil && b.lastWaitQueue.length.Load() > 0 {
		return nil
	}
	b.lastWaitQueue = nil
	b.framesSincePacing++
	due := waits || b.framesSincePacing >= framesPerPass
	if b.readDelay >= c.server.maxSendDelay() { // Refusals are cheap, so more frames fit into a pass.
		due = b.framesSincePacing >= 4*framesPerPass
	}
	if due {
		b.framesSincePacing = 0
		if b.readDelay > 0 || c.stagedSends.hasQueuedAnswers { // The pacer is likely to hold the reader again.
			c.startStagedSends()
		}
		b.readDelay += c.server.cpuPacer.Pass()
	}
	return nil
}

// maxSendDelay is how long a send may be held back. The rest of its time is for storing it.
func (s *Server) maxSendDelay() time.Duration { return s.opts.ClientSendTimeout * 3 / 5 }

// admitSend admits or refuses a send whose body, of that size, is still unread. It may wait for the byte budget of
// large bodies. A send whose client would not learn of a refusal is only slowed.
func (c *conn) admitSend(r *Request, size int) error {
	s := c.server
	born, _ := strconv.ParseInt(r.Field(r.sendFieldNames().bornTime), 10, 64) // parseSend reports a malformed field.
	now := time.Now()
	left := s.maxSendDelay() - c.sendBacklog.estimateSendDelay(born, now)
	if r.mayBeOneWay() {
		left, c.sendBacklog.lastWaitQueue = stallTimeout/2, nil
	} else if b := s.overloadedBroker(r); left > 0 && b != nil {
		admitted := c.awaitAdmission(b, left)
		now, left = time.Now(), s.maxSendDelay()-c.sendBacklog.readDelay
		if !admitted {
			left = 0
		}
	}
	if left > 0 && size > ioChunkSize {
		c.startStagedSends()
		r.bodyReservation = r.brokerOfSend().reserveBody(min(int64(size), s.bodyBudgetSize()), left)
		c.sendBacklog.readDelay += time.Since(now)
		if r.bodyReservation == nil && !r.mayBeOneWay() {
			left = 0
		}
	}
	if left > 0 {
		return nil
	}
	s.core.Limits.Reach(core.LimitSends)
	return grpcx.ErrOverloaded
}

var overloadedAnswer = Answer{Code: sendErrorCode(nil, grpcx.ErrOverloaded), Remark: remarkOf(grpcx.ErrOverloaded)}

var overloadedHeader = frame.NewTemplate(frame.Command{
	Code: int32(overloadedAnswer.Code), Remark: overloadedAnswer.Remark, Flag: frame.FlagResponse,
	Language: frame.Java, Version: remoting.Version, List: sendAnswerFields,
})

// queueOverloadAnswer queues the refusal of a send, and reports whether the caller must start write.
func (c *conn) queueOverloadAnswer(r *Request) (mustWrite bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if syncx.IsClosed(c.closed) || c.drainState.writesClosed {
		return false
	}
	c.chunkBeingFilled = growBuffer(c.chunkBeingFilled, headerRoom)
	before := len(*c.chunkBeingFilled)
	*c.chunkBeingFilled = overloadedHeader.Append(*c.chunkBeingFilled, r.Encoding, r.Opaque, 0)
	return c.addUnsentBytes(len(*c.chunkBeingFilled) - before)
}

// refuseOverloaded answers a send that admitSend has refused, and reports whether the caller must start write. It has
// to cost far less than a stored send, or the refusals of an overload would starve the admitted sends of CPU.
func (x *pendingSend) refuseOverloaded() (mustWrite bool) {
	c, outcome := x.conn, core.Outcome{Method: x.requestType.Name, Code: overloadedAnswer.Code.String()}
	x.startSpan(context.Background())
	x.endSpan(overloadedAnswer, x.earlyRefusal)
	c.server.core.Measure(context.Background(), outcome, 0)
	c.server.logThrottled(outcome, c, x.earlyRefusal, logLevelOf(x.earlyRefusal))
	mustWrite = c.queueOverloadAnswer(x.Request)
	c.finishRequest(x.chargedBytes, x.Request)
	x.recycle()
	return mustWrite
}

// inFlightSends tracks the unfinished sends to a broker group. They pile up if its storage is slower than the proxy.
type inFlightSends struct {
	count       atomic.Int64
	lastLatency atomic.Int64 // how long the last stored send took, in ns
	// lastStoredAt is when a send was last stored, and stallEndedAt ends the last long time without one, in Unix ns.
	lastStoredAt, stallEndedAt atomic.Int64
	largeBodyBudget            *semaphore.Weighted // bytes of large bodies
	waitingReaders             readerWaitQueue
}

// slowSendThresholdNs is only a third of maxSendDelay, as in a growing backlog each send waits longer than the last.
func (s *Server) slowSendThresholdNs() int64 { return int64(s.maxSendDelay() / 3) }

// recordSendEnd records the end of a send that was in flight. The latency of a failure says nothing about the load, and
// neither does a time in which nothing was stored, as during a failover.
func (b *Broker) recordSendEnd(began time.Time, stored bool) {
	q := &b.inFlightSends
	q.count.Add(-1)
	defer b.wakeFirstSendWaiter()
	if !stored {
		return
	}
	now := time.Now().UnixNano()
	if now-q.lastStoredAt.Load() > b.server.slowSendThresholdNs() {
		q.stallEndedAt.Store(now)
	}
	q.lastLatency.Store(now - max(began.UnixNano(), q.stallEndedAt.Load()))
	q.lastStoredAt.Store(now)
	q.waitingReaders.recentlyStoredSends.add(now, b.server.slowSendThresholdNs()/2)
}

// hasTooManySends reports whether many sends wait although some were stored a moment ago, and either one of those has
// waited long, or they hold the memory that pulls and heartbeats need.
func (b *Broker) hasTooManySends() bool {
	q, long := &b.inFlightSends, b.server.slowSendThresholdNs()
	return q.count.Load() > minInFlightLimit && time.Now().UnixNano()-q.lastStoredAt.Load() <= long &&
		(q.lastLatency.Load() > long || q.count.Load() > b.server.maxInFlightSends())
}

// maxInFlightSends is how many sends take half of the memory of requests.
func (s *Server) maxInFlightSends() int64 { return s.opts.MaxMemory / 2 / requestCost }

// overloadedBroker returns the broker group of a send if that group is overloaded, else nil.
func (s *Server) overloadedBroker(r *Request) *Broker {
	if !slices.ContainsFunc(s.brokers, (*Broker).isOverloaded) {
		return nil
	}
	b := r.Broker()
	known := r.Err == nil
	r.Err = nil // parseSend finds the error again.
	if !known || !b.isOverloaded() {
		return nil
	}
	return b
}

// brokerOfSend returns the broker group of a send, or the first one if the send is going to fail for naming none.
func (r *Request) brokerOfSend() *Broker {
	b := r.Broker()
	r.Err = nil // parseSend finds the error again.
	return b
}

// initSendLimits gives each broker group its own byte budget and wait queue, so that a slow group delays no other.
func (s *Server) initSendLimits() {
	for _, b := range s.brokers {
		b.inFlightSends.largeBodyBudget = semaphore.NewWeighted(s.bodyBudgetSize())
		b.inFlightSends.waitingReaders.firstWaiterLock, b.inFlightSends.waitingReaders.roomFreed =
			make(chan struct{}, 1), syncx.NewWakeup()
	}
}

// bodyBudgetSize divides half of the memory of requests among the broker groups. A larger body takes a whole budget.
func (s *Server) bodyBudgetSize() int64 {
	return min(maxBodyBudget, s.opts.MaxMemory/int64(max(4, 2*len(s.brokers))))
}

// bodyReservation is a large body's part of the byte budget. Its methods may be called on nil.
type bodyReservation struct {
	releaseOnce  func()
	releaseTimer *time.Timer // calls releaseOnce if the body takes too long
}

// reserveBody waits until the byte budget has room for a body, and returns nil after the timeout.
func (b *Broker) reserveBody(size int64, timeout time.Duration) *bodyReservation {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	budget := b.inFlightSends.largeBodyBudget
	if budget.Acquire(ctx, size) != nil {
		return nil
	}
	release := sync.OnceFunc(func() { budget.Release(size) })
	return &bodyReservation{release, time.AfterFunc(bodyReadTimeout, release)}
}

func (p *bodyReservation) bodyArrived() {
	if p != nil {
		p.releaseTimer.Reset(bodyStoreTimeout)
	}
}

func (p *bodyReservation) release() {
	if p != nil {
		p.releaseTimer.Stop()
		p.releaseOnce()
	}
}
