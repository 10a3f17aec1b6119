package delivery

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// Errors of Recall.
var (
	ErrTooLate = errdefs.New(errdefs.FailedPrecondition, "RECALL_TOO_LATE", "the time of the message has come").
			WithRemedy("recall a message before its time; expect that consumers get this one")
	ErrNoMessage = errdefs.New(errdefs.NotFound, "MESSAGE_NOT_FOUND", "no such message waits in this log").
			WithField("recall_handle").WithRemedy("use the topic and the broker group to which it was sent")
)

// Recall closes a timed message of the topic, and returns its id.
func (s *Service) Recall(ctx context.Context, topic, handle string) (id string, err error) {
	h, ok := waiting.ParseHandle(waiting.Timers, handle)
	if !ok {
		return "", errdefs.Invalid("recall_handle", "%.80q is not the handle of a timed message", handle).
			WithRemedy("use recall_handle of the put's result")
	}
	now := time.Now().UnixMilli()
	if now >= h.Due {
		return "", ErrTooLate
	}
	var c confirmation
	was, err := s.decide(ctx, &c, h.Entry, recalled, func(_ *term, r waiting.Record) (record.Draft, error) {
		if d, _ := r.Delivered(); d.Topic != topic {
			return d, ErrNoMessage.WithField("topic").With("topic", topic)
		}
		key, _ := r.View.Property(record.PropertyUniqueKey)
		id = string(key)
		return r.Recalled(now), nil
	})
	switch err = cmp.Or(err, c.wait(ctx)); {
	case err != nil:
		return "", err
	case was == waiting.Unknown:
		return "", ErrNoMessage
	case was == waiting.Closed:
		return "", ErrTooLate
	}
	return id, nil
}

// Withdrawn reports whether a timed or half message of the log was recalled, rolled back or given up, or whether its
// outcome is forgotten. It waits only at the beginning of a term.
func (s *Service) Withdrawn(ctx context.Context, e waiting.Entry) (bool, error) {
	t, err := s.currentTerm(ctx)
	if err != nil {
		return false, err
	}
	state := waiting.Open // nothing is closed before the table has read it
	if e.Offset < t.table.End() {
		if e, state, err = t.table.Find(e); err != nil || state == waiting.Unknown {
			return true, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if read := t.table.End(); state == waiting.Open && e.Offset < read {
		if c := t.closing[subjectOf(e)]; c.end > read && c.how != moved && c.how != reopened {
			return c.how != committed && c.how != dropped && c.how != delivered, nil
		}
		if state = t.table.State(e.Ref); state == waiting.Unknown {
			return true, t.table.Err()
		}
	}
	if e.Queue != waiting.Halves {
		return state == waiting.Marked, nil
	}
	return state == waiting.Closed || state == waiting.Provisional, nil
}

// closer checks that the caller may close a record, and makes the record that does it.
type closer func(*term, waiting.Record) (record.Draft, error)

// confirmation is the part of the log that must be safe before any of some outcomes is reported.
type confirmation struct {
	writer store.Writer // It is that of the first outcome, so a change of the epoch fails them all.
	end    int64
}

func (c *confirmation) add(w store.Writer, end int64) {
	c.writer, c.end = cmp.Or(c.writer, w), max(c.end, end)
}

func (c *confirmation) wait(ctx context.Context) error {
	if c.writer == (store.Writer{}) {
		return nil
	}
	return c.writer.Confirm(ctx, c.end)
}

// decide closes the message of a handle if it is open. It returns the state that it has found, which holds only once
// the caller has waited for c.
func (s *Service) decide(
	ctx context.Context, c *confirmation, h waiting.Entry, how outcome, draft closer,
) (waiting.State, error) {
	const attempts = 6
	for range attempts {
		t, err := s.currentTerm(ctx)
		if err != nil {
			return waiting.Unknown, err
		}
		was, err := s.attempt(ctx, t, c, h, how, draft)
		if err == nil || !errors.Is(err, errClosed) && t.table.Err() == nil {
			return was, err
		}
		_ = s.catchUp(ctx, t) // the next attempt meets what is wrong
	}
	return waiting.Unknown, derived.ErrIndexBehind
}

func (s *Service) attempt(
	ctx context.Context, t *term, c *confirmation, h waiting.Entry, how outcome, draft closer,
) (waiting.State, error) {
	e, state, err := s.find(ctx, t, h)
	if err != nil || state == waiting.Unknown {
		return state, err
	}
	end := t.table.End()
	r, err := s.read(e)
	if err != nil {
		// An outcome that is final needs no record. A provisional one holds once retention has removed its record.
		if state != waiting.Open && (state != waiting.Provisional || e.Offset < s.log.FirstOffset()) {
			c.add(t.writer, end)
			return state, nil
		}
		if t.table.State(e.Ref) != state {
			return state, errClosed
		}
		return state, err
	}
	d, err := draft(t, r)
	switch {
	case err != nil:
	case state == waiting.Open:
		end, err = s.close(ctx, t, r, how, d)
	case state == waiting.Provisional && !waiting.IsProvisional(d):
		// The half record is written again, and the next attempt closes that one. A crash between the two leaves
		// an open transaction, which is checked.
		_, err = s.close(ctx, t, r, reopened, r.Rewritten())
		err = cmp.Or(err, errClosed)
	}
	if err == nil {
		c.add(t.writer, end)
	}
	return state, err
}

// find returns the entry and the state of the message of a handle, which may have been put a moment ago.
func (s *Service) find(ctx context.Context, t *term, h waiting.Entry) (waiting.Entry, waiting.State, error) {
	if t.table.State(h.Ref) != waiting.Open {
		if err := s.catchUp(ctx, t); err != nil {
			return h, waiting.Unknown, err
		}
	}
	return t.table.Find(h)
}
