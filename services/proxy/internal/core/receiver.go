package core

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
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

	c    *Core
	cost int64 // bytes of Core.Waiting; it holds them while parked
	end  time.Time
	place

	parked  bool
	wake    *grpcx.Wakeup
	until   time.Time
	refusal error // the answer after the pause
}

// Admit begins a receive whose request has so many bytes. The caller calls Done when it has answered.
func (c *Core) Admit(size int) *Receiver {
	c.receives.Add(1)
	return &Receiver{c: c, cost: ReceiveCost + int64(size)}
}

// Done ends the receive.
func (r *Receiver) Done() {
	r.unpark()
	r.c.lines.leave(&r.place, false)
	r.c.receives.Add(-1)
}

// Dismiss keeps the open receives of a member that leaves its group from asking again, by which they would join it.
func (c *Core) Dismiss(group, clientID string) {
	c.dismissedAt.Put(memberKey{group, clientID}, time.Now())
	c.lines.dismiss(group, clientID)
}

type memberKey struct{ group, client string }

// isDismissed reports whether the member has left its group since the receive began.
func (r *receive) isDismissed() bool {
	return r.c.dismissedAt.Get(memberKey{r.terms.Group, r.terms.ClientID}).After(r.began)
}

// Resumed reports whether the receive has been parked.
func (r *Receiver) Resumed() bool { return !r.until.IsZero() }

// Pause says for what a parked receive waits: until wake, which may be nil, is fired, or until a time.
func (r *Receiver) Pause() (wake *grpcx.Wakeup, until time.Time) { return r.wake, r.until }

// Crowded returns ErrFull if so many receives are at work, and not parked, that a new one must not begin.
func (r *Receiver) Crowded() error {
	if c := r.c; !r.Resumed() && c.receives.Load()-c.parked.Load() > 2*int64(c.o.MaxReceives)+spareRunning {
		c.Limits.Reach(LimitWaiting)
		return ErrFull
	}
	return nil
}

// beginPoll counts a poll if there is memory for it. Near the heap's limit the collector slows the polls down, and they
// would pile up until the process has no memory.
func (c *Core) beginPoll() bool {
	room := c.Waiting.withReserve() - c.Waiting.used.Load()
	if c.polls.Add(1) > max(leastPolls, room/pollCost) {
		c.polls.Add(-1)
		c.Limits.Reach(LimitWaiting)
		return false
	}
	return true
}

// poll receives without a wait.
func (c *Core) poll(ctx context.Context, terms Terms, named string) (Batch, error) {
	if !c.beginPoll() {
		return Batch{}, ErrFull
	}
	defer c.polls.Add(-1)
	return c.Receive(ctx, terms, named, 0)
}

// Receive is Core.Receive for a receive that may have to wait without a goroutine. After ErrParked the caller waits as
// Pause says, and calls it again. The wait of the first call counts.
func (r *Receiver) Receive(ctx context.Context, terms Terms, named string, wait time.Duration) (Batch, error) {
	c := r.c
	if !r.Resumed() {
		r.end = time.Now().Add(wait)
	}
	r.unpark()
	front, dismissed := c.lines.stopQueuing(&r.place)
	key := r.keyOf(terms, named)
	switch {
	case r.refusal != nil:
		return Batch{}, r.refusal
	case r.Resumed() && (dismissed || r.left() == 0):
		c.renewals.expect(key, time.Now())
		return Batch{}, ErrNoMessage
	case c.held.Load() >= c.mostHeld():
		return Batch{}, r.refuse(ctx, LimitSlowConsumers, "slow consumers hold the memory of this proxy; add proxies")
	}
	renews := !r.Resumed() && c.renewals.take(key, time.Now())
	if !front && r.left() > 0 {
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
		batch, err := c.poll(ctx, terms, named)
		if r.left() == 0 || ctx.Err() != nil || !errors.Is(err, ErrNoMessage) && !Outage(err) {
			return batch, err
		}
		if err := r.lineUp(ctx, key.lineKey); err != nil {
			return Batch{}, err
		}
	}
	batch, err := c.Receive(ctx, terms, named, r.left())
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

// mostHeld returns how many bytes of messages may wait for slow consumers. Half of that room is also the last fifth of
// the budget of what waits, as all budgets together would otherwise exceed the heap.
func (c *Core) mostHeld() int64 {
	if c.Waiting.used.Load() > c.Waiting.most/5*4 {
		return c.o.MaxHeld / 2
	}
	return c.o.MaxHeld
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
		return r.refuse(ctx, LimitWaiting, "too many receives wait at this proxy; add proxies, or give them more memory")
	case wake != nil:
		return r.park(ctx, wake, r.left())
	}
	c.Limits.Reach(LimitReceives)
	return r.park(ctx, nil, max(limitPause, time.Duration(c.parked.Load())*time.Second/pollsPerSecond))
}

// refuse keeps a receive for a moment before its refusal, with the reserve of the budget.
func (r *Receiver) refuse(ctx context.Context, at Limit, why string) error {
	c := r.c
	c.Limits.Reach(at)
	c.lines.leave(&r.place, false)
	if !c.Waiting.takeUpTo(r.cost, c.Waiting.withReserve()) {
		return ErrFull
	}
	r.refusal = errBusy.WithMsg("%s", why)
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
