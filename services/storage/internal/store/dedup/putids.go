package dedup

import (
	"math"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	// scanMemory and retryMemory bound the tables of put ids, bytes. They hold 5 million and 600,000 of them.
	scanMemory, retryMemory = 128 << 20, 16 << 20
	// maxLookBack bounds the part of the log that is read for a retry, bytes, rounded up to whole files.
	maxLookBack = 2 << 30
	// retryTTL is for how many seconds after a retry an earlier try is still recognised.
	retryTTL = 10 * 60
	// scanTTL is for how many seconds a scan of the log serves further retries. Its entries live twice as long.
	scanTTL = 60
	// maxObserved bounds the retries that a node remembers for the time when it is master.
	maxObserved = 1 << 17

	// clockSlack allows for the clocks of two masters, and for the transit of a retry, in ms.
	clockSlack = 5_000
	// maxStall bounds what the caller's clock adds to that, as it may be wrong, ms.
	maxStall = 120_000
)

// EarliestFirstTryTime returns the earliest store time that a put's first try can have. The caller says when that
// try began and how long ago; the two differ where the retry was held up. All are in ms.
func EarliestFirstTryTime(now, began, age int64) int64 {
	latest := now - min(max(age, 0), now)
	return max(min(began, latest), latest-maxStall) - clockSlack
}

// putIDIndex finds records by the id of their put.
type putIDIndex struct {
	log  logReader
	hash func(uint64) uint64

	mu              sync.RWMutex // shared from the search for a first try to its append; exclusive for a retry
	retriedPuts     *table       // the puts that were retried
	scannedPuts     *table       // the puts in those parts of the log that were scanned for retries
	unscannedRanges []logRange   // the other parts, ascending; the last one has no end. Empty means the whole log.
	scanBeganAt     int64        // second in which the reading began

	observedMu      sync.Mutex
	observedRetries []entry // retries in the log that the table lacks
}

// searchStartOffset returns where to begin the search for a first try that was stored at a time, in ms, or later.
func (p *putIDIndex) searchStartOffset(time int64) int64 {
	limit := p.log.End() - maxLookBack
	return max(p.log.offsetAtTime(time), limit-limit%p.log.FileSize())
}

// scanMore reads the next unread part of the log from an offset on, and reports whether more is left.
func (p *putIDIndex) scanMore(from, now int64) (more bool) {
	if len(p.unscannedRanges) == 0 || max(now-p.scanBeganAt, p.scanBeganAt-now) > scanTTL {
		p.unscannedRanges, p.scanBeganAt = []logRange{{0, math.MaxInt64}}, now
	}
	i := slices.IndexFunc(p.unscannedRanges, func(s logRange) bool { return s.end > from })
	if s := p.unscannedRanges[i]; s.pos < from {
		p.unscannedRanges = slices.Replace(p.unscannedRanges, i, i+1, logRange{s.pos, from}, logRange{from, s.end})
		i++
	}
	end := p.log.End()
	written := logRange{p.unscannedRanges[i].pos, min(p.unscannedRanges[i].end, end)}
	next, ok := p.log.scan(written, func(v *record.View) {
		if id, _ := v.PutID(); id != 0 {
			p.scannedPuts.add(newEntry(p.hash(id), now+2*scanTTL, v.PhysicalOffset), now)
		}
	})
	if p.unscannedRanges[i].pos = next; p.unscannedRanges[i].done() {
		p.unscannedRanges = slices.Delete(p.unscannedRanges, i, i+1)
	}
	return ok && next < end
}

// addRetried keeps the record of a put that was retried. p.mu is held exclusively.
func (p *putIDIndex) addRetried(id uint64, offset, now int64) {
	if id != 0 {
		p.retriedPuts.add(newEntry(p.hash(id), now+retryTTL, offset), now)
	}
}

// observeIfRetry remembers a record that was stored as a retry. It does not wait for a put.
func (p *putIDIndex) observeIfRetry(v *record.View) {
	id, repeated := v.PutID()
	if !repeated {
		return
	}
	p.observedMu.Lock()
	defer p.observedMu.Unlock()
	if len(p.observedRetries) == maxObserved {
		p.observedRetries = append(p.observedRetries[:0], p.observedRetries[maxObserved/2:]...)
	}
	p.observedRetries = append(p.observedRetries, newEntry(p.hash(id), v.StoreTimestamp/1000+retryTTL, v.PhysicalOffset))
}

// beginEpoch forgets what was read, as the log may have been truncated, and takes over the retries that other masters
// have stored. Those from the log offset unobserved on are still to be observed.
func (p *putIDIndex) beginEpoch(unobserved, now int64) {
	for s, ok := (logRange{unobserved, p.log.End()}), true; ok && !s.done(); {
		s.pos, ok = p.log.scan(s, p.observeIfRetry)
	}
	p.observedMu.Lock()
	observed := p.observedRetries
	p.observedRetries = nil
	p.observedMu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unscannedRanges = nil
	for _, e := range observed {
		if e.secondsLeft(now) <= maxTTL {
			p.retriedPuts.add(e, now)
		}
	}
}

// sweep gives back memory, unless a put holds the lock.
func (p *putIDIndex) sweep(now int64) {
	if p.mu.TryLock() {
		defer p.mu.Unlock()
		p.retriedPuts.sweepNextShard(now)
		p.scannedPuts.sweepNextShard(now)
	}
}
