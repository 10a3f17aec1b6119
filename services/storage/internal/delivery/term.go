package delivery

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// catchUpTimeout bounds a wait for the log's end to become readable.
const catchUpTimeout = 5 * time.Second

// errClosed says that a record has been closed since it was looked up.
var errClosed = errors.New("the record does not wait any more")

// term is the service's state while both the node's epoch and its table of waiting records stay the same.
type term struct {
	writer  store.Writer
	table   *waiting.Table
	ready   atomic.Bool // the table has read all that earlier terms have written
	earlier *earlierCommits

	undecided undecidedSet

	// Guarded by Service.mu.
	closing map[messageKey]closing // until the table has read that
	pruned  int64                  // the table's end at the last look
	// tracksCommits is set by the first commit in a topic with a window. From then on Service.commits is kept.
	tracksCommits bool
}

// closing says how a waiting message was closed.
type closing struct {
	end int64 // the log offset after the closing record
	how outcome
}

// messageKey identifies what has one outcome: a record, or all half records with one key.
type messageKey struct {
	ref waiting.Ref
	key uint64
}

func subjectOf(e waiting.Entry) messageKey {
	if e.Queue == waiting.Halves {
		return messageKey{key: e.Key}
	}
	return messageKey{ref: e.Ref}
}

// currentTerm returns the present term.
func (s *Service) currentTerm(ctx context.Context) (*term, error) {
	for {
		s.mu.Lock()
		w, err := s.store.Writer()
		t := s.term
		if table := s.index.Table(); err == nil && (t == nil || t.writer != w || t.table != table) {
			t = &term{writer: w, table: table, earlier: newEarlierCommits(), closing: map[messageKey]closing{}}
			s.setTerm(t)
		}
		s.mu.Unlock()
		if err != nil || t.ready.Load() && t.table.Err() == nil {
			return t, err
		}
		if err = s.catchUp(ctx, t); err == nil {
			err = t.table.Resolve()
		}
		if err == nil {
			t.ready.Store(true)
		} else if t.table == s.index.Table() || ctx.Err() != nil {
			return nil, err
		}
	}
}

// setTerm ends the present term, and begins the next one unless that is nil. Service.mu is held.
func (s *Service) setTerm(next *term) {
	s.term = next
	s.shownTerm.Store(next)
	s.commits.Clear() // the log may have been truncated
}

// catchUp waits until the table of the term has read all that is in the log now.
func (s *Service) catchUp(ctx context.Context, t *term) error {
	if err := s.log.Readable().WaitUntil(ctx, s.log.End(), time.Now().Add(catchUpTimeout)); err != nil {
		return store.ErrNotConfirmed.WithMsg("too few slaves have the end of the log")
	}
	if err := s.feed.Read(ctx, func() error { return s.index.Table().Err() }); err != nil {
		return err
	}
	if t.table.Err() != nil {
		return derived.ErrIndexBehind
	}
	return nil
}

// backOff postpones a record by a second, and by twice as long after each further failure, up to most.
func (t *term) backOff(it waiting.Item, most time.Duration) {
	it.Retry.At = time.Now().Add(min(time.Second<<min(it.Retry.Failures, 16), most)).UnixMilli()
	it.Retry.Failures++
	t.table.Postpone(it)
}

// DeliveredUntil returns a time, ms, before which all that was due is delivered, or postponed as it is damaged.
func (s *Service) DeliveredUntil(ctx context.Context) (int64, error) {
	t, err := s.currentTerm(ctx)
	if err != nil {
		return 0, err
	}
	until := min(time.Now().UnixMilli(), t.table.Next(waiting.Deliver))
	return until, t.table.Err()
}
