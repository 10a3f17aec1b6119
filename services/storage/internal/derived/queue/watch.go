package queue

import (
	"slices"
	"sync"
)

// Watcher collects the queues whose Min or Max changes, so that its owner need not look at the idle ones. A slow owner
// holds up no writer, and each queue is listed once.
type Watcher struct {
	set  *Set
	news chan struct{} // capacity 1: there may be changes

	mu      sync.Mutex
	changed []*Queue
	listed  map[*Queue]struct{}
}

// Watch returns a watcher of all changes from now on. The caller closes it.
func (s *Set) Watch() *Watcher {
	w := &Watcher{set: s, news: make(chan struct{}, 1), listed: map[*Queue]struct{}{}}
	s.watching.Lock()
	defer s.watching.Unlock()
	s.watchers = append(s.watchers, w)
	return w
}

// Close ends the watcher.
func (w *Watcher) Close() {
	s := w.set
	s.watching.Lock()
	defer s.watching.Unlock()
	s.watchers = slices.DeleteFunc(s.watchers, func(other *Watcher) bool { return other == w })
}

// News is ready when Take may have something.
func (w *Watcher) News() <-chan struct{} { return w.news }

// Take appends the queues that have changed since its last call.
func (w *Watcher) Take(to []*Queue) []*Queue {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range w.changed {
		delete(w.listed, q)
	}
	to, w.changed = append(to, w.changed...), w.changed[:0]
	return to
}

// announce passes changes that readers can see already on to the watchers.
func (s *Set) announce(changed ...*Queue) {
	s.watching.Lock()
	defer s.watching.Unlock()
	for _, w := range s.watchers {
		w.mu.Lock()
		for _, q := range changed {
			if _, listed := w.listed[q]; !listed {
				w.listed[q], w.changed = struct{}{}, append(w.changed, q)
			}
		}
		w.mu.Unlock()
		select {
		case w.news <- struct{}{}:
		default:
		}
	}
}
