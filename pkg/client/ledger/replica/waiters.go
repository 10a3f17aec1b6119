package replica

import (
	"bytes"
	"maps"
	"slices"
	"sync"
)

// outcome is what became of a command.
type outcome struct {
	result []byte
	err    error
}

// forCaller returns a result that the caller may change. An empty result is nil at every replica.
func (o outcome) forCaller() ([]byte, error) {
	if len(o.result) == 0 {
		return nil, o.err
	}
	return bytes.Clone(o.result), o.err
}

// savedSnapshot is what became of a mark.
type savedSnapshot struct {
	token    token
	file     *snapshotFile // The call that has appended the mark closes it.
	checksum *checksum     // It is nil in format 1.
	err      error
}

// markWaiter is a call that has appended a mark.
type markWaiter struct {
	done  chan struct{}
	saved savedSnapshot // It may be read once done is closed.
}

// markWaiters hands snapshots to the calls that wait for them. The zero value is usable.
type markWaiters struct {
	mu  sync.Mutex
	all map[token]*markWaiter
}

// join must be called before the mark is appended. The call must end with settle.
func (ws *markWaiters) join(t token) *markWaiter {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.all == nil {
		ws.all = map[token]*markWaiter{}
	}
	ws.all[t] = &markWaiter{done: make(chan struct{})}
	return ws.all[t]
}

// settle reports whether a call was waiting.
func (ws *markWaiters) settle(t token, saved savedSnapshot) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.all[t]
	if w != nil {
		delete(ws.all, t)
		w.saved = saved
		close(w.done)
	}
	return w != nil
}

func (ws *markWaiters) failAll(err error) {
	ws.mu.Lock()
	waiting := slices.Collect(maps.Keys(ws.all))
	ws.mu.Unlock()
	for _, t := range waiting {
		ws.settle(t, savedSnapshot{err: err})
	}
}
