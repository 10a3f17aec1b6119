package transport

import (
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
)

const (
	// maxIdleWorkers bounds the goroutines that wait for work. No budget counts their stacks.
	maxIdleWorkers = 256
	// workerIdleTimeout is how long a goroutine waits for work at most.
	workerIdleTimeout = time.Second
)

// workerPool reuses goroutines, as a new one needs a larger stack before it can carry out a request. The zero value is
// ready, and its methods may be called concurrently.
type workerPool struct {
	mu        sync.Mutex
	idle      []chan func() // the last one is used first, as its stack is most likely in the CPU's cache
	idleTimer *time.Timer   // runs stopIdle; nil while that is not scheduled
	stopped   bool
}

// run runs f at once, on an idle or a new goroutine.
func (w *workerPool) run(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := len(w.idle) - 1
	if last < 0 {
		go w.work(f)
		return
	}
	w.idle[last] <- f
	w.idle = w.idle[:last]
}

func (w *workerPool) work(f func()) {
	for next := make(chan func(), 1); f != nil; f = <-next {
		grpcx.GrowStack() // the collector shrinks the stacks of idle goroutines
		f()
		if !w.becomeIdle(next) {
			return
		}
	}
}

// becomeIdle reports whether a goroutine may wait for more work on that channel.
func (w *workerPool) becomeIdle(next chan func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped || len(w.idle) >= maxIdleWorkers {
		return false
	}
	if w.idleTimer == nil {
		w.idleTimer = time.AfterFunc(workerIdleTimeout, w.stopIdle)
	}
	w.idle = append(w.idle, next)
	return true
}

// stopIdle ends the goroutines that wait for work.
func (w *workerPool) stopIdle() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, next := range w.idle {
		close(next)
	}
	w.idle, w.idleTimer = nil, nil
}

// stop has each goroutine end when it has no work.
func (w *workerPool) stop() {
	w.mu.Lock()
	w.stopped = true
	w.mu.Unlock()
	w.stopIdle()
}
