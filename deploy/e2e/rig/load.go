package rig

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// Load is the goroutines that work beside a scene, such as producers, readers and watchers. The zero value is ready.
// One goroutine directs it.
type Load struct {
	workers  sync.WaitGroup
	cancels  []context.CancelFunc
	stopping atomic.Bool
}

// Go starts a worker. Its context ends with ctx, and at Cancel.
func (l *Load) Go(ctx context.Context, work func(context.Context)) {
	ctx, cancel := context.WithCancel(ctx)
	l.cancels = append(l.cancels, cancel)
	l.workers.Go(func() { work(ctx) })
}

// Repeat starts a worker that calls step again and again, with a pause after each call, until the load ends.
func (l *Load) Repeat(ctx context.Context, pause time.Duration, step func(context.Context)) {
	l.Go(ctx, func(ctx context.Context) {
		for !l.Ended(ctx) {
			step(ctx)
			backoff.Sleep(ctx, pause)
		}
	})
}

// Ended reports whether the worker with this context is to begin nothing more.
func (l *Load) Ended(ctx context.Context) bool { return l.stopping.Load() || ctx.Err() != nil }

// Stop ends the load and waits for the workers. Calls that are under way get their answers.
func (l *Load) Stop() {
	l.stopping.Store(true)
	l.workers.Wait()
	l.Cancel()
}

// Cancel ends the load at once and waits for the workers.
func (l *Load) Cancel() {
	for _, cancel := range l.cancels {
		cancel()
	}
	l.workers.Wait()
}

// Meter counts the events of a load, such as acknowledgements. The zero value is ready for concurrent use.
type Meter struct {
	mu   sync.Mutex
	last time.Time
	seen Progress
}

// Progress is what a Meter has seen.
type Progress struct {
	Events   int
	Pause    time.Duration // the longest between two events
	PauseEnd time.Time
}

// Mark notes an event.
func (m *Meter) Mark() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endPause()
	m.seen.Events++
}

func (m *Meter) endPause() {
	now := time.Now()
	if pause := now.Sub(m.last); !m.last.IsZero() && pause > m.seen.Pause {
		m.seen.Pause, m.seen.PauseEnd = pause, now
	}
	m.last = now
}

// Progress returns what the meter has seen so far.
func (m *Meter) Progress() Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.seen
}

// Reset returns the progress, in which a pause that lasts until now counts too, and begins anew.
func (m *Meter) Reset() (seen Progress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endPause()
	seen, m.seen = m.seen, Progress{}
	return seen
}
