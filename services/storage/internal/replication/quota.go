package replication

import (
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/replication/acks"
)

const (
	// portionsPerSecond spreads the quota evenly over each second, so that other traffic on the same network link never
	// waits behind a large burst.
	portionsPerSecond = 100
	// burstsPerSecond sets the burst of the quota to a tenth of a second's bytes, so that a sender that wakes up late
	// can make up for the lost time.
	burstsPerSecond = 10
	// longestHold is the longest time for which a session waits for its quota before it checks again whether puts need
	// its slave.
	longestHold = 50 * time.Millisecond
	// confirmPatience is how long the other slaves may take to confirm the log before the quota is lifted.
	confirmPatience = 500 * time.Millisecond
	// demandLife is how long the master remembers that a put has asked for a certain number of slaves. During that
	// time, the quota does not slow down a slave that is needed to reach that number.
	demandLife = 10 * time.Second
)

// Quota limits the rate to each slave that is at least FallBehindMax behind, unless puts cannot be confirmed without
// that slave. It corresponds to RocketMQ's FlowMonitor. The zero value limits nothing.
type Quota struct {
	// BytesPerSecond is the highest rate to one slave (RocketMQ's maxHaTransferByteInSecond).
	BytesPerSecond int64
	// Required is the number of slaves that a put waits for by default. It is 0 for an ASYNC_MASTER.
	Required int
	// Writable reports whether the node accepts puts now. If it does not, the quota is lifted, because producers may be
	// waiting for a new master that must first copy this node's log.
	Writable func() bool
}

// demand remembers how many slaves recent puts have asked for.
type demand struct {
	origin time.Time
	// until[k] is the time until which the master remembers that a put has asked for k slaves. It is stored as a
	// time.Duration since origin.
	until [acks.MaxSlaves + 1]atomic.Int64
}

func (d *demand) note(slaves int) {
	d.until[min(slaves, acks.MaxSlaves)].Store(int64(time.Since(d.origin) + demandLife))
}

func (d *demand) highest(now time.Time) int {
	slaves, age := acks.MaxSlaves, int64(now.Sub(d.origin))
	for slaves > 0 && d.until[slaves].Load() <= age {
		slaves--
	}
	return slaves
}

// ExplicitAcks wraps the Master for puts that specify how many slaves must confirm them.
type ExplicitAcks struct{ *Master }

// Acked is like Master.Acked. It also records that puts need k slaves, which lifts the quota while fewer than k slaves
// keep up.
func (e ExplicitAcks) Acked(k int) *watermark.Mark {
	if e.o.Quota.BytesPerSecond > 0 {
		e.demand.note(k)
	}
	return e.Master.Acked(k)
}

// pacer applies the Quota to one session. Only the session's writer uses it.
type pacer struct {
	limiter *rate.Limiter
	// portion is the most bytes that are sent at once.
	portion int64
	// goal is the offset that the required slaves have to confirm next. It was the end of the log at the time goalAt.
	// Once they have confirmed it, both fields get the current values, so an old goalAt shows that confirmations have
	// stalled.
	goal   int64
	goalAt time.Time
}

// newPacer creates the pacer of a session. It returns nil if there is no quota.
func newPacer(bytesPerSecond int64, frame int) *pacer {
	if bytesPerSecond <= 0 {
		return nil
	}
	return &pacer{
		limiter: rate.NewLimiter(rate.Limit(bytesPerSecond), int(max(bytesPerSecond/burstsPerSecond, 1))),
		portion: min(max(bytesPerSecond/portionsPerSecond, 1), int64(frame)),
	}
}

// isLimited reports whether the quota applies to the session now. end is the end of the log.
func (s *session) isLimited(end int64) bool {
	o := &s.m.o
	return s.pacer != nil && end-s.out.Pos() >= o.FallBehindMax && o.Quota.Writable() && !s.isNeeded(end)
}

// isNeeded reports whether puts cannot be confirmed without this slave, which is far behind. That is the case if too
// few slaves are in sync, or if confirmations have stalled. The second test is needed because a frozen slave counts as
// in sync until its connection times out.
func (s *session) isNeeded(end int64) bool {
	m, p, now := s.m, s.pacer, time.Now()
	required := m.demand.highest(now)
	if !m.Pair().Alone() {
		required = max(required, m.o.Quota.Required)
	}
	if !s.Counts || required == 0 {
		return false
	}
	if m.Acked(required).Load() >= p.goal {
		p.goal, p.goalAt = end, now
	}
	return m.InSync() < required || now.Sub(p.goalAt) > confirmPatience
}

// sendWithinQuota sends a portion of the next n bytes, or waits a moment for the quota. As in RocketMQ, a slave whose
// quota is used up gets an empty frame. That frame keeps the link alive, and a slave that is behind counts the
// following pause as a wait for the quota.
func (s *session) sendWithinQuota(n int64) error {
	limiter, from, now := s.pacer.limiter, s.out.Pos(), time.Now()
	n = min(n, s.pacer.portion)
	missing := float64(n) - limiter.TokensAt(now)
	if missing <= 0 {
		err := s.out.Send(n)
		limiter.ReserveN(now, int(s.out.Pos()-from)) // Fewer than n bytes are sent at the end of a file.
		return err
	}
	if err := s.out.Heartbeat(); err != nil {
		return err
	}
	refill := time.Duration(missing / float64(limiter.Limit()) * float64(time.Second))
	select {
	case <-time.After(min(refill+time.Millisecond, longestHold, s.m.o.Heartbeat)):
	case <-s.wake.Done():
	}
	return nil
}
