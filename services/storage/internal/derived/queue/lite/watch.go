package lite

import (
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// maxPendingNames bounds the names that wait in a Watcher.
const maxPendingNames = 1 << 21

// ErrBehind ends a watch whose owner does not take the changes.
var ErrBehind = errdefs.New(errdefs.Aborted, "WATCH_BEHIND", "too many lite topics have changed since the last answer").
	WithRemedy("watch again")

// Watcher collects the names of the queues that begin, change or end. Its fields are guarded by Table.mu.
type Watcher struct {
	t       *Table
	news    syncx.Wakeup
	changed []string
	listed  map[string]struct{}
}

// Watch returns a watcher of all changes from now on. The caller closes it.
func (t *Table) Watch() *Watcher {
	w := &Watcher{t: t, news: syncx.NewWakeup(), listed: map[string]struct{}{}}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watchers = append(t.watchers, w)
	return w
}

// Close ends the watcher.
func (w *Watcher) Close() {
	w.t.mu.Lock()
	defer w.t.mu.Unlock()
	w.t.watchers = slices.DeleteFunc(w.t.watchers, func(other *Watcher) bool { return other == w })
}

// News is ready when Take may have something.
func (w *Watcher) News() <-chan struct{} { return w.news }

// Take returns the names that have changed since its last call, each once.
func (w *Watcher) Take() ([]string, error) {
	const keptRoom = 64
	w.t.mu.Lock()
	defer w.t.mu.Unlock()
	names := w.changed
	if len(names) >= maxPendingNames {
		return nil, ErrBehind
	}
	if w.changed = nil; len(names) > keptRoom {
		w.listed = map[string]struct{}{}
	}
	clear(w.listed)
	return names, nil
}

func (w *Watcher) add(name string) {
	if _, listed := w.listed[name]; listed || len(w.changed) >= maxPendingNames {
		return
	}
	w.listed[name], w.changed = struct{}{}, append(w.changed, name)
	w.news.Send()
}
