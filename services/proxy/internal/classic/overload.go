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
	// laneBytes bounds the large bodies that are read and stored at a time for a broker group. More would only wait in
	// memory.
	laneBytes = 32 << 20
	// A body keeps others waiting for arrivalTime while it is read, and then for StoreTime. One that takes longer has a
	// slow link, or waits for a master.
	arrivalTime, storeTime = 250 * time.Millisecond, time.Second
	// leastUnderWay is how many sends a broker group may have under way however slow it is.
	leastUnderWay = 1024
	// idleRead is a wait for the next frame which shows that the client has no backlog.
	idleRead = 50 * time.Millisecond
)

// backlog estimates how long the sends of a connection have waited to be read. Its reader alone uses it.
type backlog struct {
	// heldBack is how long the proxy has kept the reader waiting since the client last had no backlog, less the time
	// for which the reader has waited for the client.
	heldBack time.Duration
	// leastTransit is the lowest difference between the time of a send and its arrival, ms. It holds the difference
	// between the two clocks.
	leastTransit int64
	frames       int // since the last pass of the pacer
	turn         lineTurn
	line         *sendLine // is the line in which the reader has last waited, or nil.
}

func newBacklog() backlog { return backlog{leastTransit: math.MaxInt64} }

// age takes a send that its client has stamped with born, ms, and returns how long it has waited because of the proxy.
// Neither measure is enough alone: heldBack also grows while a client keeps up, and a client's clock may jump.
func (b *backlog) age(born int64, now time.Time) time.Duration {
	if born > 0 {
		transit := now.UnixMilli() - born
		if transit < b.leastTransit || b.heldBack == 0 { // clocks drift apart while a connection lasts
			b.leastTransit = transit
		}
		if late := transit - b.leastTransit; 0 <= late && late < b.heldBack.Milliseconds() {
			b.heldBack = time.Duration(late) * time.Millisecond
		}
	}
	return b.heldBack
}

// waited takes a time for which the reader has waited for the client. Short ones count too: a client that repeats its
// refused sends at once would otherwise be refused for ever.
func (b *backlog) waited(d time.Duration) {
	if b.heldBack -= d; b.heldBack < 0 || d > idleRead {
		b.heldBack, b.turn = 0, lineTurn{}
	}
}

// awaitFrame waits for the first byte of a frame, and then for the connection's turn.
func (c *conn) awaitFrame(in *bufio.Reader) error {
	b, waits := &c.backlog, in.Buffered()+len(c.source.ahead) == 0
	var began time.Time
	if waits && (b.heldBack > 0 || b.turn.frames > 0) {
		began = time.Now()
	}
	if _, err := in.Peek(1); err != nil {
		return err
	}
	if !began.IsZero() {
		b.waited(time.Since(began))
	}
	// A line takes the place of the pacer. Both waits together would leave a send too little time.
	if b.turn.frames = max(b.turn.frames-1, 0); b.turn.frames > 0 || b.line != nil && b.line.length.Load() > 0 {
		return nil
	}
	b.line = nil
	b.frames++
	due := waits || b.frames >= framesPerPass
	if b.heldBack >= c.s.patience() { // refusals cost less
		due = b.frames >= 4*framesPerPass
	}
	if due {
		b.frames = 0
		if b.heldBack > 0 || c.group.mustWrite { // The pacer is likely to hold the reader again.
			c.startSends()
		}
		b.heldBack += c.s.pacer.Pass()
	}
	return nil
}

// patience is how long a send may be held back. The rest of its time is for storing it.
func (s *Server) patience() time.Duration { return s.o.SendTimeout * 3 / 5 }

// admitSend decides on a send whose body, of that size, is still unread. It may wait for the lane of large bodies.
// A send whose client would not learn of a refusal is only slowed.
func (c *conn) admitSend(r *Request, size int) error {
	s := c.s
	born, _ := strconv.ParseInt(r.Field(r.sendNames().born), 10, 64) // the send reports a fault
	now := time.Now()
	left := s.patience() - c.backlog.age(born, now)
	if r.mayBeOneWay() {
		left, c.backlog.line = stallTime/2, nil
	} else if b := s.crowdedBroker(r); left > 0 && b != nil {
		admitted := c.passLine(b, left)
		now, left = time.Now(), s.patience()-c.backlog.heldBack
		if !admitted {
			left = 0
		}
	}
	if left > 0 && size > piece {
		c.startSends()
		r.lane = r.sendBroker().enterLane(min(int64(size), s.laneSize()), left)
		c.backlog.heldBack += time.Since(now)
		if r.lane == nil && !r.mayBeOneWay() {
			left = 0
		}
	}
	if left > 0 {
		return nil
	}
	s.core.Limits.Reach(core.LimitSends)
	return grpcx.ErrOverloaded
}

var overloaded = Answer{Code: sendCode(nil, grpcx.ErrOverloaded), Remark: remarkOf(grpcx.ErrOverloaded)}

var overloadedHeader = frame.NewTemplate(frame.Command{
	Code: int32(overloaded.Code), Remark: overloaded.Remark, Flag: frame.FlagResponse,
	Language: frame.Java, Version: remoting.Version,
})

// answerOverloaded queues the refusal of a send, and reports whether the caller must see that write runs.
func (c *conn) answerOverloaded(r *Request) (mustWrite bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if syncx.IsClosed(c.closed) || c.leaving.mute {
		return false
	}
	c.out = grown(c.out, headerRoom)
	before := len(*c.out)
	*c.out = overloadedHeader.Append(*c.out, r.Encoding, r.Opaque, 0)
	return c.queued(len(*c.out) - before)
}

// shed answers a send that admitSend has refused, and reports whether the caller must see that write runs. It has to
// cost far less than a stored send, or the refusals of an overload would take the CPU from those.
func (x *sending) shed() (mustWrite bool) {
	c, outcome := x.conn, core.Outcome{Method: x.kind.Name, Code: overloaded.Code.String()}
	x.startSpan(context.Background())
	x.endSpan(overloaded, x.refused)
	c.s.core.Measure(context.Background(), outcome, 0)
	c.s.log(outcome, c, x.refused, levelOf(x.refused))
	mustWrite = c.answerOverloaded(x.Request)
	c.finish(x.cost, x.Request)
	x.recycle()
	return mustWrite
}

// sendQueue is the sends that are under way to a broker group. They pile up there if its storage is slower than the
// proxy.
type sendQueue struct {
	length atomic.Int64
	took   atomic.Int64 // the time of the last one that was stored, ns
	// storedAt is when that was, and movingSince is the end of the last long time in which none was stored, Unix ns.
	storedAt, movingSince atomic.Int64
	lane                  *semaphore.Weighted // bytes of large bodies
	line                  sendLine
}

// longWait is only a third of the patience, as a send that joins a growing queue waits longer than the last one.
func (s *Server) longWait() int64 { return int64(s.patience() / 3) }

// leaveQueue takes a send out that has begun at that time. The time of a failure says nothing about the load, and
// neither does a time in which nothing was stored, as during a failover.
func (b *Broker) leaveQueue(began time.Time, stored bool) {
	q := &b.sends
	q.length.Add(-1)
	defer b.offerRoom()
	if !stored {
		return
	}
	now := time.Now().UnixNano()
	if now-q.storedAt.Load() > b.s.longWait() {
		q.movingSince.Store(now)
	}
	q.took.Store(now - max(began.UnixNano(), q.movingSince.Load()))
	q.storedAt.Store(now)
	q.line.stored.add(now, b.s.longWait()/2)
}

// queueIsFull reports whether many sends wait although some were stored a moment ago, and either one of those has
// waited long, or they hold the memory that pulls and heartbeats need.
func (b *Broker) queueIsFull() bool {
	q, long := &b.sends, b.s.longWait()
	return q.length.Load() > leastUnderWay && time.Now().UnixNano()-q.storedAt.Load() <= long &&
		(q.took.Load() > long || q.length.Load() > b.s.mostUnderWay())
}

// mostUnderWay is how many sends take half of the memory of requests.
func (s *Server) mostUnderWay() int64 { return s.o.MaxMemory / 2 / requestCost }

// crowdedBroker returns the broker group of a send if that group has a line, else nil.
func (s *Server) crowdedBroker(r *Request) *Broker {
	if !slices.ContainsFunc(s.brokers, (*Broker).hasLine) {
		return nil
	}
	b := r.Broker()
	known := r.Err == nil
	r.Err = nil // the send finds the fault again
	if !known || !b.hasLine() {
		return nil
	}
	return b
}

// sendBroker returns the broker group of a send, or the first one if the send is going to fail for naming none.
func (r *Request) sendBroker() *Broker {
	b := r.Broker()
	r.Err = nil // the send finds the fault again
	return b
}

// makeLanes gives each broker group a lane and a line of its own, so that a slow group delays no other.
func (s *Server) makeLanes() {
	for _, b := range s.brokers {
		b.sends.lane = semaphore.NewWeighted(s.laneSize())
		b.sends.line.front, b.sends.line.room = make(chan struct{}, 1), syncx.NewWakeup()
	}
}

// laneSize divides half of the memory of requests among the lanes. A lane takes a larger body too, but only one.
func (s *Server) laneSize() int64 {
	return min(laneBytes, s.o.MaxMemory/int64(max(4, 2*len(s.brokers))))
}

// lanePlace is the room of a large body. Its methods may be called on nil.
type lanePlace struct {
	release func()
	slow    *time.Timer // calls release
}

// enterLane waits for room for a body, and returns nil if there is none in time.
func (b *Broker) enterLane(size int64, patience time.Duration) *lanePlace {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	lane := b.sends.lane
	if lane.Acquire(ctx, size) != nil {
		return nil
	}
	release := sync.OnceFunc(func() { lane.Release(size) })
	return &lanePlace{release, time.AfterFunc(arrivalTime, release)}
}

func (p *lanePlace) arrived() {
	if p != nil {
		p.slow.Reset(storeTime)
	}
}

func (p *lanePlace) leave() {
	if p != nil {
		p.slow.Stop()
		p.release()
	}
}
