package delivery

import (
	"maps"
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// shares is what an epoch knows of the transactions that further senders have joined, by the keys of their entries.
// Service.mu guards it.
type shares struct {
	began   time.Time // or when it last failed to read what earlier epochs have written
	start   int64     // the log's end at its beginning
	until   map[uint64]time.Time
	refused map[uint64]bool // the open ones of which a rollback was refused
}

func newShares(w store.Writer) *shares {
	began, start := w.Began()
	return &shares{began: began, start: start, until: map[uint64]time.Time{}, refused: map[uint64]bool{}}
}

// join lets only a commit end a transaction for a while.
func (sh *shares) join(key uint64, d time.Duration) {
	if n := len(sh.until); n&(n-1) == 0 { // whenever it has doubled
		maps.DeleteFunc(sh.until, func(_ uint64, at time.Time) bool { return at.Before(time.Now()) })
	}
	sh.until[key] = time.Now().Add(d)
}

// sharedFor returns for how long only a commit can end a transaction, if that is above 0. The log does not show who has
// joined, so a transaction of an earlier epoch counts as joined when this one began. Service.mu is held.
func (s *Service) sharedFor(r waiting.Record) time.Duration {
	if until, joined := s.shares.until[r.Entry.Key]; joined {
		return time.Until(until)
	}
	if wasMoved := r.View.PreparedOffset() != 0; r.Entry.Offset < s.shares.start || wasMoved {
		return s.o.Share(r) - time.Since(s.shares.began)
	}
	return 0
}

// leaveToSender puts the check of a shared transaction off until its answer can count, and reports whether it has.
func (s *Service) leaveToSender(t *term, it waiting.Item, r waiting.Record) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	left := s.sharedFor(r)
	if left > 0 {
		it.Retry.At = time.Now().Add(left).UnixMilli() + 1
		t.table.Postpone(it)
	}
	return left > 0
}
