package rpc

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	// streamWindow and streamRequests bound the messages of one stream that are appended and not answered yet, and their
	// requests; the stream is read on only below both.
	streamWindow   = 8192
	streamRequests = 1024
	// streamAnswer bounds the results of one answer.
	streamAnswer = 1024
	// streamGroupSize bounds the messages of a request that are appended together.
	streamGroupSize = 256
)

// PutStream implements MessageService: one goroutine reads and appends, this one waits for the messages in order and
// answers, all of a request at once.
func (s *MessageServer) PutStream(stream putStream) error {
	first, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return nil
	} else if err != nil {
		return err
	}
	ctx, stopping, counted := stream.Context(), (<-chan struct{})(nil), 0
	who := authz.From(ctx)
	who.Checks() // putReader.begin checks the rights.
	if first.GetShared() {
		if trace.SpanFromContext(ctx).IsRecording() {
			return nil // spans are wanted, one a call
		}
		if err := s.welcome(stream, first, &counted); err != nil {
			return err
		}
		// The server's stop does not end the stream, because its callers still need the results of what they have sent.
		ctx, stopping = context.WithoutCancel(ctx), ctx.Done()
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in := &putReader{
		store: s.store, who: who, from: callerOf(ctx), shared: first.GetShared(),
		appended: make(chan []store.Pending, streamRequests), room: semaphore.NewWeighted(streamWindow),
		ahead: readAhead{recv: stream.Recv, prepare: s.prepareFor(who)},
	}
	in.ahead.keep(received{req: first})
	go in.run(ctx, cancel)
	var last store.Pending
	for sent := uint64(0); ; {
		select {
		case ps, more := <-in.appended:
			if !more {
				return in.ended()
			}
			answer, err := s.answer(ctx, ps, &last)
			if err != nil {
				return err
			}
			sent += uint64(len(ps))
			answer.Sequence = sent
			answer.WindowMessages, answer.WindowBytes = s.windowOf(who, &counted)
			if err := stream.Send(answer); err != nil {
				return err
			}
			in.room.Release(roomOf(ps))
			in.spare.Put(&ps)
		case <-stopping:
			stopping = nil
			if err := stream.Send(&storagev1.PutStreamResponse{Sequence: sent, Closing: true}); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

type putStream = grpc.BidiStreamingServer[storagev1.PutStreamRequest, storagev1.PutStreamResponse]

// welcome answers the first request of a shared stream.
func (s *MessageServer) welcome(stream putStream, first *storagev1.PutStreamRequest, counted *int) error {
	w, err := waitOf(first.Acks, first.GetTimeout())
	if err != nil {
		return err
	}
	answer := &storagev1.PutStreamResponse{
		SlaveTimeout: durationpb.New(cmp.Or(w.Timeout, s.store.SlaveTimeout())), TakesBatches: true,
	}
	if s.FlushTimeout > 0 {
		answer.FlushTimeout = durationpb.New(min(cmp.Or(flushOf(first), s.FlushTimeout), s.FlushTimeout))
	}
	answer.WindowMessages, answer.WindowBytes = s.windowOf(authz.From(stream.Context()), counted)
	return stream.Send(answer)
}

func flushOf(req *storagev1.PutStreamRequest) time.Duration {
	return max(req.GetFlushTimeout().AsDuration(), 0)
}

// answer waits for the results of what was appended. It keeps the stream's last stored put in last.
func (s *MessageServer) answer(
	ctx context.Context, ps []store.Pending, last *store.Pending,
) (*storagev1.PutStreamResponse, error) {
	answer := &storagev1.PutStreamResponse{Results: make([]*storagev1.PutResult, len(ps))}
	results := make([]storagev1.PutResult, len(ps)) // One allocation serves all results.
	waits := [2]context.Context{ctx, ctx}           // The first message has its own context.
	if tracing.Recorded(ctx) {                      // They travel together, so only the first one's waits have spans.
		waits[1] = tracing.Untraced(ctx)
	}
	earlier := last
	for i := range ps {
		r := ps[i].Result
		if r.Status != postponed {
			ps[i].Follow(earlier)
			var err error
			if r, err = s.store.Finish(waits[min(i, 1)], &ps[i]); err != nil {
				return nil, err
			}
			if r.Offset >= 0 {
				earlier = &ps[i]
			}
		}
		setResult(&results[i], &r)
		if ps[i].Batch != nil {
			results[i].Batch = &storagev1.PutBatchResponse{Results: resultsOf(ps[i].Batch)}
		}
		answer.Results[i] = &results[i]
	}
	*last = *earlier
	linkTrace(ctx, false, answer.Results...)
	s.traceStreamLate(ctx, ps)
	return answer, nil
}

// putReader is the reading half of a PutStream; it owns the stream's receiving side.
type putReader struct {
	store    Store
	ahead    readAhead
	who      *authz.Caller
	from     caller
	shared   bool                 // by callers who do not wait for each other
	appended chan []store.Pending // the messages of a request, or of a part of a large one
	room     *semaphore.Weighted  // bounds the messages in appended
	spare    sync.Pool            // has *[]store.Pending
	err      error                // why it ended, nil when the client closed; read after appended is closed
	panicked any                  // what it has panicked with, likewise
}

// ended returns why the reader has ended. A panic goes on here, where the server's interceptors recover it.
func (r *putReader) ended() error {
	if r.panicked != nil {
		panic(r.panicked)
	}
	return r.err
}

// run appends until the client closes the stream. Where that is gone it calls gone.
func (r *putReader) run(ctx context.Context, gone func()) {
	defer close(r.appended)
	defer func() { r.panicked = recover() }()
	for next := uint64(1); ; {
		req, err := r.ahead.next()
		if err != nil {
			if !errors.Is(err, io.EOF) { // the client has closed it
				r.err = err
				if status.Code(err) == codes.Canceled {
					gone()
				}
			}
			return
		}
		if req.GetSequence() != next {
			r.err = errdefs.Invalid("sequence", "%d does not follow, expected %d", req.GetSequence(), next)
			return
		}
		w, err := waitOf(req.Acks, req.GetTimeout())
		if err != nil {
			r.err = withSequence(next, err)
			return
		}
		w.Flush = flushOf(req)
		for part := range slices.Chunk(req.GetMessages(), partSize(r.who, req.GetMessages())) {
			r.err = r.ahead.readDuring(ctx, part, r.shared, func() error { return r.append(ctx, part, w, next) })
			if r.err != nil {
				return
			}
			next += uint64(len(part))
		}
	}
}

// append appends messages, the first of which is number next, and hands over those that it could. A message that stands
// for a batch comes alone.
func (r *putReader) append(ctx context.Context, ms []*storagev1.Message, w store.Wait, next uint64) error {
	count := max(len(ms), min(len(ms[0].GetBatch().GetMessages()), packedbatch.MaxUnpacked))
	if r.who.HasQuota() { // the stream is not read meanwhile
		if err := r.who.Pace(ctx, count, quotaBytes(ms)); err != nil {
			return withSequence(next, err)
		}
	}
	if err := r.room.Acquire(ctx, int64(count)); err != nil {
		return err
	}
	var ps []store.Pending
	if spare, ok := r.spare.Get().(*[]store.Pending); ok {
		ps = (*spare)[:0]
	}
	var failed error
	for part := range slices.Chunk(ms, streamGroupSize) {
		if ps, failed = r.begin(ctx, part, w, ps); failed != nil {
			failed = withSequence(next+uint64(len(ps)), failed)
			break
		}
	}
	if unused := int64(count) - roomOf(ps); unused > 0 {
		r.room.Release(unused)
	}
	if len(ps) == 0 {
		return failed
	}
	select {
	case r.appended <- ps:
		return failed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// withSequence adds the number of the first message that was not stored, so that the client can send it again.
func withSequence(sequence uint64, err error) error {
	if e := errdefs.As(err); e != nil {
		return e.With("sequence", sequence)
	}
	return err
}

// postponed is the status of a message that was not stored since others of a shared stream would have waited for it.
const postponed store.Status = 0

var errNewTopic = errdefs.New(errdefs.Unavailable, "TOPIC_NEW", "the topic is new: put the message by a call of its own")

// streamGroup is the memory for messages that are appended together.
type streamGroup struct {
	puts     [streamGroupSize]store.Put
	messages [streamGroupSize]store.Message
	chain    [streamGroupSize]*store.Put
}

var streamGroups = sync.Pool{New: func() any { return new(streamGroup) }}

// begin appends messages as a group, and adds their outcomes to ps. An error ends the stream, and nothing behind its
// message may be stored. So each put follows the one before it, and those behind a refused put are appended singly.
func (r *putReader) begin(
	ctx context.Context, ms []*storagev1.Message, w store.Wait, ps []store.Pending,
) ([]store.Pending, error) {
	g := streamGroups.Get().(*streamGroup) //nolint:errcheck // the pool holds nothing else
	defer func() {
		clear(g.puts[:len(ms)])
		clear(g.messages[:len(ms)])
		streamGroups.Put(g)
	}()
	var last *store.Put
	chain := g.chain[:0]
	for i, m := range ms {
		p := &g.puts[i]
		*p = store.Put{Context: ctx, Wait: w, Messages: g.messages[i : i+1], After: last}
		if p.Err = r.convert(m, p); p.Err == nil {
			chain, last = append(chain, p), p
		} else if _, err := refusalOf(p.Err); err != nil {
			break
		}
	}
	r.store.BeginGroup(chain)
	for i := range ms {
		p := &g.puts[i]
		if errors.Is(p.Err, store.ErrNotNext) {
			p.After = nil
			r.store.BeginGroup(append(chain[:0], p))
		}
		if p.Err != nil {
			if p.Pending, p.Err = refusalOf(p.Err); p.Err != nil {
				return ps, p.Err
			}
		}
		ps = append(ps, p.Pending)
	}
	return ps, nil
}

// convert checks a message of the stream, and fills in p.Messages, which has room for one.
func (r *putReader) convert(m *storagev1.Message, p *store.Put) error {
	err := checkPut(r.who, r.store, m)
	switch p.IsBatch = isBatch(m); {
	case err != nil:
	case r.shared && r.ahead.isNew(m.GetTopic()):
		err = errNewTopic
	case p.IsBatch:
		p.Messages, err = r.batchOf(m)
	default:
		p.Messages[0], err = messageOf(r.from, "messages", m)
	}
	return err
}

// refusalOf makes a status of what is wrong with a message or with this node's role, so that the stream goes on. It
// returns other errors, which end the stream.
func refusalOf(err error) (store.Pending, error) {
	refused := store.Pending{Result: store.Result{Offset: -1, Err: err}}
	switch class := errdefs.ClassOf(err); {
	case errors.Is(err, errNewTopic):
		refused.Status = postponed
	case class == errdefs.InvalidArgument, class == errdefs.Unimplemented, class == errdefs.NotFound, class == errdefs.PermissionDenied:
		refused.Status = store.MessageIllegal
	case errdefs.ReasonOf(err) == errdefs.ReasonNotMaster:
		refused.Status = store.NotMaster
	default:
		return refused, err
	}
	return refused, nil
}
