package core

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// headStart is how long the first broker group of a receive is asked alone. It usually has messages, and what the
// others lease meanwhile would have to be given back.
const headStart = 100 * time.Millisecond

// pollReadTimeout is the time for reading what a poll has leased. A large message needs it on a thin link.
const pollReadTimeout = 5 * time.Second

// lateLeaseTimeout is how long a lease goes on that its receive no longer waits for. Its answer can queue behind
// messages on a full link, and what it has leased can be given back only when the answer has come.
const lateLeaseTimeout = 5 * time.Second

// pollAll returns the first batch that the broker groups have at once. They lease side by side but read in turn.
func (r *receive) pollAll(ctx context.Context, t *rotation, brokers []*route.Broker) (_ Batch, found bool) {
	ctx, endReads := context.WithCancel(ctx)
	defer endReads()
	turn := make(readTurn, 1)
	return t.firstBatch(ctx, brokers, func(ctx context.Context, b *route.Broker) (Batch, error) {
		var passTurn func()
		var began time.Time
		late := time.AfterFunc(pollTimeout, func() {
			b.RecordReceiveFailure()
			if len(turn) == 0 { // No other broker group is reading.
				endReads()
			}
		})
		defer late.Stop()
		poll := *r
		poll.request.BeginRead = func() (context.Context, context.CancelFunc) {
			late.Stop()
			if passTurn == nil {
				passTurn = turn.await(ctx)
			}
			began = time.Now()
			limit := pollReadTimeout
			if deadline, ok := ctx.Deadline(); ok {
				limit = min(limit, time.Until(deadline)*3/4)
			}
			read, cancel := context.WithTimeout(ctx, limit)
			return read, func() {
				cancel()
				late.Reset(pollTimeout) // If no message has matched the filter, another lease follows.
			}
		}
		// The lease does not end with ctx, as a cancelled lease could hide messages for 10 s.
		lease, cancel := context.WithTimeout(context.WithoutCancel(ctx), lateLeaseTimeout)
		defer cancel()
		batch, err := poll.at(lease, b, 0)
		if passTurn != nil && err != nil {
			passTurn()
			if avoidIfOvertaken(ctx, b, began) {
				err = context.DeadlineExceeded // So it earns no longer head start.
			}
		}
		return batch, err
	})
}

// consumerKey names one client in one subscription.
type consumerKey struct {
	Subscription
	client string
}

// rotation changes the broker group that serves a simple consumer first, so that a backlog at one does not starve the
// others. That cannot be left to the client: a lite consumer always names the first broker group. The methods may be
// called concurrently.
type rotation struct {
	mu   sync.Mutex
	last *route.Broker // It was first in the last receive; nil: there was none.
	// took is the duration of the last poll, for each broker group at which that poll has brought messages.
	took map[*route.Broker]time.Duration
}

// rotation returns the rotation of the receive's consumer. A lite consumer begins anywhere, because its first receive
// may be the only one that this proxy remembers.
func (r *receive) rotation() *rotation {
	key := consumerKey{r.terms.Subscription, r.terms.ClientID}
	t := r.c.rotations.Get(key)
	if t == nil {
		t = &rotation{}
		if r.terms.Lite != nil || r.c.liteGroups.Get(key.Subscription) {
			t.last = r.topic.QueueDatas[rand.IntN(len(r.topic.QueueDatas))].Broker
		}
		r.c.rotations.Put(key, t)
	}
	return t
}

// next rotates the broker groups, at least one, so that they begin with another one than last time.
func (t *rotation) next(brokers []*route.Broker) []*route.Broker {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := (slices.Index(brokers, t.last) + 1) % len(brokers)
	t.last = brokers[first]
	return slices.Concat(brokers[first:], brokers[:first])
}

// headStartOf returns how long a broker group is asked alone in its turn. One that is slow and has messages is awaited,
// as a faster one with a backlog would otherwise overtake it every time. The wait follows its last poll, so that a
// short delay does not make a later outage costly.
func (t *rotation) headStartOf(b *route.Broker) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(headStart, 2*t.took[b])
}

func (t *rotation) notePoll(b *route.Broker, took time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil && !errors.Is(err, context.Canceled) { // Only a poll that has leased messages is cancelled.
		delete(t.took, b)
		return
	}
	if t.took == nil {
		t.took = map[*route.Broker]time.Duration{}
	}
	t.took[b] = took
}

// firstBatch polls the first broker group, and all others side by side if that has nothing or is slow. It returns the
// first batch that comes, and gives later ones back.
func (t *rotation) firstBatch(
	ctx context.Context, brokers []*route.Broker, poll func(context.Context, *route.Broker) (Batch, error),
) (_ Batch, found bool) {
	if len(brokers) == 0 {
		return Batch{}, false
	}
	results, over := make(chan waitResult), make(chan struct{})
	defer close(over)
	begun := 0
	beginUpTo := func(n int) {
		for _, b := range brokers[begun:n] {
			go func() {
				began := time.Now()
				batch, err := poll(ctx, b)
				t.notePoll(b, time.Since(began), err)
				select {
				case results <- waitResult{batch: batch, err: err}:
				case <-over:
					if err == nil {
						batch.GiveBack()
					}
				}
			}()
		}
		begun = n
	}
	slow := time.NewTimer(t.headStartOf(brokers[0]))
	defer slow.Stop()
	beginUpTo(1)
	for ended := 0; ended < len(brokers); beginUpTo(len(brokers)) {
		select {
		case got := <-results:
			if got.err == nil {
				return got.batch, true
			}
			ended++
		case <-slow.C:
		case <-ctx.Done():
			return Batch{}, false
		}
	}
	return Batch{}, false
}
