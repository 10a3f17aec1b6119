package commitlog

import (
	"time"

	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// Cold reports whether readers have lately needed the disk near an offset. They go on using Fetch and View there, which
// have the disk read ahead.
func (l *Log) Cold(offset int64) bool {
	fetched := l.coldSlots.fetchedNear(offset, l.End())
	return fetched != nil && time.Since(fetched.at) <= coldLife
}

// CopyCached copies bytes that Cached has found in memory. It waits neither for the disk nor for the log's writer, and
// returns false wherever View would wait or fail.
func (l *Log) CopyCached(to []byte, offset int64) bool {
	m, f, n := l.marks.Load(), l.queue.Find(offset), int64(len(to))
	if f == nil || offset+n > min(m.written.Load(), f.End()) || !f.Acquire() {
		return false
	}
	defer f.Release()
	if m != l.marks.Load() || l.closed.Load() { // a truncation replaces the marks
		return false
	}
	pos := offset - f.Start()
	mappedfile.Guard([]*mappedfile.File{f}, func() { copy(to, f.BytesFrom(pos, n)) })
	return f.Unreadable(pos, n) == nil
}
