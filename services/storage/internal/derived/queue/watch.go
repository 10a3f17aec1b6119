package queue

import (
	"slices"
	"sync"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// Watcher collects the queues whose Min or Max changes, so that its owner need not look at the idle ones. A slow owner
// holds up no writer, and each queue is listed once.
type Watcher struct {
	set  *Set
	news syncx.Wakeup // there may be changes

	mu      sync.Mutex
	changed []*Queue
	listed  map[*Queue]struct{}
	muted   map[mutedName]*Queue
}

type mutedName struct {
	topic string
	id    int32
}

// Watch returns a watcher of all changes from now on. The caller closes it.
func (s *Set) Watch() *Watcher {
	w := &Watcher{set: s, news: syncx.NewWakeup(), listed: map[*Queue]struct{}{}}
	w.muted = map[mutedName]*Queue{}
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

// notifyWatchers passes changes that readers can see already on to the watchers.
func (s *Set) notifyWatchers(changed ...*Queue) {
	s.watching.Lock()
	defer s.watching.Unlock()
	for _, w := range s.watchers {
		w.add(changed...)
	}
}

// add lists the queues that are not muted, and wakes the owner only for them.
func (w *Watcher) add(changed ...*Queue) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range changed {
		if _, listed := w.listed[q]; !listed && w.muted[mutedName{q.topic, q.id}] == nil {
			w.listed[q], w.changed = struct{}{}, append(w.changed, q)
		}
	}
	if len(w.changed) > 0 {
		w.news.Send()
	}
}

// Mute leaves out the changes of a queue that exists, until Unmute.
func (w *Watcher) Mute(topic string, id int32) {
	if q := w.set.Lookup(topic, id); q != nil && q.lite == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.muted[mutedName{q.topic, id}] = q
	}
}

// Unmute lists a muted queue, as it may have changed, and all its further changes.
func (w *Watcher) Unmute(topic string, id int32) {
	w.mu.Lock()
	q := w.muted[mutedName{topic, id}]
	delete(w.muted, mutedName{topic, id})
	w.mu.Unlock()
	if q != nil {
		w.add(q)
	}
}
