package admin

import (
	"context"
	"maps"
	"sync"
	"time"
)

// probes runs the questions of Status, each at most once at a time. A question outlives the Status that has asked it:
// the next Status joins it, and does not wait again for a node that is known to be silent.
type probes struct {
	spawn func(func(context.Context))
	stop  func()

	mu     sync.Mutex // guards the following
	all    map[string]*probe
	closed bool
}

// probe is one question.
type probe struct {
	began time.Time
	late  bool          // the question before it was not answered in time
	done  chan struct{} // closed when the following are set
	value any
	err   error
	took  time.Duration
}

// forgetAfter is how long the outcome of a question is kept that is not asked again.
const forgetAfter = time.Minute

func (p *probes) open(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	p.all = map[string]*probe{}
	p.spawn = func(f func(context.Context)) { running.Go(func() { f(ctx) }) }
	p.stop = func() { cancel(); running.Wait() }
}

func (p *probes) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.stop()
}

func (q *probe) ended() bool {
	select {
	case <-q.done:
		return true
	default:
		return false
	}
}

// start asks a question unless it is under way; nil after close.
func (p *probes) start(key string, patience time.Duration, ask func(context.Context) (any, error)) *probe {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := p.all[key]
	switch {
	case p.closed:
		return nil
	case last != nil && !last.ended():
		return last
	}
	q := &probe{began: time.Now(), late: last != nil && last.err != nil && last.took > patience, done: make(chan struct{})}
	p.all[key] = q
	p.spawn(func(ctx context.Context) {
		q.value, q.err = ask(ctx)
		q.took = time.Since(q.began)
		close(q.done)
	})
	return q
}

// sweep forgets the questions about nodes that are gone.
func (p *probes) sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.all, func(_ string, q *probe) bool { return q.ended() && time.Since(q.began) > forgetAfter })
}

// await returns the answer to a question, or context.DeadlineExceeded once it is older than patience.
func await[T any](
	ctx context.Context, p *probes, key string, patience time.Duration, ask func(context.Context) (T, error),
) (none T, _ error) {
	q := p.start(key, patience, func(ctx context.Context) (any, error) { return ask(ctx) })
	if q == nil {
		return none, context.Canceled
	}
	if q.late {
		patience /= 10
	}
	ctx, cancel := context.WithDeadline(ctx, q.began.Add(patience))
	defer cancel()
	select {
	case <-q.done:
	case <-ctx.Done():
	}
	if !q.ended() {
		return none, context.DeadlineExceeded
	}
	value, _ := q.value.(T) // a key has one type
	return value, q.err
}
