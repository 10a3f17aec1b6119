package commitlog

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/watermark"
)

const (
	// syncFlushUnflushedTime bounds the disk's backlog with SyncFlush. Sends wait for the flush there, so a longer backlog
	// would only make them late.
	syncFlushUnflushedTime = 300 * time.Millisecond
	// minUnflushed is how many bytes may be unflushed however little the disk has lately written.
	minUnflushed = 2 << 20

	// pieceTime is how long one piece of a flush should take, and minPiece its least size, bytes.
	pieceTime = 200 * time.Millisecond
	minPiece  = 512 << 10
	// pieceSyncs is how many small syncs a piece lasts at least. Where each sync is slow, shorter pieces would carry little.
	pieceSyncs = 4
	// speedMemory is the time spent in flushes after which an earlier flush has lost two thirds of its weight.
	speedMemory = time.Second
)

// FlushLimit returns the offset up to which the log may grow now, so that the disk lacks no more than about
// Options.MaxUnflushedTime of its work. It is math.MaxInt64 without that bound. The log itself refuses nothing.
//
// The limit is at least 2 MiB above Flushed, and changes only when Flushed moves. To wait for room, load Flushed first,
// then the limit, and wait for Flushed to pass the loaded value. Run flushes without a pause long before the limit is
// reached, and in pieces, so Flushed moves several times a second on a slow disk too. The limit falls if the disk
// slows down.
func (l *Log) FlushLimit() int64 {
	if l.bound.span == 0 {
		return math.MaxInt64
	}
	return l.Flushed().Load() + l.bound.room()
}

// UnflushedTime estimates how long the disk needs for the bytes that are not flushed. It is 0 until a flush has shown
// the disk's speed. It does not wait for the disk.
func (l *Log) UnflushedTime() time.Duration {
	m := l.marks.Load()
	flushed := m.flushed.Load()
	return l.speed.timeFor(m.written.Load() - flushed)
}

// flushBound lets as many bytes be unflushed as were flushed within the last span. It never guesses what the disk could
// do: a cache or a credit for bursts makes a disk look much faster than it is.
type flushBound struct {
	span   time.Duration // 0: there is no bound
	recent atomic.Int64  // a fading sum of the flushed bytes
	at     time.Time     // end of the last flush; guarded by Log.flushMu
}

// flushed counts the bytes of a flush as spread evenly over the time since the previous one.
func (b *flushBound) flushed(bytes int64, now time.Time) {
	if b.span == 0 {
		return
	}
	spans := max(float64(now.Sub(b.at))/float64(b.span), 1e-9)
	faded := -math.Expm1(-spans)
	b.recent.Store(int64(float64(b.recent.Load())*(1-faded) + float64(bytes)*faded/spans))
	b.at = now
}

func (b *flushBound) room() int64 { return max(minUnflushed, b.recent.Load()) }

// urgentFrom returns the end of the log from which on a flush must not wait for its interval.
func (b *flushBound) urgentFrom(flushed int64) int64 {
	if b.span == 0 {
		return watermark.Max
	}
	return flushed + b.room()/4
}

// diskSpeed estimates how fast the disk writes while it flushes the log.
type diskSpeed struct {
	mu             sync.Mutex
	bytes, seconds float64       // fading sums over the flushes
	smallSync      time.Duration // of the last checkpoint
}

func (d *diskSpeed) flushed(bytes int64, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	kept := math.Exp(-float64(took) / float64(speedMemory))
	d.bytes, d.seconds = d.bytes*kept+float64(bytes), d.seconds*kept+took.Seconds()
}

func (d *diskSpeed) syncedLittle(took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.smallSync = took
}

// piece returns the size of the next piece of a flush, bytes. It grows only step by step from the first flushes.
func (d *diskSpeed) piece() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	lasts := max(pieceTime, pieceSyncs*d.smallSync).Seconds()
	return max(minPiece, int64(d.bytes/max(d.seconds, pieceTime.Seconds())*lasts))
}

func (d *diskSpeed) timeFor(bytes int64) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.bytes == 0 {
		return 0
	}
	return time.Duration(float64(bytes) / d.bytes * d.seconds * float64(time.Second))
}
