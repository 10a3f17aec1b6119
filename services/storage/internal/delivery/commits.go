package delivery

import (
	"context"
	"math"
	"sync/atomic"

	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store/dedup"
)

// earlierCommits says how much of the log's transactions a term has read into Service.commits. A term begins with none,
// and reads them from the newest backwards, as far as a commit in a topic with a window needs.
type earlierCommits struct {
	// since is the store time of the oldest half record that was read, ms; math.MinInt64 when all were.
	since   atomic.Int64
	reading syncx.Lock // is held while a page is read; it guards next
	next    int64      // queue offset of that record
}

func newEarlierCommits() *earlierCommits {
	earlier := &earlierCommits{reading: syncx.NewLock(), next: waiting.Never}
	earlier.since.Store(waiting.Never)
	return earlier
}

// readCommits makes sure that Service.commits has each delivered half message of which this one may be a duplicate. A
// commit that needs old ones holds up no commit that needs only newer ones.
func (s *Service) readCommits(ctx context.Context, t *term, half waiting.Record) (err error) {
	window, put := s.o.Window(half.Topic()), s.o.Rules.PutTime(half.View)
	if !window.CoversBoth(put, put) {
		return nil
	}
	for from := max(put-window.Length.Milliseconds(), window.EnabledAt); err == nil && t.earlier.since.Load() >= from; {
		err = t.earlier.reading.Do(ctx, func() error { return s.readPageOfCommits(ctx, t) })
	}
	return err
}

// readPageOfCommits takes one step backwards. A half record that cannot be read only lets a duplicate through.
func (s *Service) readPageOfCommits(ctx context.Context, t *term) error {
	earlier := t.earlier
	if earlier.next == waiting.Never {
		// From here on Service.close records each commit, and the table gets all commits that came before.
		s.mu.Lock()
		t.tracksCommits = true
		s.mu.Unlock()
		if err := s.catchUp(ctx, t); err != nil {
			return err
		}
	}
	entries, err := t.table.DeliveredBefore(earlier.next)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if r, err := s.read(e); err == nil {
			if !s.addEarlierCommit(t, r) {
				return derived.ErrIndexBehind
			}
			earlier.since.Store(r.View.StoreTimestamp)
		}
		earlier.next = e.QueueOffset
	}
	if len(entries) == 0 || entries[len(entries)-1].Offset < s.log.FirstOffset() {
		earlier.next = 0
		earlier.since.Store(math.MinInt64)
	}
	return nil
}

// addEarlierCommit is addCommit for a half record that a term has read. It reports whether the term still lasts.
func (s *Service) addEarlierCommit(t *term, half waiting.Record) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t == s.term {
		s.addCommit(half)
	}
	return t == s.term
}

// addCommit adds a delivered half record to Service.commits, if its topic has a window. Service.mu is held.
func (s *Service) addCommit(half waiting.Record) {
	if s.o.Window(half.Topic()).Length > 0 {
		s.commits.Add(half.View)
	}
}

// isDuplicate reports whether a half message with the same identity was delivered within the topic's window. Service.mu
// is held, so of two duplicates that are committed at the same moment the second one finds the first.
func (s *Service) isDuplicate(half waiting.Record) bool {
	window, put := s.o.Window(half.Topic()), s.o.Rules.PutTime(half.View)
	if window.Length == 0 {
		return false
	}
	for _, offset := range s.commits.CandidateOffsets(half.View) {
		first, err := s.store.GetByOffset(offset, 0)
		switch {
		case err != nil:
		case first.View.StoreTimestamp < put-window.Length.Milliseconds():
			return false
		case window.CoversBoth(s.o.Rules.PutTime(&first.View), put) && dedup.SameHalfMessage(&first.View, half.View):
			return true
		}
	}
	return false
}
