package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/idempotency"
	"github.com/tandemlog/tandem/services/ledger/internal/spans"
)

const (
	// streamWindow bounds the requests of one stream that are under way; the stream is read on only below it.
	streamWindow = 256
	// streamAnswer bounds the indexes of one answer, roughly.
	streamAnswer = 8192
	// settleTime is how long a stream that has failed waits for what the node has taken behind the failure.
	settleTime = time.Second
)

// errHalted: the stream has failed already, nothing more is queued.
var errHalted = errors.New("rpc: the stream has failed")

// underWay is a request of a stream.
type underWay struct {
	*idempotency.Pending
	first uint64 // its first sequence
	last  uint64
	began time.Time
	span  trace.Span
}

type appendStream = grpc.BidiStreamingServer[ledgerv1.AppendStreamRequest, ledgerv1.AppendStreamResponse]

// AppendStream implements LedgerService: one goroutine reads and queues, this one waits for each request in order and answers with
// all that are committed by then.
func (s *Ledger) AppendStream(stream appendStream) error {
	first, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil {
		return err
	}
	ctx, stopping := stream.Context(), (<-chan struct{})(nil)
	if first.GetShared() {
		if trace.SpanFromContext(ctx).IsRecording() {
			return nil // spans are wanted, one a call
		}
		ctx, stopping = context.WithoutCancel(ctx), ctx.Done()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in := &streamReader{
		s: s, who: authz.From(ctx), stream: stream, shared: first.GetShared(),
		place: s.appends.Stream(), pending: make(chan underWay, streamWindow), room: make(chan struct{}, streamWindow),
	}
	if first.GetShared() {
		if err := in.answer(&ledgerv1.AppendStreamResponse{}); err != nil {
			return err
		}
		first = nil
	}
	defer in.endSpans()
	go in.run(ctx, first, cancel)
	answer := &ledgerv1.AppendStreamResponse{}
	for {
		select {
		case p, more := <-in.pending:
			if !more {
				return in.ended()
			}
			<-in.room
			if answer, err = in.settle(ctx, &p, answer); err != nil {
				return err
			}
		case <-stopping:
			stopping = nil
			if err := stream.Send(&ledgerv1.AppendStreamResponse{
				Sequence: answer.GetSequence(), Closing: true, Generation: s.generation(), MembersIndex: s.membersIndex(),
			}); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// settle waits for p and adds it to the answer, which it sends when nothing more is committed; then it returns the next one.
// A recorded request has an answer of its own, which names its trace.
func (r *streamReader) settle(ctx context.Context, p *underWay, answer *ledgerv1.AppendStreamResponse) (*ledgerv1.AppendStreamResponse, error) {
	id := traceID(p.span)
	if len(answer.GetIndexes()) > 0 && (!p.Committed() || id != "") {
		if err := r.answer(answer); err != nil {
			tracing.End(p.span, err)
			return nil, err
		}
		answer = &ledgerv1.AppendStreamResponse{}
	}
	done, err := r.finish(ctx, p)
	r.measure(p, err)
	tracing.End(p.span, err)
	if err != nil {
		return nil, r.s.fail(from(r.notTaken(ctx, p, err), err))
	}
	r.s.appended(ctx, &done)
	answer.Sequence, answer.Term, answer.TraceId = p.last, int64(done.Term), id
	answer.Indexes = indexesOf(answer.Indexes, done.Indexes)
	if len(r.pending) > 0 && len(answer.Indexes) < streamAnswer && id == "" {
		return answer, nil
	}
	return &ledgerv1.AppendStreamResponse{}, r.answer(answer)
}

// measure records how long a request has waited. On a shared stream, it counts once for each caller.
func (r *streamReader) measure(p *underWay, err error) {
	appends := uint64(1)
	if r.shared {
		appends += p.last - p.first
	}
	r.s.meters.waited(context.Background(), appends, p.began, err)
}

// answer sends what was committed, and how much the client may have under way.
func (r *streamReader) answer(a *ledgerv1.AppendStreamResponse) error {
	entries, bytes := r.place.Share()
	a.CommittedIndex, a.WindowEntries, a.WindowBytes = r.s.committed(), int32(entries), bytes
	quotaEntries, quotaBytes := r.who.SendWindow()
	a.WindowEntries, a.WindowBytes = min(a.WindowEntries, quotaEntries), min(a.WindowBytes, quotaBytes)
	a.Generation, a.MembersIndex = r.s.generation(), r.s.membersIndex()
	return r.stream.Send(a)
}

func (r *streamReader) finish(ctx context.Context, p *underWay) (idempotency.Result, error) {
	if p.Committed() {
		return p.Wait(ctx)
	}
	ctx, cancel := context.WithDeadline(ctx, p.began.Add(r.s.limits.AppendTimeout))
	defer cancel()
	return p.Wait(ctx)
}

// streamReader is the reading half of an AppendStream; it owns the stream's receiving side.
type streamReader struct {
	s        *Ledger
	who      *authz.Caller
	stream   appendStream
	shared   bool // Each body is the append of another caller.
	place    *idempotency.Stream
	pending  chan underWay
	room     chan struct{} // one a request in pending, so that putting it there never blocks
	err      error         // why it ended, nil when the client closed; read after pending is closed
	panicked any           // what it has panicked with, likewise

	mu     sync.Mutex
	halted bool // nothing is queued any more: what was is in pending

	client   []byte
	next     uint64 // 0: before the first request
	recorded int    // requests that were recorded because the stream is sampled
}

// ended returns why the reader has ended. A panic goes on here, where the server's interceptors recover it.
func (r *streamReader) ended() error {
	if r.panicked != nil {
		panic(r.panicked)
	}
	return r.err
}

// run queues requests, of which one may have been read, until the client closes the stream. Where that is gone it calls gone.
func (r *streamReader) run(ctx context.Context, req *ledgerv1.AppendStreamRequest, gone func()) {
	defer close(r.pending)
	defer func() { r.panicked = recover() }()
	for ; ; req = nil {
		var err error
		if req == nil {
			req, err = r.stream.Recv()
		}
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			r.err = err
			if status.Code(err) == codes.Canceled {
				gone()
			}
			return
		}
		select {
		case r.room <- struct{}{}:
		case <-ctx.Done():
			r.err = context.Cause(ctx)
			return
		}
		err = r.begin(ctx, req)
		if errors.Is(err, errHalted) {
			return
		}
		if err != nil {
			r.err = r.s.fail(from(req.GetSequence(), err))
			return
		}
	}
}

// halt ends the queueing and takes the requests that are under way.
func (r *streamReader) halt() []underWay {
	r.mu.Lock()
	r.halted = true
	r.mu.Unlock()
	var behind []underWay
	for more := true; more; {
		select {
		case q, ok := <-r.pending:
			more = ok
			if ok {
				behind = append(behind, q)
			}
		default:
			more = false
		}
	}
	return behind
}

// notTaken ends the queueing and returns the number from which on nothing was appended, after p has failed with err: what came
// behind p, queued already, may have been taken all the same.
func (r *streamReader) notTaken(ctx context.Context, p *underWay, err error) uint64 {
	behind := r.halt()
	next := p.first
	if errors.Is(err, idempotency.ErrUnknown) {
		next = p.last + 1
	}
	now, cancel := context.WithCancel(ctx)
	cancel()
	ctx, cancel = context.WithTimeout(ctx, settleTime)
	defer cancel()
	errs := make([]error, len(behind))
	for i := range behind {
		_, errs[i] = behind[i].Wait(now) // who waits in the queue leaves it
	}
	for i, q := range behind {
		if errors.Is(errs[i], idempotency.ErrUnknown) {
			_, errs[i] = q.Wait(ctx)
		}
		r.measure(&q, errs[i])
		tracing.End(q.span, errs[i])
		if errs[i] == nil || errors.Is(errs[i], idempotency.ErrUnknown) {
			next = q.last + 1
		}
	}
	return next
}

// from adds the number of the first body that was not appended.
func from(sequence uint64, err error) error {
	if e := errdefs.As(err); e != nil {
		return e.With("sequence", sequence)
	}
	return err
}

// begin checks a request and queues it; it returns when the stream may go on.
func (r *streamReader) begin(ctx context.Context, req *ledgerv1.AppendStreamRequest) error {
	span := r.startRequest(req)
	request, err := r.check(req)
	if err == nil {
		err = r.who.Pace(ctx, len(request.Bodies), sizeOf(request.Bodies)) // the stream is not read meanwhile
	}
	if err != nil {
		tracing.End(span, err)
		return err
	}
	request.Caller = spans.CallerOf(span)
	p := underWay{span: span, first: req.GetSequence(), began: time.Now()}
	p.last = p.first + uint64(len(req.GetBodies())) - 1
	r.next = p.last + 1
	if err := r.queue(request, &p); err != nil {
		tracing.End(span, err)
		return err
	}
	return r.place.Ready(ctx)
}

// queue hands a request to the appender and to the half that answers, or to neither.
func (r *streamReader) queue(request idempotency.Request, p *underWay) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.halted {
		return errHalted
	}
	var err error
	if p.Pending, err = r.place.Append(request); err == nil {
		r.pending <- *p
	}
	return err
}

func (r *streamReader) check(req *ledgerv1.AppendStreamRequest) (idempotency.Request, error) {
	out := idempotency.Request{Bodies: req.GetBodies(), Channel: req.GetChannel()}
	switch {
	case req.GetSequence() == 0:
		return out, errdefs.Invalid("sequence", "is 0; sequences begin at 1")
	case r.next != 0 && req.GetSequence() != r.next:
		return out, errdefs.Invalid("sequence", "%d does not follow, expected %d", req.GetSequence(), r.next)
	case r.next != 0 && !bytes.Equal(req.GetClientId(), r.client):
		return out, errdefs.Invalid("client_id", "is not that of the stream's first request")
	case req.GetSequence()+uint64(len(req.GetBodies())) < req.GetSequence():
		return out, errdefs.Invalid("sequence", "%d leaves no room for %d entries", req.GetSequence(), len(req.GetBodies()))
	case req.GetAfterIndex() < int64(raft.NoIndex):
		return out, errdefs.Invalid("after_index", "%d is below -1", req.GetAfterIndex())
	}
	if err := r.s.checkID(req.GetGroupId()); err != nil {
		return out, err
	}
	if err := r.s.checkBodies(req.GetBodies(), req.GetChannel(), "bodies"); err != nil {
		return out, err
	}
	r.client = req.GetClientId()
	if len(r.client) == 0 {
		return out, nil
	}
	client, err := clientOf(r.client, "client_id")
	out.Client, out.First, out.After = &client, req.GetSequence(), raft.Index(req.GetAfterIndex())
	return out, err
}
