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
	bytes   int64
	since   int64  // objects from this time on are counted when they are written
	lastKey string // the last name that is counted
	done    bool
}

// measureSize lists the whole archive once. It pauses between requests, as a year has millions of objects.
func (s *session) measureSize(ctx context.Context) error {
	s.mu.Lock()
	at := s.size
	s.unlock()
	if at.done {
		return nil
	}
	listed, readable := 0, s.o.Node.State().Log.Readable
	err := s.objects.Walk(ctx, at.lastKey, func(key string, bytes int64) bool {
		s.mu.Lock()
		if s.size.since != at.since { // The archive was emptied, and the next step begins again.
			s.unlock()
			return false
		}
		if n, err := archive.Parse(key); err == nil && n.Time < at.since {
			s.size.bytes += bytes
		}
		s.size.lastKey = key
		s.unlock()
		if listed++; listed%pageSize != 0 || listed < pagesWithoutPause*pageSize {
			return true
		}
		s.reportTask(taskSize, nil)
		pause, was := idlePause, readable
		if readable = s.o.Node.State().Log.Readable; readable > was {
			pause = s.o.Interval
		}
		return backoff.Sleep(ctx, pause)
	})
	s.mu.Lock()
	defer s.unlock()
	s.size.done = err == nil && s.size.since == at.since
	return err
}

// subtractSize takes a deleted object out of the archive's size, if it has been counted.
func (s *session) subtractSize(n archive.Name, bytes int64) {
	s.mu.Lock()
	defer s.unlock()
	if s.size.done || n.Time >= s.size.since || n.String() <= s.size.lastKey {
		s.size.bytes = max(s.size.bytes-bytes, 0)
	}
}
