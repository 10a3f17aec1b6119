package sharedcall

import (
	"context"
	"sync"
	"time"
)

const (
	// mostRequests bounds the requests of one call.
	mostRequests = 128
	// longestGap is how long requests gather at most. Near the server, one call at a time then serves them all. Far
	// from it, calls overlap.
	longestGap = 5 * time.Millisecond
	// After a shared call, lingering requests gather for lingerFactor times its duration.
	lingerFactor = 2
)

// Calls gathers requests of the type Q, whose results have the type R. The zero value is ready.
type Calls[Q, R any] struct {
	// Linger makes calls fewer and larger, for requests that nobody waits for. It must be set before the first Join.
	Linger bool

	mu   sync.Mutex
	last *Call[Q, R] // It is the newest call, or nil.
}

// Call is one call, which the caller of its first request makes.
type Call[Q, R any] struct {
	// Further has the requests besides the first one. Their callers may have left.
	Further []Q

	isSealed bool // The lock of the Calls guards it, and Further until it is set.
	began    time.Time
	once     sync.Once
	answered chan struct{}

	// These may be read once answered is closed.
	results    []R
	answeredAt time.Time
}

// Join adds a request to the next call, which begins only afterwards. If Join returns that call, the caller makes it and
// must then use Answer. Otherwise Join returns the request's result, which is zero if there is none or ctx has ended.
func (cs *Calls[Q, R]) Join(ctx context.Context, request Q) (own *Call[Q, R], result R) {
	cs.mu.Lock()
	last := cs.last
	if last != nil && !last.isSealed && len(last.Further) < mostRequests-1 {
		index := len(last.Further)
		last.Further = append(last.Further, request)
		cs.mu.Unlock()
		return nil, last.awaitResult(ctx, index)
	}
	own = &Call[Q, R]{answered: make(chan struct{})}
	cs.last = own
	cs.mu.Unlock()
	if last != nil {
		last.awaitTurnAfter(cs.Linger)
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	own.isSealed, own.began = true, time.Now()
	return own, result
}

// awaitTurnAfter returns when the call after c may begin. A request that has come alone makes no later one linger.
func (c *Call[Q, R]) awaitTurnAfter(linger bool) {
	latest := time.Now().Add(longestGap)
	select {
	case <-c.answered:
		if linger && len(c.Further) > 0 {
			pause := lingerFactor * c.answeredAt.Sub(c.began)
			time.Sleep(min(time.Until(c.answeredAt.Add(min(pause, longestGap))), time.Until(latest))) //nolint:forbidigo // a gap
		}
	case <-time.After(longestGap):
	}
}

func (c *Call[Q, R]) awaitResult(ctx context.Context, index int) (result R) {
	select {
	case <-c.answered:
		if index < len(c.results) {
			return c.results[index]
		}
	case <-ctx.Done():
	}
	return result
}

// Answer gives the further requests their results, in their order. Only its first use has an effect.
func (c *Call[Q, R]) Answer(results []R) {
	c.once.Do(func() {
		c.results, c.answeredAt = results, time.Now()
		close(c.answered)
	})
}
