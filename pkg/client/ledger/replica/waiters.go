package replica

import (
	"bytes"
	"sync"
)

// outcome is what became of a command or of a mark.
type outcome struct {
	result []byte        // It is a command's result.
	file   *snapshotFile // It is a mark's snapshot, which the waiting call closes.
	err    error
}

// forCaller returns a result that the caller may change. An empty result is nil at every replica.
func (o outcome) forCaller() ([]byte, error) {
	if len(o.result) == 0 {
		return nil, o.err
	}
	return bytes.Clone(o.result), o.err
}

// waiter is shared by the calls that wait for the same entry.
type waiter struct {
	settled chan struct{}
	outcome outcome // It may be read once settled is closed.
	calls   int
}

func (w *waiter) isSettled() bool {
	select {
	case <-w.settled:
		return true
	default:
		return false
	}
}

// waiters hands outcomes from the goroutine of Run to the calls that wait for them. The zero value is usable.
type waiters[K comparable] struct {
	mu  sync.Mutex
	all map[K]*waiter
}

// join must be called before the entry is appended, and leave when the call ends.
func (ws *waiters[K]) join(key K) *waiter {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.all[key]
	if w == nil {
		if ws.all == nil {
			ws.all = map[K]*waiter{}
		}
		w = &waiter{settled: make(chan struct{})}
		ws.all[key] = w
	}
	w.calls++
	return w
}

func (ws *waiters[K]) leave(key K, w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w.calls--; w.calls == 0 && ws.all[key] == w {
		delete(ws.all, key)
	}
}

// settle reports whether a call was waiting.
func (ws *waiters[K]) settle(key K, o outcome) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return ws.settleLocked(key, o)
}

// settleAll settles each waiter for which judge has an outcome.
func (ws *waiters[K]) settleAll(judge func(K) (outcome, bool)) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for key := range ws.all {
		if o, ok := judge(key); ok {
			ws.settleLocked(key, o)
		}
	}
}

func (ws *waiters[K]) settleLocked(key K, o outcome) bool {
	w := ws.all[key]
	if w == nil {
		return false
	}
	delete(ws.all, key)
	w.outcome = o
	close(w.settled)
	return true
}
