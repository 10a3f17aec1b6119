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
	// EnabledAt is when a topic got its window, ms. Earlier messages do not count: they may be of a deleted topic.
	EnabledAt map[string]int64
	// TopicTableUnknown says that the topic table is not known yet.
	TopicTableUnknown bool
}

func longestWindow(windows map[string]time.Duration) (d time.Duration) {
	for _, window := range windows {
		d = max(d, window)
	}
	return d
}

// windowIndex finds the records of the topics that have a deduplication window by their identity. It is filled from the
// log up to scannedTo. If a topic's window is new or longer, its records in backfillRange are still missing.
type windowIndex struct {
	log               logReader
	dispatchedOffset  func() int64
	hash              func([]byte) uint64
	backfilledWindows atomic.Pointer[Windows] // the windows for which no earlier message is missing
	hadRecentPut      atomic.Bool             // a put has come since Run last checked

	mu                   sync.Mutex // held from the search for a first copy to the append
	table                *table
	files                *windowFiles
	windows              *Windows                 // nil: nothing is loaded
	indexedWindows       map[string]time.Duration // the lengths that need no backfill; never changed in place
	seed                 uint64
	scannedTo            int64
	lastRecord           recordFingerprint // identifies the record before scannedTo
	backfillRange        logRange
	backfillWaitDeadline time.Time         // until when a put waits for the backfill
	lastEvictedRecord    recordFingerprint // identifies the record at table.evictedBelowOffset
	identityBuf          []byte
}

// applyWindows applies the topics' current windows.
func (w *windowIndex) applyWindows(windows *Windows, now time.Time) {
	if w.windows == windows {
		return
	}
	timeout := waitAfterChange
	switch {
	case len(windows.ByTopic) == 0:
		w.unload()
		if !windows.TopicTableUnknown {
			w.files.removeAll()
		}
		w.windows = windows
		return
	case w.windows == nil || len(w.windows.ByTopic) == 0:
		if w.windows == nil || w.windows.TopicTableUnknown {
			timeout = waitAfterStart
		}
		w.load(now.Unix())
	}
	covered := map[string]time.Duration{}
	var missing time.Duration
	for topic, d := range windows.ByTopic {
		if covered[topic] = min(d, w.indexedWindows[topic]); covered[topic] < d {
			missing = max(missing, min(d, now.Sub(time.UnixMilli(windows.EnabledAt[topic]))), time.Millisecond)
		}
	}
	w.windows, w.indexedWindows, w.backfillRange = windows, covered, logRange{}
	if missing > 0 {
		w.backfillRange = logRange{w.log.offsetAtTime(now.Add(-missing).UnixMilli()), w.scannedTo}
		w.backfillWaitDeadline = now.Add(timeout)
	}
	w.finishBackfillIfDone()
}

// finishBackfillIfDone records that all windows are complete, if the backfill is done.
func (w *windowIndex) finishBackfillIfDone() {
	if w.backfillRange.done() {
		w.indexedWindows = w.windows.ByTopic
		w.backfilledWindows.Store(w.windows)
	}
}

// load takes what the files have. Without them it begins at the end of the log, and covers nothing.
func (w *windowIndex) load(now int64) {
	saved, ok := w.files.load(w.table, now, w.matchesLog)
	if !ok {
		saved = fileHeader{hashSeed: rand.Uint64(), scannedTo: min(w.dispatchedOffset(), w.log.End())}
	}
	w.seed, w.scannedTo = saved.hashSeed, saved.scannedTo
	w.lastRecord, w.indexedWindows = saved.lastRecord, saved.indexedWindows
	w.table.evictedBelowOffset = max(w.table.evictedBelowOffset, saved.evictedBelowOffset)
	// After the bound on memory was raised, what it has evicted is read from the log again.
	if w.table.usedSlots < w.table.guaranteedCapacity()*3/4 {
		age := time.Duration(now-w.log.fingerprintAt(w.table.evictedBelowOffset).storeTime/1000) * time.Second
		if w.table.evictedBelowOffset > 0 && age <= longestWindow(w.indexedWindows) {
			w.indexedWindows = nil
		}
		w.table.evictedBelowOffset = 0
	}
}

// matchesLog reports whether the log still has the record that a header names, or has dropped it with its oldest files.
func (w *windowIndex) matchesLog(s fileHeader) bool {
	return s.scannedTo <= w.log.End() &&
		(w.log.fingerprintAt(s.lastRecord.offset) == s.lastRecord || s.lastRecord.offset < w.log.FirstOffset())
}

// unload forgets everything that is in memory.
func (w *windowIndex) unload() {
	w.table.clear()
	w.files.unsavedEntries = nil
	w.windows, w.indexedWindows, w.scannedTo = nil, nil, 0
	w.lastRecord, w.backfillRange, w.lastEvictedRecord = recordFingerprint{}, logRange{}, recordFingerprint{}
	w.backfilledWindows.Store(nil)
}

// readNewRecords reads a part of the log between scannedTo and end, and reports whether more is left.
func (w *windowIndex) readNewRecords(end int64, now time.Time) (more bool) {
	if end-w.scannedTo > farBehind {
		w.scannedTo = max(w.scannedTo, min(w.log.offsetAtTime(now.Add(-longestWindow(w.windows.ByTopic)).UnixMilli()), end))
	}
	if w.scannedTo >= end {
		return false
	}
	w.scannedTo, more = w.log.scan(logRange{w.scannedTo, end}, func(v *record.View) {
		w.lastRecord = recordFingerprintOf(v)
		w.addIfInWindow(v, now.Unix(), nil)
	})
	return more && w.scannedTo < end
}

// readBackfill reads a part of the backfill, and reports whether more is left.
func (w *windowIndex) readBackfill(now time.Time) (more bool) {
	if w.backfillRange.done() {
		return false
	}
	w.backfillRange.pos, more = w.log.scan(w.backfillRange, func(v *record.View) {
		if v.PhysicalOffset >= w.lastRecord.offset {
			w.lastRecord = recordFingerprintOf(v)
		}
		w.addIfInWindow(v, now.Unix(), w.indexedWindows)
	})
	w.finishBackfillIfDone()
	return more && !w.backfillRange.done()
}

// addIfInWindow adds a record of the log if it is in a window that is longer than the topic's window in known.
func (w *windowIndex) addIfInWindow(v *record.View, now int64, known map[string]time.Duration) {
	if isHalf(v) {
		return
	}
	topic := originalTopic(v)
	if d := w.windows.ByTopic[string(topic)]; d > known[string(topic)] && expiry(v, d) >= now {
		w.add(w.hashOf(topic, v), v, d, now)
	}
}

func expiry(v *record.View, window time.Duration) int64 {
	return (v.StoreTimestamp + window.Milliseconds()) / 1000
}

func (w *windowIndex) add(hash uint64, v *record.View, window time.Duration, now int64) {
	e := newEntry(hash, expiry(v, window), v.PhysicalOffset)
	w.table.add(e, now)
	w.files.addEntry(e, expiry(v, window))
}

// hashOf hashes the identity of a send. The seed keeps producers from choosing messages that collide.
func (w *windowIndex) hashOf(topic []byte, v *record.View) uint64 {
	w.identityBuf, _ = appendIdentity(binary.BigEndian.AppendUint64(w.identityBuf[:0], w.seed), topic, v)
	return w.hash(w.identityBuf)
}

// isInWindow reports whether a record is within its topic's window. The window reaches as far into the future as into
// the past, because the clock may have been set back.
func (w *windowIndex) isInWindow(topic string, first *record.View, now time.Time) bool {
	return first.StoreTimestamp >= w.windows.EnabledAt[topic] &&
		now.Sub(time.UnixMilli(first.StoreTimestamp)).Abs() <= w.windows.ByTopic[topic]
}

// prepareSave prepares a file if one is due or, with always, if anything has changed. It returns its writer, or nil.
func (w *windowIndex) prepareSave(now int64, always bool) (write func() error) {
	s := fileHeader{hashSeed: w.seed, scannedTo: w.scannedTo, lastRecord: w.lastRecord}
	s.evictedBelowOffset, s.indexedWindows = w.table.evictedBelowOffset, w.indexedWindows
	was := w.files.lastHeader
	if w.lastRecord == (recordFingerprint{}) ||
		maps.Equal(s.indexedWindows, was.indexedWindows) && !w.files.isSaveDue(s.scannedTo) &&
			(!always || s.scannedTo == was.scannedTo && len(w.files.unsavedEntries) == 0) {
		return nil
	}
	return w.files.prepareWrite(s, now)
}

// status describes the window.
func (w *windowIndex) status(now time.Time) Status {
	if w.lastEvictedRecord.offset != w.table.evictedBelowOffset {
		w.lastEvictedRecord = recordFingerprint{offset: w.table.evictedBelowOffset, storeTime: w.log.fingerprintAt(w.table.evictedBelowOffset).storeTime}
	}
	s := Status{Messages: w.table.usedSlots, Memory: w.table.totalSlots * entrySize}
	if age := now.Sub(time.UnixMilli(w.lastEvictedRecord.storeTime)); age < longestWindow(w.windows.ByTopic) {
		s.WindowShortenedTo = max(age, time.Millisecond)
	}
	return s
}
