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
	waitAfterStart, waitAfterChange = time.Second, 100 * time.Millisecond
	// farBehind is the lag in bytes beyond which it pays to search for the first record that is in a window.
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

func longestWindow(windows map[string]time.Duration) (d time.Duration) {
	for _, window := range windows {
		d = max(d, window)
	}
	return d
}

// window finds the records of the topics that have a deduplication window by their identity. It is filled from the log
// up to head. If a topic's window is new or longer, its records in backfill are still missing.
type window struct {
	log        logReader
	dispatched func() int64
	hash       func([]byte) uint64
	complete   atomic.Pointer[Windows] // the windows for which no earlier message is missing
	sawPut     atomic.Bool             // a put has come since Run last checked

	mu        sync.Mutex // held from the search for a first copy to the append
	table     *table
	files     *windowFiles
	windows   *Windows                 // nil: nothing is loaded
	covered   map[string]time.Duration // the lengths that are complete without backfill; never changed in place
	seed      uint64
	head      int64
	last      recordIdentity // identifies the record before head
	backfill  logRange
	waitUntil time.Time      // until when a put waits for the backfill
	evicted   recordIdentity // identifies the record at table.evictedBelow
	identity  []byte
}

// configure applies the topics' current windows.
func (w *window) configure(windows *Windows, now time.Time) {
	if w.windows == windows {
		return
	}
	timeout := waitAfterChange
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
			timeout = waitAfterStart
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
	w.windows, w.covered, w.backfill = windows, covered, logRange{}
	if missing > 0 {
		w.backfill, w.waitUntil = logRange{w.log.offsetAtTime(now.Add(-missing).UnixMilli()), w.head}, now.Add(timeout)
	}
	w.finishBackfill()
}

// finishBackfill records that all windows are complete, if the backfill is done.
func (w *window) finishBackfill() {
	if w.backfill.done() {
		w.covered = w.windows.ByTopic
		w.complete.Store(w.windows)
	}
}

// load takes what the files have. Without them it begins at the end of the log, and covers nothing.
func (w *window) load(now int64) {
	saved, ok := w.files.load(w.table, now, w.matchesLog)
	if !ok {
		saved = fileHeader{seed: rand.Uint64(), head: min(w.dispatched(), w.log.End())}
	}
	w.seed, w.head, w.last, w.covered = saved.seed, saved.head, saved.last, saved.covered
	w.table.evictedBelow = max(w.table.evictedBelow, saved.evicted)
	// After the bound on memory was raised, what it has evicted is read from the log again.
	if w.table.used < w.table.capacity()*3/4 {
		age := time.Duration(now-w.log.identityAt(w.table.evictedBelow).storeTime/1000) * time.Second
		if w.table.evictedBelow > 0 && age <= longestWindow(w.covered) {
			w.covered = nil
		}
		w.table.evictedBelow = 0
	}
}

// matchesLog reports whether the log still has the record that a header names, or has dropped it with its oldest files.
func (w *window) matchesLog(s fileHeader) bool {
	return s.head <= w.log.End() && (w.log.identityAt(s.last.offset) == s.last || s.last.offset < w.log.FirstOffset())
}

// unload forgets everything that is in memory.
func (w *window) unload() {
	w.table.clear()
	w.files.pending = nil
	w.windows, w.covered, w.head = nil, nil, 0
	w.last, w.backfill, w.evicted = recordIdentity{}, logRange{}, recordIdentity{}
	w.complete.Store(nil)
}

// readHead reads a part of the log between head and end, and reports whether more is left.
func (w *window) readHead(end int64, now time.Time) (more bool) {
	if end-w.head > farBehind {
		w.head = max(w.head, min(w.log.offsetAtTime(now.Add(-longestWindow(w.windows.ByTopic)).UnixMilli()), end))
	}
	if w.head >= end {
		return false
	}
	w.head, more = w.log.scan(logRange{w.head, end}, func(v *record.View) {
		w.last = identityOf(v)
		w.addIfInWindow(v, now.Unix(), nil)
	})
	return more && w.head < end
}

// readBackfill reads a part of the backfill, and reports whether more is left.
func (w *window) readBackfill(now time.Time) (more bool) {
	if w.backfill.done() {
		return false
	}
	w.backfill.pos, more = w.log.scan(w.backfill, func(v *record.View) {
		if v.PhysicalOffset >= w.last.offset {
			w.last = identityOf(v)
		}
		w.addIfInWindow(v, now.Unix(), w.covered)
	})
	w.finishBackfill()
	return more && !w.backfill.done()
}

// addIfInWindow adds a record of the log if it is in a window that is longer than the topic's window in known.
func (w *window) addIfInWindow(v *record.View, now int64, known map[string]time.Duration) {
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
	w.files.add(e, expiry(v, window))
}

// hashOf hashes the identity of a send. The seed keeps producers from choosing messages that collide.
func (w *window) hashOf(topic []byte, v *record.View) uint64 {
	w.identity, _ = appendIdentity(binary.BigEndian.AppendUint64(w.identity[:0], w.seed), topic, v)
	return w.hash(w.identity)
}

// contains reports whether a record is within its topic's window. The window reaches as far into the future as into the
// past, because the clock may have been set back.
func (w *window) contains(topic string, first *record.View, now time.Time) bool {
	return first.StoreTimestamp >= w.windows.Since[topic] &&
		now.Sub(time.UnixMilli(first.StoreTimestamp)).Abs() <= w.windows.ByTopic[topic]
}

// save prepares a file if one is due or, with always, if anything has changed. It returns its write function, or nil.
func (w *window) save(now int64, always bool) (write func() error) {
	s := fileHeader{seed: w.seed, head: w.head, last: w.last, evicted: w.table.evictedBelow, covered: w.covered}
	was := w.files.saved
	if w.last == (recordIdentity{}) || maps.Equal(s.covered, was.covered) && !w.files.isSaveDue(s.head) &&
		(!always || s.head == was.head && len(w.files.pending) == 0) {
		return nil
	}
	return w.files.prepareWrite(s, now)
}

// status describes the window.
func (w *window) status(now time.Time) Status {
	if w.evicted.offset != w.table.evictedBelow {
		w.evicted = recordIdentity{offset: w.table.evictedBelow, storeTime: w.log.identityAt(w.table.evictedBelow).storeTime}
	}
	s := Status{Messages: w.table.used, Memory: w.table.slots * entrySize}
	if age := now.Sub(time.UnixMilli(w.evicted.storeTime)); age < longestWindow(w.windows.ByTopic) {
		s.ShortenedTo = max(age, time.Millisecond)
	}
	return s
}
