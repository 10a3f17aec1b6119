package admission

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// Sender identifies a client's connection. It must be comparable, and a pointer costs no allocation.
type Sender any

// Queue counts the work that has entered a stage and not left it. Its methods may be called concurrently. While the
// stage keeps up, they take no lock.
type Queue struct {
	floor  int64
	target time.Duration

	entered, left, done atomic.Int64    // are totals of work.
	leftMark            *watermark.Mark // follows left.
	// watched says that the work under way has passed the floor, and that periods are being measured.
	watched atomic.Bool
	known   atomic.Bool // is estimate.isKnown.

	mu         sync.Mutex
	estimate   estimate
	began      time.Time   // is the start of the present period.
	present    observation // is that period so far. Its done is the total at the start.
	progressAt time.Time
	// nextTrial is when the queue of the overloaded stage may grow again, until a send is refused even so.
	nextTrial time.Time
	// shares has the work that each sender has entered while the queue was watched.
	shares map[Sender]int64
}

// NewQueue returns an empty queue. It always admits work up to the floor. While its stage is overloaded, it holds as
// much work as takes the target time.
func NewQueue(floor int64, target time.Duration) *Queue {
	return &Queue{floor: floor, target: target, leftMark: watermark.New(0), shares: map[Sender]int64{}}
}

// Request describes a send that has arrived.
type Request struct {
	Sender Sender
	Work   int64
	// TimeLeft is how long the send may still wait for its outcome.
	TimeLeft time.Duration
	// LacksMemory says that the sends under way hold all memory that they should.
	LacksMemory bool
}

// Verdict says what to do with a send.
type Verdict uint8

// Values of Verdict.
const (
	Admit Verdict = iota
	// Wait says that the send would be in time, but lacks memory. The caller calls AwaitRoom, and asks again.
	Wait
	// Refuse says that the stage is overloaded. The caller calls Refused, or treats the verdict as Wait.
	Refuse
)

func (q *Queue) underWay() int64 { return -q.left.Load() + q.entered.Load() }

// IsBusy reports whether the work under way has lately been above the floor. Otherwise Judge admits every send.
func (q *Queue) IsBusy() bool { return q.watched.Load() }

// IsCongested reports whether work has lately waited long for the stage. Otherwise Judge refuses nothing.
func (q *Queue) IsCongested() bool { return q.known.Load() }

// Judge decides on a send. It does not count the send.
func (q *Queue) Judge(r Request) Verdict {
	if !r.LacksMemory && !q.known.Load() {
		return Admit
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	underWay := q.underWay()
	if underWay <= q.floor {
		q.estimate = q.estimate.afterDrain(q.target, q.floor)
		q.endPeriodIfDue() // Without work, nothing else would end an overload.
		return Admit
	}
	own, senders := q.shares[r.Sender], int64(len(q.shares))
	if own == 0 {
		senders++
	}
	limit := underWay
	if q.estimate.inTime(underWay, r.TimeLeft) {
		if !r.LacksMemory || own+r.Work <= limit/senders/2 {
			return Admit
		}
		return Wait
	}
	if short := max(q.floor, q.estimate.workIn(min(q.target, r.TimeLeft/2))); !r.LacksMemory || short < limit {
		limit = short
	}
	switch longest := q.estimate.workIn(min(2*q.target, r.TimeLeft*7/10)); {
	case underWay < limit, own+r.Work <= limit/senders/2:
		return Admit
	case r.LacksMemory:
	case own < limit/senders && underWay < max(limit+limit/2, longest): // One send may exceed a share.
		return Admit
	case q.admitsOnTrial(underWay+r.Work < longest):
		return Admit
	}
	return Refuse
}

// admitsOnTrial reports whether an overloaded stage lets its queue grow by a send that fits into the longest one.
// Senders that repeat a refused send at once look like a far higher load than they are, and only their admission shows
// that. It needs the lock.
func (q *Queue) admitsOnTrial(fits bool) bool {
	now := time.Now()
	if now.Before(q.nextTrial) {
		return false
	}
	if !fits {
		q.nextTrial = now.Add(trialEvery)
	}
	return fits
}

// Refused counts the work of a send that was not let in.
func (q *Queue) Refused(work int64) {
	if q.known.Load() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.present.lost += work
	}
}

// HeldBack says that a sender waits outside of the queue, because the sends in it hold the memory.
func (q *Queue) HeldBack() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.present.heldBack = true
}

// AwaitRoom is HeldBack, and then waits until a part of the work has left, or until the deadline. It reports false
// when stop is closed, or the stage has made no progress for the time maxPause. Further waits are then of no use.
func (q *Queue) AwaitRoom(deadline time.Time, maxPause time.Duration, stop <-chan struct{}) bool {
	const part = 16 // Each waiter wakes this often while the whole queue is worked off.
	q.mu.Lock()
	q.present.heldBack = true
	stalledAt := q.progressAt.Add(maxPause)
	q.mu.Unlock()
	if time.Until(stalledAt) <= 0 || syncx.IsClosed(stop) {
		return false
	}
	if stalledAt.Before(deadline) {
		deadline = stalledAt
	}
	left := q.left.Load()
	_ = q.leftMark.WaitUntilOr(context.Background(), left+1+(q.entered.Load()-left)/part, deadline, stop)
	return true
}

// Entry is a send in a queue. The zero value is in none.
type Entry struct {
	sender Sender // is nil unless the work counts in the sender's share.
	work   int64
}

// Enter counts a send until Leave. The sender is nil for work that nobody could refuse.
func (q *Queue) Enter(sender Sender, work int64) Entry {
	if q.entered.Add(work)-q.left.Load() <= q.floor && !q.known.Load() {
		return Entry{work: work}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.watched.Swap(true) {
		q.progressAt = time.Now()
		q.beginPeriod(q.progressAt)
	}
	q.present.largest = max(q.present.largest, work)
	if sender != nil {
		q.shares[sender] += work
	}
	return Entry{sender, work}
}

// Outcome says how a send has left its queue.
type Outcome uint8

// Values of Outcome.
const (
	// Done says that the stage has carried the send out in time.
	Done Outcome = iota
	// Late says that the time of the send has run out.
	Late
	// Failed says that the send has failed for a reason other than the load.
	Failed
)

// Leave ends what Enter has begun.
func (q *Queue) Leave(e Entry, outcome Outcome) {
	switch outcome {
	case Done:
		q.done.Add(e.work)
	case Late:
		q.Refused(e.work)
	case Failed:
	}
	if e.sender != nil {
		q.mu.Lock()
		if q.shares[e.sender] -= e.work; q.shares[e.sender] == 0 {
			delete(q.shares, e.sender)
		}
		q.mu.Unlock()
	}
	q.leftMark.Advance(q.left.Add(e.work))
}

// Progressed says that the stage works, even if too late for the sends in it.
func (q *Queue) Progressed() {
	if q.watched.Load() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.progressAt = time.Now()
		q.endPeriodIfDue()
	}
}

// endPeriodIfDue needs the lock.
func (q *Queue) endPeriodIfDue() {
	now, o := time.Now(), q.present
	if o.took = now.Sub(q.began); o.took < period || !q.watched.Load() {
		return
	}
	q.beginPeriod(now)
	o.after, o.done = q.present.before, q.present.done-o.done
	q.estimate = q.estimate.after(o)
	q.known.Store(q.estimate.isKnown())
	q.watched.Store(q.estimate.isKnown() || o.after > 0)
}

// beginPeriod needs the lock.
func (q *Queue) beginPeriod(now time.Time) {
	q.began, q.present = now, observation{target: q.target, done: q.done.Load()}
	if underWay := q.underWay(); underWay > q.floor {
		q.present.before = underWay
	}
}
