package produce

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

const (
	// groupBytes bounds a group of several sends, so that its bytes stay in the CPU's cache.
	groupBytes = 256 << 10
	// enoughSends is the number of queued sends from which a link does not yield to gather more. A link that always
	// yielded would get one group done for each round of thousands of readers, and fall behind them.
	enoughSends = 64
	// One timer of a link looks for tries whose context has ended. It runs sweepDelay after a deadline, so that tries
	// share a sweep, and at least every sweepEvery, for those that were cancelled.
	sweepDelay, sweepEvery = 5 * time.Millisecond, 250 * time.Millisecond
)

var errWrongAnswer = errdefs.New(errdefs.Internal, "SEND_ANSWER_MALFORMED", "the storage's answer is malformed").
	WithRemedy("check that `storages` of the proxy names only Tandem's storages")

// storageLink is one session at one storage. Tries gather in its queue while its goroutine is busy with the last group.
// A disk that hangs holds only that goroutine. The queue is bounded by the memory that the proxy grants its requests.
type storageLink struct {
	linkKey
	cancel context.CancelCauseFunc // It fails all tries of the link with the cause.
	wake   syncx.Wakeup
	// progressed is called when the storage has confirmed a try, or has answered one too late.
	progressed func()
	// carrying is held from taking a group until that is passed on, so that groups keep their order.
	carrying sync.Mutex
	// carryAtOnce is forEachSendGroup for one group and a caller that must not wait. It reports whether it could pass
	// a group on just then. It is nil while the link has no such way.
	carryAtOnce atomic.Pointer[func() bool]

	mu            sync.Mutex
	lastTryNumber uint64 // It is the number of the last try.
	lastDropped   uint64 // It is the highest number of a try that has expired in the queue.
	queuedTries   []*Try
	sentTries     map[uint64]*Try
	gatherer      gatherer
	holdTimer     *time.Timer // It wakes the link when a hold runs out.
	expiryTimer   *time.Timer
	nextExpiry    time.Time // It is the deadline for which the sweeper is set, or zero.
	closeErr      error     // It says why the link takes no more tries.
}

// openLink returns a link, and calls run in a new goroutine. The link ends with the error of run.
func openLink(key linkKey, progressed func(), run func(context.Context, *storageLink) error) *storageLink {
	ctx, cancel := context.WithCancelCause(tracing.Untraced(context.Background()))
	l := &storageLink{
		linkKey: key, cancel: cancel, wake: syncx.NewWakeup(), progressed: progressed, sentTries: map[uint64]*Try{},
	}
	l.holdTimer = time.AfterFunc(longestHold, l.wake.Send)
	l.holdTimer.Stop()
	context.AfterFunc(ctx, func() { l.fail(context.Cause(ctx)) })
	go func() { cancel(run(ctx, l)) }()
	return l
}

// enqueue queues the tries that need not wait for an earlier put of their sender, and returns the others. The caller
// itself passes on a group that no further try is expected to join, because waking the link's goroutine would cost more.
func (l *storageLink) enqueue(tries []*Try) (others []*Try) {
	others, next := l.addToQueue(tries)
	if next == leaveLater {
		return others
	}
	if carry := l.carryAtOnce.Load(); next == leaveAtOnce && carry != nil && l.carrying.TryLock() {
		carried := (*carry)()
		if l.carrying.Unlock(); carried {
			return others
		}
	}
	l.wake.Send()
	return others
}

// departure says when the queued tries leave.
type departure int

const (
	leaveSoon   departure = iota // The link's goroutine takes them.
	leaveAtOnce                  // No further try is expected.
	leaveLater                   // They wait for further tries.
)

// addToQueue also says when the queued tries leave.
func (l *storageLink) addToQueue(tries []*Try) (others []*Try, _ departure) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closeErr != nil {
		return tries, leaveSoon
	}
	now := time.Now()
	for _, t := range tries {
		after, joined := t.orderTicket.Join(l.addr, l, l.lastTryNumber+1)
		if !joined {
			others = append(others, t)
			continue
		}
		l.lastTryNumber++
		t.setQueued(l.addr, l.lastTryNumber, after)
		l.queuedTries, t.send.Came = append(l.queuedTries, t), now
		l.scheduleExpiry(t.send.Deadline)
	}
	return others, l.nextDeparture(now)
}

// nextDeparture begins a hold if one is due. The caller holds the lock.
func (l *storageLink) nextDeparture(now time.Time) departure {
	wasHolding := l.gatherer.isHolding()
	switch {
	case l.gatherer.holds(l.queuedTries, len(l.sentTries), now):
		if !wasHolding {
			l.holdTimer.Reset(l.gatherer.patience)
		}
		return leaveLater
	case wasHolding, len(l.queuedTries) == 1 && len(l.sentTries) == 0:
		return leaveAtOnce
	}
	return leaveSoon
}

// forEachSendGroup passes on the queued tries, with their estimated bytes, until the link is closed or carry fails.
func (l *storageLink) forEachSendGroup(carry func(group []*sendgroup.Send, size int) error) error {
	var group []*sendgroup.Send
	for {
		<-l.wake
		l.mu.Lock()
		closed, busy, few := l.closeErr, len(l.sentTries) > 0 || len(group) > 1, len(l.queuedTries) < enoughSends
		next := l.nextDeparture(time.Now())
		l.mu.Unlock()
		if closed != nil {
			return closed
		}
		if next == leaveLater {
			continue
		}
		if busy && few && next == leaveSoon {
			runtime.Gosched() // The readers of other connections that are ready to run add their sends first.
		}
		var size int
		var err error
		l.carrying.Lock()
		if group, size = l.takeSendGroup(group[:0]); len(group) > 0 {
			err = carry(group, size)
		}
		if l.carrying.Unlock(); err != nil {
			return err
		}
		clear(group)
	}
}

// takeSendGroup moves the first tries of the queue into an empty group.
func (l *storageLink) takeSendGroup(group []*sendgroup.Send) (_ []*sendgroup.Send, size int) {
	var expired []*Try
	messages, now := 0, time.Now()
	l.mu.Lock()
	if l.gatherer.isHolding() {
		l.holdTimer.Stop()
		l.gatherer.release(l.queuedTries, now)
	}
	for _, t := range l.queuedTries {
		if l.failIfExpired(t) {
			expired = append(expired, t)
			continue
		}
		messages += len(t.send.Messages)
		if len(group) > 0 && (size+t.estimatedBytes > groupBytes || messages > sendgroup.MaxMessages) {
			l.wake.Send()
			break
		}
		if after := t.send.PredecessorNumber; after != 0 && after <= l.lastDropped {
			t.send.PredecessorNumber = t.orderTicket.Predecessor()
		}
		t.wasSent, t.sentAt, l.sentTries[t.send.Number] = true, now, t
		group, size = append(group, &t.send), size+t.estimatedBytes
	}
	l.queuedTries = slices.Delete(l.queuedTries, 0, len(group)+len(expired))
	l.mu.Unlock()
	notifyListeners(expired)
	return group, size
}

// failIfExpired fails a try if its context has ended, and reports that. The caller holds the lock.
//
// The storage would turn back the puts behind one that it has never seen. In an overload these would expire in their
// second wait, and turn back the next ones. So such a put leaves its line at once, unless its proxy may repeat it.
func (l *storageLink) failIfExpired(t *Try) bool {
	err := t.ctx.Err()
	if err == nil {
		return false
	}
	if t.err = asCallError(err); !t.wasSent && !t.send.Unrefusable {
		t.orderTicket.Drop()
		l.lastDropped = max(l.lastDropped, t.send.Number)
	}
	return true
}

// deliverOutcomes ends the tries that the storage has answered, unless they have expired.
func (l *storageLink) deliverOutcomes(outcomes []sendgroup.Outcome) {
	ended, progress := make([]*Try, 0, len(outcomes)), false
	l.mu.Lock()
	for _, o := range outcomes {
		t := l.sentTries[o.SendNumber]
		if t == nil {
			progress = true
			continue
		}
		delete(l.sentTries, o.SendNumber)
		t.results, t.err, t.timing = o.Results, o.Err, o.Timing
		if o.Err == nil && len(o.Results) != len(t.send.Messages) {
			t.err = errWrongAnswer
		}
		ended, progress = append(ended, t), progress || t.isConfirmed()
	}
	if len(ended) > 0 {
		now := time.Now()
		l.gatherer.answered(len(ended)+len(l.sentTries)+len(l.queuedTries), now.Sub(ended[0].sentAt), now)
		if l.gatherer.isHolding() && l.nextDeparture(now) != leaveLater {
			l.wake.Send()
		}
	}
	l.mu.Unlock()
	notifyListeners(ended)
	if progress {
		l.progressed()
	}
}

// scheduleExpiry schedules a search for expired tries just after a deadline. The caller holds the lock.
func (l *storageLink) scheduleExpiry(deadline time.Time) {
	if !l.nextExpiry.IsZero() && !deadline.Before(l.nextExpiry) {
		return
	}
	now := time.Now()
	if !l.nextExpiry.IsZero() && !l.nextExpiry.After(now) { // The sweep is about to run, and must not be put off.
		return
	}
	wait := min(max(deadline.Sub(now), 0), sweepEvery)
	if l.nextExpiry = now.Add(wait); l.expiryTimer == nil {
		l.expiryTimer = time.AfterFunc(wait+sweepDelay, l.expireTries)
	} else {
		l.expiryTimer.Reset(wait + sweepDelay)
	}
}

// awaitTry waits for the end of a try. When ctx ends, it has the sweeper expire that try.
func (l *storageLink) awaitTry(ctx context.Context, done tryWaiter) {
	select {
	case <-done:
	case <-ctx.Done():
		l.mu.Lock()
		l.scheduleExpiry(time.Now())
		l.mu.Unlock()
		<-done
	}
}

// expireTries ends the tries that have expired.
func (l *storageLink) expireTries() {
	var ended []*Try
	expires := func(t *Try) bool {
		if !l.failIfExpired(t) {
			l.scheduleExpiry(t.send.Deadline)
			return false
		}
		ended = append(ended, t)
		return true
	}
	l.mu.Lock()
	l.nextExpiry = time.Time{}
	maps.DeleteFunc(l.sentTries, func(_ uint64, t *Try) bool { return expires(t) })
	l.queuedTries = slices.DeleteFunc(l.queuedTries, expires)
	l.mu.Unlock()
	notifyListeners(ended)
}

// closeReason returns why the link takes no tries, or nil.
func (l *storageLink) closeReason() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closeErr
}

// close takes no more tries, and fails those that were not sent yet. The others still get their answers.
func (l *storageLink) close(cause error) {
	l.mu.Lock()
	ended := l.queuedTries
	l.queuedTries, l.closeErr = nil, cause
	l.mu.Unlock()
	l.wake.Send()
	for _, t := range ended {
		t.err = cause
	}
	notifyListeners(ended)
}

// fail closes the link and fails all its tries. The outcome of the sent ones is unknown, whatever the cause says.
func (l *storageLink) fail(cause error) {
	l.close(cause)
	l.mu.Lock()
	ended := slices.Collect(maps.Values(l.sentTries))
	clear(l.sentTries)
	l.mu.Unlock()
	for _, t := range ended {
		t.err, t.answerLost = cause, true
	}
	notifyListeners(ended)
}

// runInProcess hands the groups to the storage of this process.
func (l *storageLink) runInProcess(ctx context.Context, storage sendgroup.SessionOpener) error {
	session := storage.OpenSession(ctx, func(outcomes []sendgroup.Outcome) {
		if ctx.Err() == nil { // Otherwise the cause says more than the waits that it has ended.
			l.deliverOutcomes(outcomes)
		}
	})
	return l.forEachSendGroup(func(group []*sendgroup.Send, _ int) error {
		session.Append(group)
		return nil
	})
}
