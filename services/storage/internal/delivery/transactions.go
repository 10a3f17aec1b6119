package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// Errors of End.
var (
	ErrNoTransaction = errdefs.New(errdefs.NotFound, "TRANSACTION_NOT_FOUND",
		"this log has no such transaction, or it has ended long ago").
		WithField("transaction_id").
		WithRemedy("use the broker group to which it was sent; a message without PUT_OK may be lost")
	ErrEnded = errdefs.New(errdefs.FailedPrecondition, "TRANSACTION_ENDED", "the transaction has the other outcome").
			WithRemedy("the first outcome holds; send a new message")
	ErrWrongGroup = errdefs.New(errdefs.PermissionDenied, "WRONG_PRODUCER_GROUP",
		"another producer group has sent the message").
		WithField("producer_group").WithRemedy("name the group of its property PGROUP")
)

// errTopicDeleted refuses a commit.
var errTopicDeleted = ErrEnded.WithMsg("the message was deleted with its topic").
	WithRemedy("send a new message once the topic exists")

// errEarly says that the rollback of a check is not recorded, and that the transaction is checked again.
var errEarly = errors.New("the local transaction may still run")

// Ending is what a producer says about a transaction.
type Ending struct {
	// ID is the id of the transaction. Without it, Offset and MessageID are the half message's log offset and UNIQ_KEY.
	ID        string
	Offset    *int64
	MessageID string

	Group  string
	Commit bool
	// Checked marks the answer to a check, which may come while the sender's local transaction still runs.
	Checked bool
	// May refuses the call for the topic of the transaction, or returns nil.
	May func(topic string) error
}

func (e Ending) outcome() outcome {
	if e.Commit {
		return committed
	}
	return rolledBack
}

// End commits a transaction, or rolls it back. A commit also overrides a rollback that has answered a check, and a
// give-up. The further transactions share its write and its wait for the disk and the slaves. If it succeeds, it
// reports which of these have ended.
func (s *Service) End(ctx context.Context, e Ending, further ...Ending) (ended []bool, _ error) {
	var c confirmation
	written, err := s.endInOneWrite(ctx, &c, append([]Ending{e}, further...))
	if written == 0 && err == nil {
		err = s.end(ctx, &c, e)
	}
	for i := 0; i < len(further) && err == nil; i++ {
		ended = append(ended, 1+i < written || s.end(ctx, &c, further[i]) == nil)
	}
	if err := c.wait(ctx); err != nil {
		return nil, err
	}
	if e.Commit && errors.Is(err, ErrNoTransaction) {
		if n := s.unknownCommits.Add(1); n <= 16 || n&(n-1) == 0 {
			s.o.Log.WarnContext(ctx, "a commit names a transaction that this log does not have any more, or never had",
				"group", shortened(e.Group), "transaction_id", shortened(e.ID), "message_id", shortened(e.MessageID),
				"so_far", n)
		}
	}
	return ended, err
}

func (s *Service) end(ctx context.Context, c *confirmation, e Ending) error {
	h, err := s.transactionOf(ctx, e)
	if err != nil {
		return err
	}
	e.Checked = e.Checked || h.Answer
	was, err := s.decide(ctx, c, h.Entry, e.outcome(), func(t *term, r waiting.Record) (record.Draft, error) {
		return s.endingRecord(ctx, t, r, e)
	})
	switch {
	case errors.Is(err, errEarly), e.Checked && errors.Is(err, errTopicDeleted):
		return nil
	case err != nil:
		return err
	case was == waiting.Unknown:
		return ErrNoTransaction
	case was == waiting.Provisional && e.Commit:
		return ErrNoTransaction.WithMsg("the transaction was rolled back or given up, and its message is removed").
			WithRemedy("send the message again")
	case e.Checked: // the outcome was decided meanwhile, which is no error of the checker; the C# client would end on one
	case was == waiting.Closed && e.Commit:
		return ErrEnded.WithMsg("the transaction was rolled back")
	case was == waiting.Marked && !e.Commit:
		return ErrEnded.WithMsg("the transaction was committed")
	}
	return nil
}

// endingRecord checks that an ending may close a half record, and returns the record that does so.
func (s *Service) endingRecord(ctx context.Context, t *term, r waiting.Record, e Ending) (record.Draft, error) {
	if err := e.May(r.Topic()); err != nil {
		return record.Draft{}, err
	}
	// A gRPC producer's group is the message's topic. A message that was forwarded has the group of its first topic.
	if waiting.Group(r.View) != e.Group && (!e.Checked || e.Group != r.Topic()) {
		return record.Draft{}, ErrWrongGroup
	}
	if e.Commit {
		return s.commitRecord(ctx, t, r, e.Checked)
	}
	if e.Checked && s.repeatIfEarly(t, r.Entry) {
		return record.Draft{}, errEarly
	}
	if e.Checked || mayHaveTwoSenders(t, r) {
		return waiting.ProvisionalRollback(r.Entry.QueueOffset, time.Now().UnixMilli()), nil
	}
	return waiting.Op(r.Entry.QueueOffset, time.Now().UnixMilli()), nil
}

// commitRecord returns the record that delivers a half message. It also reads the earlier commits that isDuplicate
// needs.
func (s *Service) commitRecord(ctx context.Context, t *term, r waiting.Record, checked bool) (record.Draft, error) {
	if s.store.IsDeleted(r.View) { // Its next check closes it.
		return record.Draft{}, errTopicDeleted
	}
	d, err := s.deliveryDraft(ctx, r)
	if err != nil {
		return d, err
	}
	if checked {
		d.Properties = waiting.WithCheck(d.Properties, max(t.table.RetryOf(r.Entry.Ref).Sent, 1))
	}
	return d, s.readCommits(ctx, t, r)
}

// mayHaveTwoSenders reports whether an older release may have joined several sends in one transaction: by their
// DEDUP_KEY, or by their message id and body. The rollback of one of them must not refuse the commit of another.
func mayHaveTwoSenders(t *term, r waiting.Record) bool {
	if waiting.HasSerial(r.View) {
		return false
	}
	_, keyed := r.View.Property(rocketmq.PropertyDedupKey)
	return keyed || len(t.table.Siblings(r.Entry)) > 0
}

// transactionOf returns the handle of the transaction that an Ending names.
func (s *Service) transactionOf(ctx context.Context, e Ending) (waiting.Ticket, error) {
	if e.ID == "" && e.Offset != nil {
		half, err := s.transactionAt(ctx, *e.Offset, e.MessageID)
		return waiting.Ticket{Entry: half}, err
	}
	h, ok := waiting.ParseHandle(waiting.Halves, e.ID)
	if !ok {
		return h, errdefs.Invalid("transaction_id", "%.80q is not the id of a transaction", e.ID).
			WithRemedy("use transaction_id of the put's result, or of a check")
	}
	return h, nil
}

// transactionAt returns the entry of the half message at an offset of the log. The message id tells it from another
// message that a later master has put there.
func (s *Service) transactionAt(ctx context.Context, offset int64, messageID string) (waiting.Entry, error) {
	if _, err := s.currentTerm(ctx); err != nil {
		return waiting.Entry{}, err
	}
	unknown := func() *errdefs.Error { return ErrNoTransaction.WithField("offset").With("offset", offset) }
	if offset < 0 || offset >= s.log.End() {
		return waiting.Entry{}, unknown()
	}
	if err := s.log.Readable().Wait(ctx, offset+1); err != nil {
		return waiting.Entry{}, err
	}
	r, err := s.store.GetByOffset(offset, 0)
	if err != nil {
		return waiting.Entry{}, unknown().Wrap(err)
	}
	e, waits := s.o.Rules.EntryOf(&r.View)
	id, _ := r.View.Property(record.PropertyUniqueKey)
	if !waits || e.Queue != waiting.Halves || string(id) != messageID {
		return waiting.Entry{}, unknown()
	}
	return e, nil
}

// shortened bounds a caller's text for the log.
func shortened(text string) string { return text[:min(len(text), maxProducerID)] }
