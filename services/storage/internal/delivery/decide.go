package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// Errors of Recall and End.
var (
	ErrTooLate = errdefs.New(errdefs.FailedPrecondition, "RECALL_TOO_LATE", "the time of the message has come").
			WithRemedy("recall a message before its time; expect that consumers get this one")
	ErrNoMessage = errdefs.New(errdefs.NotFound, "MESSAGE_NOT_FOUND", "no such message waits in this log").
			WithField("recall_handle").WithRemedy("use the topic and the broker of its put")
	ErrNoTransaction = errdefs.New(errdefs.NotFound, "TRANSACTION_NOT_FOUND",
		"this log has no such transaction, or it has ended long ago").
		WithField("transaction_id").WithRemedy("use the broker of its put; a put without PUT_OK may be lost")
	ErrEnded = errdefs.New(errdefs.FailedPrecondition, "TRANSACTION_ENDED", "the transaction has the other outcome").
			WithRemedy("the first outcome holds; put a new message")
	ErrShared = errdefs.New(errdefs.FailedPrecondition, "TRANSACTION_SHARED",
		"the transaction stays open: a repeat of its message may have just joined it, whose sender may commit").
		WithRemedy("leave it to the next check, or roll it back after transactionTimeOut or the message's own immunity time")
	ErrWrongGroup = errdefs.New(errdefs.PermissionDenied, "WRONG_PRODUCER_GROUP", "another group has put the message").
			WithField("producer_group").WithRemedy("name the group of its property PGROUP")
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
	was, err := s.decide(ctx, h, recalled, func(r waiting.Record) (record.Draft, error) {
		if d, _ := r.Delivered(); d.Topic != topic {
			return d, ErrNoMessage.WithField("topic").With("topic", topic)
		}
		key, _ := r.View.Property(record.PropertyUniqueKey)
		id = string(key)
		return r.Recalled(now), nil
	})
	switch {
	case err != nil:
		return "", err
	case was == waiting.Unknown:
		return "", ErrNoMessage
	case was == waiting.Closed:
		return "", ErrTooLate
	}
	return id, nil
}

// TransactionAt returns the id of the transaction whose half message is at an offset of the log. The message id tells
// it from another message that a later master has put there.
func (s *Service) TransactionAt(ctx context.Context, offset int64, messageID string) (string, error) {
	if _, err := s.begin(ctx); err != nil {
		return "", err
	}
	unknown := ErrNoTransaction.WithField("offset").With("offset", offset)
	if offset < 0 || offset >= s.log.End() {
		return "", unknown
	}
	if err := s.log.Readable().Wait(ctx, offset+1); err != nil {
		return "", err
	}
	r, err := s.store.GetByOffset(offset, 0)
	if err != nil {
		return "", unknown.Wrap(err)
	}
	e, waits := waiting.Rules{}.EntryOf(&r.View) // the rules only decide the time, which End ignores
	if id, _ := r.View.Property(record.PropertyUniqueKey); !waits || e.Queue != waiting.Halves || string(id) != messageID {
		return "", unknown
	}
	return e.Handle(), nil
}

// End commits a transaction of the group, or rolls it back. It does nothing if may refuses the transaction's topic.
func (s *Service) End(ctx context.Context, group, id string, commit bool, may func(topic string) error) error {
	h, ok := waiting.ParseHandle(waiting.Halves, id)
	if !ok {
		return errdefs.Invalid("transaction_id", "%.80q is not the id of a transaction", id).
			WithRemedy("use transaction_id of the put's result, or of a check")
	}
	how := rolledBack
	if commit {
		how = committed
	}
	was, err := s.decide(ctx, h, how, func(r waiting.Record) (record.Draft, error) {
		if err := may(r.Topic()); err != nil {
			return record.Draft{}, err
		}
		if waiting.Group(r.View) != group {
			return record.Draft{}, ErrWrongGroup
		}
		if commit {
			return s.release(ctx, r)
		}
		return waiting.Op(r.Entry.QueueOffset, time.Now().UnixMilli()), nil
	})
	switch {
	case err != nil:
		return err
	case was == waiting.Unknown:
		return ErrNoTransaction
	case was == waiting.Closed && commit:
		return ErrEnded.WithMsg("the transaction was rolled back, or given up after its last check")
	case was == waiting.Marked && !commit:
		return ErrEnded.WithMsg("the transaction was committed")
	}
	return nil
}

// Withdrawn reports whether a timed or half message of the log was recalled, rolled back or given up, or whether its
// outcome is forgotten. It waits only at the beginning of a term.
//
// With share, a further sender joins a transaction that is open. For that long it is not checked and not rolled back:
// a rollback may be the first sender's, or the answer to a check, and knows nothing of the work that begins now.
// A message with another body does not join where a rollback may have been refused, as it may be the correction.
func (s *Service) Withdrawn(ctx context.Context, e waiting.Entry, share time.Duration, otherBody bool) (bool, error) {
	t, err := s.begin(ctx)
	if err != nil {
		return false, err
	}
	put, state := e.Offset, waiting.Open // nothing is closed before the table has read it
	if e.Offset < t.table.End() {
		if e, state, err = t.table.Find(e); err != nil || state == waiting.Unknown {
			return true, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if read := t.table.End(); state == waiting.Open && e.Offset < read {
		if c := t.closing[subjectOf(e)]; c.end > read && c.how != moved {
			return c.how != committed && c.how != delivered, nil
		}
		if state = t.table.State(e.Ref); state == waiting.Unknown {
			return true, t.table.Err()
		}
	}
	if e.Queue != waiting.Halves {
		return state == waiting.Marked, nil
	}
	if state == waiting.Open && share > 0 {
		if otherBody && (s.shares.refused[e.Key] || put < s.shares.start) {
			return true, nil
		}
		s.shares.join(e.Key, share)
		t.table.Postpone(waiting.Item{Entry: e, Retry: waiting.Retry{At: time.Now().Add(share).UnixMilli() + 1}})
	}
	return state == waiting.Closed, nil
}

// closer checks that the caller may close a record, and makes the record that does it.
type closer func(waiting.Record) (record.Draft, error)

// decide closes the message of a handle if it is open. It returns the state that it has found, once the outcome is
// confirmed.
func (s *Service) decide(ctx context.Context, h waiting.Entry, how outcome, draft closer) (waiting.State, error) {
	const attempts = 4
	for range attempts {
		t, err := s.begin(ctx)
		if err != nil {
			return waiting.Unknown, err
		}
		was, err := s.attempt(ctx, t, h, how, draft)
		if err == nil || !errors.Is(err, errClosed) && t.table.Err() == nil {
			return was, err
		}
		_ = s.catchUp(ctx, t) // the next attempt meets what is wrong
	}
	return waiting.Unknown, derived.ErrIndexBehind
}

func (s *Service) attempt(
	ctx context.Context, t *term, h waiting.Entry, how outcome, draft closer,
) (waiting.State, error) {
	if t.table.State(h.Ref) != waiting.Open { // it may have been put a moment ago
		if err := s.catchUp(ctx, t); err != nil {
			return waiting.Unknown, err
		}
	}
	e, state, err := t.table.Find(h)
	if err != nil || state == waiting.Unknown {
		return state, err
	}
	end := t.table.End()
	r, err := s.read(e)
	if err != nil {
		if state != waiting.Open { // retention has removed it
			return state, t.writer.Confirm(ctx, end)
		}
		if t.table.State(e.Ref) != waiting.Open {
			return state, errClosed
		}
		return state, err
	}
	d, err := draft(r)
	if err == nil && state == waiting.Open {
		end, err = s.close(ctx, t, r, how, d)
	}
	if err != nil {
		return state, err
	}
	return state, t.writer.Confirm(ctx, end)
}
