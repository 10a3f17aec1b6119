package core

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/proxy/internal/overload"
)

const (
	// ReceiveCost is what a parked receive holds beside its request: gRPC's stream and the client's headers, bytes.
	ReceiveCost = 8 << 10
	// limitPause is how long a receive is kept at a limit. Push consumers ask again 20 ms after TOO_MANY_REQUESTS.
	limitPause = time.Second
	// pollsPerSecond bounds the polls of the receives that have no place in a line.
	pollsPerSecond = 2000
	// spareRunning is how many receives may be at work beside twice MaxReceives.
	spareRunning = 4096
	// pollCost is what a receive holds while it polls: two more goroutines and a call, bytes.
	pollCost = 32 << 10
	// leastPolls is how many polls may be under way, however little memory is left.
	leastPolls = 1024
)

// Errors of a Receiver.
var (
	// ErrParked says that the receive goes on after the wait that Receiver.Pause describes.
	ErrParked = errors.New("the receive is parked")
	// ErrFull refuses a receive that cannot even be kept for a moment. Its client must pause by itself.
	ErrFull = errdefs.New(errdefs.ResourceExhausted, "TOO_MANY_RECEIVES",
		"the proxy has no memory for a further receive").WithRemedy("add proxies, or raise their memory limit")
)

// Receiver is one receive of a client, from its arrival to its answer. It is for one goroutine at a time.
type Receiver struct {
	// Queue is the queue that the client has named. It only tells the receives of one consumer apart.
	Queue int32

	c          *Core
	cost       int64 // bytes of Core.Waiting; it holds them while parked
	began, end time.Time
	place
	memory       receiveMemory
	awaitsMemory bool

	parked  bool
	wake    *grpcx.Wakeup
	until   time.Time
	refusal error // the answer after the pause
}

// Admit begins a receive whose request has so many bytes, for a client with a share of the memory for answers. The
// caller calls Done when it has answered.
func (c *Core) Admit(size int, share *overload.Share) *Receiver {
	c.receives.Add(1)
	return &Receiver{c: c, cost: ReceiveCost + int64(size), memory: receiveMemory{share: share, claimed: share.Reserve()}}
}

// Done ends the receive.
func (r *Receiver) Done() {
	r.unpark()
	r.memory.releaseClaimed()
	r.c.lines.leave(&r.place, false)
	r.c.receives.Add(-1)
}

// Dismiss keeps the open receives of a member that leaves its group from asking again, by which they would join it.
func (c *Core) Dismiss(group, clientID string) {
	c.dismissedAt.Put(memberKey{group, clientID}, time.Now())
	c.lines.dismiss(group, clientID)
}

type memberKey struct{ group, client string }

// isDismissed reports whether a member has left its group since a time.
func (c *Core) isDismissed(terms Terms, since time.Time) bool {
	return c.dismissedAt.Get(memberKey{terms.Group, terms.ClientID}).After(since)
}

// Resumed reports whether the receive has been parked.
func (r *Receiver) Resumed() bool { return !r.until.IsZero() }

// Pause says for what a parked receive waits: until wake, which may be nil, is fired, or until a time.
func (r *Receiver) Pause() (wake *grpcx.Wakeup, until time.Time) { return r.wake, r.until }

// Crowded returns ErrFull if so many receives are at work, and not parked, that a new one must not begin.
func (r *Receiver) Crowded() error {
	if c := r.c; !r.Resumed() && c.receives.Load()-c.parked.Load() > 2*int64(c.o.MaxReceives)+spareRunning {
		c.Limits.Reach(overload.LimitWaiting)
		return ErrFull
	}
	return nil
}

// waitingWithReserve returns an eighth more than the budget for what waits.
func (c *Core) waitingWithReserve() int64 { return c.Waiting.Size + c.Waiting.Size/8 }

// beginPoll counts a poll if there is memory for it. Near the heap's limit the collector slows the polls down, and they
// would pile up until the process has no memory.
func (c *Core) beginPoll() bool {
	room := c.waitingWithReserve() - c.Waiting.Used()
	if c.polls.Add(1) > max(leastPolls, room/pollCost) {
		c.polls.Add(-1)
		c.Limits.Reach(overload.LimitWaiting)
		return false
	}
	return true
}

// poll receives without a wait.
func (r *Receiver) poll(ctx context.Context, terms Terms, named string) (Batch, error) {
	defer r.memory.releaseClaimed()
	if !r.c.beginPoll() {
		return Batch{}, ErrFull
	}
	defer r.c.polls.Add(-1)
	return r.c.search(ctx, terms, &r.memory, named, 0)
}

// Receive waits for messages, and returns ErrNoMessage when the wait is over. It may have to wait without a goroutine:
// after ErrParked the caller waits as Pause says, and calls it again. The wait of the first call counts.
func (r *Receiver) Receive(ctx context.Context, terms Terms, named string, wait time.Duration) (Batch, error) {
	if !r.Resumed() {
		r.began = time.Now()
		r.end = r.began.Add(wait)
	}
	r.unpark()
	batch, err := r.resume(ctx, terms, named)
	if l := r.memory.lack.Swap(nil); l != nil && errors.Is(err, ErrNoMessage) {
		return Batch{}, r.awaitMemory(ctx, l)
	}
	return batch, err
}

// awaitMemory parks the receive until it has what it lacks. Even a receive without a wait gets a moment for that.
func (r *Receiver) awaitMemory(ctx context.Context, l *lack) error {
	if !r.c.Waiting.TakeUpTo(r.cost, r.c.waitingWithReserve()) {
		r.c.Limits.Reach(overload.LimitWaiting)
		return ErrFull
	}
	if earliest := r.began.Add(limitPause); r.end.Before(earliest) {
		r.end = earliest
	}
	wake := new(grpcx.Wakeup)
	r.awaitsMemory = true
	r.memory.await(l, wake.Fire)
	return r.park(ctx, wake, r.left())
}

// resume looks for messages, and else finds the receive a place to wait.
func (r *Receiver) resume(ctx context.Context, terms Terms, named string) (Batch, error) {
	c, hasClaimed := r.c, r.awaitsMemory
	r.awaitsMemory = false
	front, dismissed := c.lines.stopQueuing(&r.place)
	key := r.keyOf(terms, named)
	switch {
	case r.refusal != nil:
		return Batch{}, r.refusal
	case r.Resumed() && (dismissed || r.left() == 0), hasClaimed && (!r.memory.isGranted() || c.isDismissed(terms, r.began)):
		c.renewals.expect(key, time.Now())
		return Batch{}, ErrNoMessage
	}
	renews := !r.Resumed() && c.renewals.take(key, time.Now())
	if !front && !hasClaimed && r.left() > 0 { // Claimed memory must not be held during a wait for messages.
		// A receive for which there is no memory polls in any case, as it must not be refused if it has messages.
		// So does one in a shared line, whose front may belong to a member that gets no messages.
		mayQueue := renews && c.lines.has(key.lineKey) && c.Waiting.Take(r.cost)
		var wake *grpcx.Wakeup
		if front, wake = c.lines.enter(&r.place, key.lineKey, mayQueue); wake != nil {
			return Batch{}, r.park(ctx, wake, r.left())
		}
		if mayQueue {
			c.Waiting.Give(r.cost)
		}
	}
	if !front {
		batch, err := r.poll(ctx, terms, named)
		if r.left() == 0 || ctx.Err() != nil || r.memory.lack.Load() != nil || !errors.Is(err, ErrNoMessage) && !Outage(err) {
			return batch, err
		}
		if err := r.lineUp(ctx, key.lineKey); err != nil {
			return Batch{}, err
		}
	}
	batch, err := c.search(ctx, terms, &r.memory, named, r.left())
	c.lines.leave(&r.place, err == nil)
	return batch, err
}

func (r *Receiver) keyOf(terms Terms, named string) renewalKey {
	key := lineKey{Subscription: terms.Subscription, client: terms.ClientID, isLite: terms.Lite != nil}
	key.isLite = key.isLite || r.c.liteGroups.Get(terms.Subscription)
	if terms.Renew {
		key.broker = r.c.Broker(named)
	}
	if terms.AttemptID == "" {
		return renewalKey{lineKey: key}
	}
	return renewalKey{key, r.Queue}
}

func (r *Receiver) left() time.Duration { return max(time.Until(r.end), 0) }

// lineUp finds a place for a receive that has found no message. It returns nil if the place is in front.
func (r *Receiver) lineUp(ctx context.Context, key lineKey) error {
	c := r.c
	hasMemory := c.Waiting.Take(r.cost)
	front, wake := c.lines.enter(&r.place, key, hasMemory)
	switch {
	case front && hasMemory:
		c.Waiting.Give(r.cost)
		return nil
	case front:
		return nil
	case !hasMemory:
		return r.refuse(ctx)
	case wake != nil:
		return r.park(ctx, wake, r.left())
	}
	c.Limits.Reach(overload.LimitReceives)
	return r.park(ctx, nil, max(limitPause, time.Duration(c.parked.Load())*time.Second/pollsPerSecond))
}

// refuse keeps a receive for a moment before its refusal, with the reserve of the budget.
func (r *Receiver) refuse(ctx context.Context) error {
	c := r.c
	c.Limits.Reach(overload.LimitWaiting)
	c.lines.leave(&r.place, false)
	if !c.Waiting.TakeUpTo(r.cost, c.waitingWithReserve()) {
		return ErrFull
	}
	r.refusal = errBusy.WithMsg("too many receives wait at this proxy; add proxies, or give them more memory")
	return r.park(ctx, nil, limitPause)
}

// park needs the receive's cost to be taken. The pause leaves time for the answer before the deadline of ctx.
func (r *Receiver) park(ctx context.Context, wake *grpcx.Wakeup, pause time.Duration) error {
	if deadline, ok := ctx.Deadline(); ok {
		if last := deadline.Add(-min(answerTime, time.Until(deadline)/4)); last.Before(r.end) {
			r.end = last
		}
	}
	r.parked, r.wake, r.until = true, wake, r.end
	if pause < r.left() {
		r.until = time.Now().Add(pause)
	}
	r.c.parked.Add(1)
	return ErrParked
}

func (r *Receiver) unpark() {
	if r.parked {
		r.parked = false
		r.c.parked.Add(-1)
		r.c.Waiting.Give(r.cost)
	}
}
