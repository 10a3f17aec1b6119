package replication

import (
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/replication/acks"
)

const (
	// portionsPerSecond spreads the quota over the second, so that a live send waits behind few bytes on the link.
	portionsPerSecond = 100
	// burstsPerSecond lets a sender that wakes up late make up for a tenth of a second.
	burstsPerSecond = 10
	// longestHold is the time after which a session that is held back checks again whether its slave is needed.
	longestHold = 50 * time.Millisecond
	// confirmPatience is how long the other slaves may take for a confirmation before the quota ends.
	confirmPatience = 500 * time.Millisecond
	// demandLife is how long the number of slaves that a put has asked for counts as required.
	demandLife = 10 * time.Second
)

// Quota limits the rate to each slave that is at least FallBehindMax behind, unless a confirmation needs that slave.
// It is RocketMQ's FlowMonitor. The zero value limits nothing.
type Quota struct {
	// BytesPerSecond is maxHaTransferByteInSecond.
	BytesPerSecond int64
	// Required is the number of slaves that a put waits for by default. It is 0 for an ASYNC_MASTER.
	Required int
	// Writable reports whether the node accepts puts now. If it does not, they may be waiting for a change of the
	// master, and that for the copy.
	Writable func() bool
}

// demand remembers how many slaves the latest puts have asked for.
type demand struct {
	origin time.Time
	until  [acks.MaxSlaves + 1]atomic.Int64 // for each number of slaves, a time.Duration since origin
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

// ExplicitAcks is the Master for puts that name their own number of slaves.
type ExplicitAcks struct{ *Master }

// Acked is Master.Acked, and also ends the quota of the slaves that such puts need.
func (e ExplicitAcks) Acked(k int) *watermark.Mark {
	if e.o.Quota.BytesPerSecond > 0 {
		e.demand.note(k)
	}
	return e.Master.Acked(k)
}

// pacer applies the Quota to one session. Only the session's writer uses it.
type pacer struct {
	limiter *rate.Limiter
	portion int64 // bytes that are sent at once
	goal    int64 // the log's end at goalAt, which the other slaves have to confirm
	goalAt  time.Time
}

// newPacer returns nil if there is no quota.
func newPacer(bytesPerSecond int64, frame int) *pacer {
	if bytesPerSecond <= 0 {
		return nil
	}
	return &pacer{
		limiter: rate.NewLimiter(rate.Limit(bytesPerSecond), int(max(bytesPerSecond/burstsPerSecond, 1))),
		portion: min(max(bytesPerSecond/portionsPerSecond, 1), int64(frame)),
	}
}

// isLimited reports whether the quota applies to the session while the log ends at end.
func (s *session) isLimited(end int64) bool {
	o := &s.m.o
	return s.pacer != nil && end-s.out.Pos() >= o.FallBehindMax && o.Quota.Writable() && !s.isNeeded(end)
}

// isNeeded reports whether puts cannot be confirmed without this slave, which is not in sync. A frozen slave counts as
// in sync until its link times out, so the confirmations must also advance.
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
// quota is used up gets an empty frame. That frame keeps the link alive, and lets the slave measure the wait.
func (s *session) sendWithinQuota(n int64) error {
	limiter, from, now := s.pacer.limiter, s.out.Pos(), time.Now()
	n = min(n, s.pacer.portion)
	missing := float64(n) - limiter.TokensAt(now)
	if missing <= 0 {
		err := s.out.Send(n)
		limiter.ReserveN(now, int(s.out.Pos()-from)) // A frame ends with its file, so it may be shorter.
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
