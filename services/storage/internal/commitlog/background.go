package commitlog

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
)

const (
	// backgroundPiece is how many bytes a background reader asks of the disk at a time.
	backgroundPiece = vfs.CacheStretch
	// awaitedFor is how long after a call of FlushNow the sends are taken to wait for the disk.
	awaitedFor = 5 * time.Second
)

// Background is a log for work that reads much of it, and that no send waits for: checks, backups and indexes.
type Background struct{ *Log }

// View is Log.View. While sends wait for flushes, all such readers together have only one small request at the disk,
// and leave it up to half of the time. Their usual read-ahead would fill the queue in which each flush waits.
func (l Background) View(offset int64, limit int) (b []byte, release func(), err error) {
	l.loadInBackground(offset, limit)
	return l.Log.View(offset, limit)
}

// IntactBackground is Background with the errors of Intact.
type IntactBackground struct{ *Log }

// View is Intact.View, at the pace of Background.View.
func (l IntactBackground) View(offset int64, limit int) (b []byte, release func(), err error) {
	l.loadInBackground(offset, limit)
	return Intact(l).View(offset, limit)
}

// loadInBackground brings what a View will return into memory, piece by piece. That View reports all errors.
func (l *Log) loadInBackground(offset int64, limit int) {
	if at := l.awaitedAt.Load(); at == 0 || time.Since(l.openedAt)-time.Duration(at) > awaitedFor {
		return
	}
	to := min(offset+int64(limit), offset-offset%l.FileSize()+l.FileSize(), l.End())
	for ; offset < to; offset += backgroundPiece {
		if n := int(min(backgroundPiece, to-offset)); !l.Cached(offset, n) {
			l.loadPiece(offset, n)
		}
	}
}

func (l *Log) loadPiece(offset int64, limit int) {
	l.backgroundMu.Lock()
	defer l.backgroundMu.Unlock()
	f, n, _ := l.acquire(offset, limit)
	if f == nil {
		return
	}
	began, pos := time.Now(), offset-f.Start()
	f.Load(pos, n, pos+n) // With this end nothing is read ahead.
	f.Release()
	// Linux prefers reads to writes, so a flush gets the disk to itself for up to as long. Any end of this wait will do.
	_ = l.Flushed().WaitUntil(context.Background(), l.End(), time.Now().Add(time.Since(began)))
}
