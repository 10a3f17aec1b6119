package dedup

import (
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	// A put waits for the reading of earlier messages at most so long after a start, and after a window was set.
	startPatience, changePatience = time.Second, 100 * time.Millisecond
	// farBehind is the lag, bytes, from which on it pays to search for the first record that is in a window.
	farBehind = 2 * saveBytes
)

// Windows are the windows of all topics that have one. A value never changes.
type Windows struct {
	ByTopic map[string]time.Duration
	// Since is when a topic got its window, ms. Earlier messages do not count: they may be of a topic that was deleted.
	Since map[string]int64
	// Provisional says that the topic table is not known yet.
	Provisional bool
}

func longest(windows map[string]time.Duration) (d time.Duration) {
	for _, window := range windows {
		d = max(d, window)
	}
	return d
}

// window finds the records of the topics that have a window by their identity. Only the log fills it: it has the
// records before head, except for those that back has for a topic whose window is new or longer.
type window struct {
	log        reader
	dispatched func() int64
	hash       func([]byte) uint64
	settled    atomic.Pointer[Windows] // those for which no earlier message is missing
	puts       atomic.Bool             // a put has come since the last look

	mu       sync.Mutex // held from the search for a first copy to the append
	table    *table
	files    *files
	windows  *Windows                 // nil: nothing is loaded
	covered  map[string]time.Duration // what is complete without back; replaced, never changed
	seed     uint64
	head     int64
	last     anchor // of the record before head
	back     span
	patience time.Time // until when a put waits for back
	evicted  anchor    // of the record at table.evicted
	identity []byte
}

// adopt makes these the windows in force.
func (w *window) adopt(windows *Windows, now time.Time) {
	if w.windows == windows {
		return
	}
	patience := changePatience
	switch {
	case len(windows.ByTopic) == 0:
		w.unload()
		if !windows.Provisional {
			w.files.removeAll()
		}
		w.windows = windows
		return
	case w.windows == nil || len(w.windows.ByTopic) == 0:
		if w.windows == nil || w.windows.Provisional {
			patience = startPatience
		}
		w.load(now.Unix())
	}
	covered := map[string]time.Duration{}
	var missing time.Duration
	for topic, d := range windows.ByTopic {
		if covered[topic] = min(d, w.covered[topic]); covered[topic] < d {
			missing = max(missing, min(d, now.Sub(time.UnixMilli(windows.Since[topic]))), time.Millisecond)
		}
	}
	w.windows, w.covered, w.back = windows, covered, span{}
	if missing > 0 {
		w.back, w.patience = span{w.log.since(now.Add(-missing).UnixMilli()), w.head}, now.Add(patience)
	}
	w.settle()
}

// settle notes that all windows are complete, if they are.
func (w *window) settle() {
	if w.back.done() {
		w.covered = w.windows.ByTopic
		w.settled.Store(w.windows)
	}
}

// load takes what the files have. Without them it begins at the end of the log, and covers nothing.
func (w *window) load(now int64) {
	saved, ok := w.files.load(w.table, now, w.fits)
	if !ok {
		saved = state{seed: rand.Uint64(), head: min(w.dispatched(), w.log.End())}
	}
	w.seed, w.head, w.last, w.covered = saved.seed, saved.head, saved.last, saved.covered
	w.table.evicted = max(w.table.evicted, saved.evicted)
	// After the bound on memory was raised, what it has evicted is read from the log again.
	if w.table.used < w.table.capacity()*3/4 {
		age := time.Duration(now-w.log.anchorAt(w.table.evicted).stored/1000) * time.Second
		if w.table.evicted > 0 && age <= longest(w.covered) {
			w.covered = nil
		}
		w.table.evicted = 0
	}
}

// fits reports whether the log still has the last record of a state, or has dropped it with its oldest files.
func (w *window) fits(s state) bool {
	return s.head <= w.log.End() && (w.log.anchorAt(s.last.offset) == s.last || s.last.offset < w.log.FirstOffset())
}

// unload forgets everything that is in memory.
func (w *window) unload() {
	w.table.clear()
	w.files.pending = nil
	w.windows, w.covered, w.head, w.last, w.back, w.evicted = nil, nil, 0, anchor{}, span{}, anchor{}
	w.settled.Store(nil)
}

// readHead reads a part of the log between head and end, and reports whether more is left.
func (w *window) readHead(end int64, now time.Time) (more bool) {
	if end-w.head > farBehind {
		w.head = max(w.head, min(w.log.since(now.Add(-longest(w.windows.ByTopic)).UnixMilli()), end))
	}
	if w.head >= end {
		return false
	}
	w.head, more = w.log.scan(span{w.head, end}, func(v *record.View) {
		w.last = anchorOf(v)
		w.take(v, now.Unix(), nil)
	})
	return more && w.head < end
}

// readBack reads a part of back, and reports whether more is left.
func (w *window) readBack(now time.Time) (more bool) {
	if w.back.done() {
		return false
	}
	w.back.pos, more = w.log.scan(w.back, func(v *record.View) {
		if v.PhysicalOffset >= w.last.offset {
			w.last = anchorOf(v)
		}
		w.take(v, now.Unix(), w.covered)
	})
	w.settle()
	return more && !w.back.done()
}

// take adds a record of the log if it is in a window that is longer than the topic's window in known.
func (w *window) take(v *record.View, now int64, known map[string]time.Duration) {
	if isHalf(v) {
		return
	}
	topic := sentTo(v)
	if d := w.windows.ByTopic[string(topic)]; d > known[string(topic)] && expiry(v, d) >= now {
		w.add(w.hashOf(topic, v), v, d, now)
	}
}

func expiry(v *record.View, window time.Duration) int64 {
	return (v.StoreTimestamp + window.Milliseconds()) / 1000
}

func (w *window) add(hash uint64, v *record.View, window time.Duration, now int64) {
	e := newEntry(hash, expiry(v, window), v.PhysicalOffset)
	w.table.add(e, now)
	w.files.note(e, expiry(v, window))
}

// hashOf hashes the identity of a send. The seed keeps producers from choosing messages that collide.
func (w *window) hashOf(topic []byte, v *record.View) uint64 {
	w.identity, _ = appendIdentity(binary.BigEndian.AppendUint64(w.identity[:0], w.seed), topic, v)
	return w.hash(w.identity)
}

// counts reports whether a record of a topic is in its window. One from the future counts only as far as one from the
// past does: the clock was set back.
func (w *window) counts(topic string, first *record.View, now time.Time) bool {
	return first.StoreTimestamp >= w.windows.Since[topic] &&
		now.Sub(time.UnixMilli(first.StoreTimestamp)).Abs() <= w.windows.ByTopic[topic]
}

// save begins a file if one is due, or if any would have news. It returns what writes it, or nil.
func (w *window) save(now int64, always bool) (write func() error) {
	s := state{seed: w.seed, head: w.head, last: w.last, evicted: w.table.evicted, covered: w.covered}
	was := w.files.saved
	if w.last == (anchor{}) || maps.Equal(s.covered, was.covered) && !w.files.due(s.head) &&
		(!always || s.head == was.head && len(w.files.pending) == 0) {
		return nil
	}
	return w.files.begin(s, now)
}

// status describes the window.
func (w *window) status(now time.Time) Status {
	if w.evicted.offset != w.table.evicted {
		w.evicted = anchor{offset: w.table.evicted, stored: w.log.anchorAt(w.table.evicted).stored}
	}
	s := Status{Messages: w.table.used, Memory: w.table.slots * entrySize}
	if age := now.Sub(time.UnixMilli(w.evicted.stored)); age < longest(w.windows.ByTopic) {
		s.ShortenedTo = max(age, time.Millisecond)
	}
	return s
}
