package client

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/trace"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/client/internal/share"
	"github.com/tandemlog/tandem/pkg/client/internal/stream"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Outcome is what became of one message of a Sender: a Result, or an Err with the meaning that the package comment gives.
type Outcome struct {
	Sequence uint64
	Message  *Message // as it was given to Send
	Result   *Result
	Err      error
}

// Sender puts many messages, in order, over one stream. Its Run does the work; Producer.Stream runs one for the length of a
// function. All methods may be called concurrently; messages keep the order of the calls to Send.
type Sender struct {
	p     *Producer
	core  *stream.Sender[pending, *Result, storagev1.PutStreamRequest, storagev1.PutStreamResponse]
	retry *nodes.Retry[*nodes.Node] // It belongs to the goroutine of Run.
}

// pending is one message on its way.
type pending struct {
	given   *Message // the caller's
	message *Message // as it goes out
	done    func(Outcome)
	span    trace.Span
	began   time.Time // of a message with a put id or a recorded span
	size    int       // of message in a request, bytes, rounded up
}

type (
	item    = stream.Item[pending, *Result]
	options = stream.Options[pending, *Result, storagev1.PutStreamRequest, storagev1.PutStreamResponse]
)

// Sender returns a sender; nothing moves until its Run is called.
func (p *Producer) Sender() *Sender {
	s := &Sender{p: p}
	s.core = stream.New(options{
		MaxItems: p.o.MaxInFlight, MaxBytes: p.o.MaxInFlightBytes, Resend: p.o.Resend, Renumber: true,
		Request: p.request,
		Read: func(r *storagev1.PutStreamResponse) (uint64, share.Answers[*Result]) {
			return r.GetSequence(), answersOf(r)
		},
		Judge: func(r *Result) (stored, elsewhere bool) {
			return Stored(r.GetStatus()), r.GetStatus() == StatusNotMaster
		},
		NotTaken: notTaken, Moved: p.c.nodes.Moved, Report: s.report,
		Unknown: ErrOutcomeUnknown, Stalled: ErrStalled, Ended: errEnded, Refused: errNotMaster,
	})
	return s
}

// Stream runs a Sender while f uses it and returns when every message has its outcome. The error is f's or the
// stream's. Errors of single messages go to their callbacks only.
func (p *Producer) Stream(ctx context.Context, f func(*Sender) error) error {
	return stream.Use(ctx, p.Sender(), f)
}

// Send takes over a message and returns its sequence, counted from 1. It blocks while MaxInFlight or MaxInFlightBytes are
// full, or this stream's share of what the node has under way for all of them. done gets the outcome, in the order of the
// sequences, from the goroutine of Run: it must not call Send, Await or Flush. It may be nil. Message and its fields must not be
// changed until then. After an error done is never called.
func (s *Sender) Send(ctx context.Context, m *Message, done func(Outcome)) (uint64, error) {
	if m.GetTopic() == "" {
		return 0, errdefs.Invalid("topic", "is empty")
	}
	if len(m.GetBody()) == 0 {
		return 0, errdefs.Invalid("body", "is empty")
	}
	spanCtx, span := s.p.c.spans.Start(ctx, m.GetTopic(), 1)
	e := pending{given: m, message: s.p.prepare(spanCtx, m), done: done, span: span}
	e.size = sizeOf(e.message)
	if e.message.GetPutId() != 0 || span.IsRecording() {
		e.began = time.Now()
	}
	var seq uint64
	var err error
	if limit := s.p.c.o.MaxMessage - requestRoom; e.size > limit {
		err = errTooLarge.WithMsg("trying to send message larger than max (%d vs. %d)", e.size+requestRoom, s.p.c.o.MaxMessage)
	} else {
		seq, err = s.core.Send(ctx, e, len(m.GetBody()))
	}
	if err != nil {
		endPutSpan(span, e.message, nil, err)
	}
	return seq, err
}

// Await returns when every message up to sequence has its outcome and its callback has returned, or with the error of ctx.
func (s *Sender) Await(ctx context.Context, sequence uint64) error {
	return s.core.Await(ctx, sequence)
}

// Flush awaits everything sent so far.
func (s *Sender) Flush(ctx context.Context) error { return s.core.Flush(ctx) }

// Close ends the input: Run returns when what was sent has its outcomes. It does not wait.
func (s *Sender) Close() { s.core.Close() }

// Run sends until ctx ends, or until Close and all outcomes are there (nil), or until a failure that trying again does not
// mend: then every message left gets that error, as does every later Send. It may be called once.
func (s *Sender) Run(ctx context.Context) error { return s.core.Run(ctx, s.run) }

func (s *Sender) run(ctx context.Context) error {
	s.retry = s.p.newRetry(s.p.c.o.Timeout)
	for {
		idled, more := s.core.Wait(ctx)
		if !more {
			return ctx.Err()
		}
		n, err := s.p.c.nodes.WritableMaster(ctx)
		progress := false
		if err == nil {
			progress, err = s.core.Session(ctx, n.Addr, s.p.c.o.Timeout+s.p.o.SlaveTimeout, n.Msg.PutStream)
		}
		if progress || idled {
			s.retry = s.p.newRetry(s.p.c.o.Timeout)
		}
		switch {
		case err == nil || s.core.Oldest() == nil:
			continue
		case ctx.Err() != nil:
			return ctx.Err()
		case hopeless(err):
			return err
		}
		if _, err := s.retry.Next(ctx, n, err); err != nil {
			return err
		}
	}
}

// hopeless reports whether another stream would end the same way. Single messages have their outcomes already.
func hopeless(err error) bool {
	switch errdefs.ClassOf(err) {
	case errdefs.Unauthenticated, errdefs.PermissionDenied, errdefs.Unimplemented:
		return true
	default:
		return errors.Is(err, ErrClosed) || errdefs.ReasonOf(err) == grpcx.ReasonMessageTooLarge
	}
}

const (
	// requestRoom is what a request of a Sender takes beside its messages, and more, bytes.
	requestRoom = 1 << 10
	// messageRoom is what the small fields of a message take at most, and fieldRoom what a text or a property takes beside its
	// own bytes.
	messageRoom, fieldRoom = 112, 16
)

// sizeOf returns what a message takes in a request, bytes, rounded up.
func sizeOf(m *Message) int {
	n := messageRoom + len(m.GetTopic()) + len(m.GetBody()) + len(m.GetTag())
	for _, k := range m.GetKeys() {
		n += fieldRoom + len(k)
	}
	for k, v := range m.GetProperties() {
		n += fieldRoom + len(k) + len(v)
	}
	for _, batched := range m.GetBatch().GetMessages() {
		n += sizeOf(batched)
	}
	return n
}

// request makes a request of the first waiting messages.
func (p *Producer) request(number uint64, waiting []*item) (*storagev1.PutStreamRequest, int) {
	bound := min(p.o.MaxBatchBytes, p.c.o.MaxMessage-requestRoom)
	n, size := 0, 0
	for n < len(waiting) && n < p.o.MaxBatch {
		size += waiting[n].Value.size
		if n > 0 && size > bound {
			break
		}
		n++
	}
	req := &storagev1.PutStreamRequest{
		Sequence: number, Messages: make([]*Message, n), Acks: p.o.Acks, Timeout: p.timeout(),
	}
	for i := range n {
		req.Messages[i] = tryOf(waiting[i].Value.message, waiting[i].Value.began, waiting[i].Maybe)
	}
	return req, n
}

// notTaken reads from the storage's error from which message on nothing was stored, and whether that one is itself the
// reason.
func notTaken(err error, open, last uint64) (from uint64, culprit bool) {
	if errdefs.ReasonOf(err) == grpcx.ReasonMessageTooLarge && open == last { // only the last request is left to be it
		return last, false
	}
	if from = nodes.NotTaken(err); from < open {
		return 0, false
	}
	return from, errdefs.ClassOf(err) == errdefs.InvalidArgument && from == open
}

// report hands a message its outcome.
func (s *Sender) report(i *item, err error) {
	o := Outcome{Sequence: i.Sequence, Message: i.Value.given, Result: i.Answer, Err: err}
	if status := i.Answer.GetStatus(); i.Maybe && err == nil && !Stored(status) {
		o.Result = nil
		o.Err = ErrOutcomeUnknown.Wrap(errdefs.New(errdefs.FailedPrecondition, StatusName(status), "a later try was refused"))
	}
	s.retry.TraceWaitSince(i.Value.span, i.Value.began, nodes.WaitForMaster)
	endPutSpan(i.Value.span, i.Value.message, o.Result, o.Err)
	if i.Value.done != nil {
		i.Value.done(o)
	}
}
