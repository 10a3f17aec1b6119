package sharedcall

import (
	"context"
	"sync"
	"time"
)

const (
	// mostRequests bounds the requests of one call.
	mostRequests = 128
	// longestGap is how long requests gather at most while a call is under way. Near the server, one call at a time
	// then serves them all. Far from it, calls overlap.
	longestGap = 5 * time.Millisecond
)

// Calls gathers requests of the type Q, whose results have the type R. The zero value is ready.
type Calls[Q, R any] struct {
	mu   sync.Mutex
	last *Call[Q, R] // It is the newest call, or nil.
}

// Call is one call, which the caller of its first request makes.
type Call[Q, R any] struct {
	// Further has the requests besides the first one. Their callers may have left.
	Further []Q

	isSealed bool // The lock of the Calls guards it, and Further until it is set.
	once     sync.Once
	answered chan struct{}
	results  []R // It may be read once answered is closed.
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
		select {
		case <-last.answered:
		case <-time.After(longestGap):
		}
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	own.isSealed = true
	return own, result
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
		c.results = results
		close(c.answered)
	})
}
