package delivery

import (
	"context"
	"errors"

	"github.com/tandemlog/tandem/services/storage/internal/dedup"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// earlierCommits says how much of the log's transactions a term has read into Service.commits. A term begins with none,
// and reads them from the newest backwards, as far as a commit in a topic with a window needs.
type earlierCommits struct {
	turn chan struct{} // holds a token while they are read; it guards the next two fields
	next int64         // queue offset of the oldest half record that was read; 0: all were
	time int64         // its store time, ms
}

func newEarlierCommits() earlierCommits {
	return earlierCommits{turn: make(chan struct{}, 1), next: waiting.Never, time: waiting.Never}
}

// readCommits makes sure that Service.commits has each delivered half message of which this one may be a repeat.
func (s *Service) readCommits(ctx context.Context, t *term, half waiting.Record) error {
	window, put := s.o.Window(half.Topic()), s.o.Rules.PutTime(half.View)
	if !window.Holds(put, put) {
		return nil
	}
	earlier := &t.earlier
	select {
	case earlier.turn <- struct{}{}:
		defer func() { <-earlier.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if earlier.next == waiting.Never { // the table has the commits until now, and close adds the later ones
		s.mu.Lock()
		t.notesCommits = true
		s.mu.Unlock()
		if err := s.catchUp(ctx, t); err != nil {
			return err
		}
	}
	for from := max(put-window.Length.Milliseconds(), window.Since); earlier.next > 0 && earlier.time >= from; {
		if err := errors.Join(s.readPageOfCommits(t), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// readPageOfCommits takes one step backwards. A half record that cannot be read only lets a repeat through.
func (s *Service) readPageOfCommits(t *term) error {
	entries, err := t.table.DeliveredBefore(t.earlier.next)
	if err != nil {
		return err
	}
	if len(entries) == 0 {
		t.earlier.next = 0
	}
	for _, e := range entries {
		if e.Offset < s.log.FirstOffset() {
			t.earlier.next = 0
			break
		}
		if r, err := s.read(e); err == nil {
			if !s.noteCommit(t, r) {
				return derived.ErrIndexBehind
			}
			t.earlier.time = r.View.StoreTimestamp
		}
		t.earlier.next = e.QueueOffset
	}
	return nil
}

// noteCommit adds a delivered half record to Service.commits, and reports whether the term still lasts.
func (s *Service) noteCommit(t *term, half waiting.Record) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t == s.term {
		s.commits.Add(half.View)
	}
	return t == s.term
}

// isRepeat reports whether a half message with the same identity was delivered within the topic's window. Service.mu
// is held, so of two repeats that are committed at the same moment the second one finds the first.
func (s *Service) isRepeat(half waiting.Record) bool {
	window, put := s.o.Window(half.Topic()), s.o.Rules.PutTime(half.View)
	if window.Length == 0 {
		return false
	}
	for _, offset := range s.commits.Candidates(half.View) {
		first, err := s.store.GetByOffset(offset, 0)
		switch {
		case err != nil:
		case first.View.StoreTimestamp < put-window.Length.Milliseconds():
			return false
		case window.Holds(s.o.Rules.PutTime(&first.View), put) && dedup.SameHalf(&first.View, half.View):
			return true
		}
	}
	return false
}
