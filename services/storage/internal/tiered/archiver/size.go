package archiver

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/internal/archive"
)

const (
	// pageSize is how many names a request lists, and pagesWithoutPause how many requests the count makes without a pause.
	pageSize, pagesWithoutPause = 1000, 4
	// idlePause is the time between the later requests while the log does not grow.
	idlePause = 3 * time.Minute
)

// archiveSize is the bytes of the objects that a session has written, and of the older ones that it has counted.
type archiveSize struct {
	bytes               int64
	uploadsCountedSince int64  // objects from this time on are counted when they are written
	lastCountedKey      string // the last name that is counted
	isComplete          bool
}

// measureSize lists the whole archive once. It pauses between requests, as a year has millions of objects.
func (s *session) measureSize(ctx context.Context) error {
	s.mu.Lock()
	at := s.size
	s.publishAndUnlock()
	if at.isComplete {
		return nil
	}
	listed, readable := 0, s.opts.Node.State().CommitLog.Readable
	err := s.archive.Walk(ctx, at.lastCountedKey, func(key string, bytes int64) bool {
		s.mu.Lock()
		if s.size.uploadsCountedSince != at.uploadsCountedSince { // The archive was emptied; the next step starts over.
			s.publishAndUnlock()
			return false
		}
		if n, err := archive.Parse(key); err == nil && n.Time < at.uploadsCountedSince {
			s.size.bytes += bytes
		}
		s.size.lastCountedKey = key
		s.publishAndUnlock()
		if listed++; listed%pageSize != 0 || listed < pagesWithoutPause*pageSize {
			return true
		}
		s.recordTaskResult(taskSize, nil)
		pause, was := idlePause, readable
		if readable = s.opts.Node.State().CommitLog.Readable; readable > was {
			pause = s.opts.UploadInterval
		}
		return backoff.Sleep(ctx, pause)
	})
	s.mu.Lock()
	defer s.publishAndUnlock()
	s.size.isComplete = err == nil && s.size.uploadsCountedSince == at.uploadsCountedSince
	return err
}

// subtractSize takes a deleted object out of the archive's size, if it has been counted.
func (s *session) subtractSize(n archive.Name, bytes int64) {
	s.mu.Lock()
	defer s.publishAndUnlock()
	if s.size.isComplete || n.Time >= s.size.uploadsCountedSince || n.String() <= s.size.lastCountedKey {
		s.size.bytes = max(s.size.bytes-bytes, 0)
	}
}
