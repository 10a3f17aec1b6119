package rpc

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/turn"
	"github.com/tandemlog/tandem/services/internal/node"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// A disk that hangs holds the goroutine that writes to it. So callers do not write: they queue their puts for the one
// goroutine of RunAppends, and can leave at any time. The queue also keeps the order of arrival, and the puts that
// gather in it reach the log together, so that they share a wake-up of replication.

// maxQueuedPuts bounds that queue. A further put waits for a place.
const maxQueuedPuts = 4096

// errNotNext says that the put before it in its line was refused, and may still be stored over gRPC.
var errNotNext = errors.New("it is not the put's turn")

// queuedPut is a put on its way to the log.
type queuedPut struct {
	node.Put
	ctx context.Context //nolint:containedctx // of the caller, who waits
	try turn.Try
	// claimed is set by whoever comes first: RunAppends, which then appends, or the caller, who leaves.
	claimed  atomic.Bool
	appended chan error // capacity 1
	pending  store.Pending
}

var queuedPuts = sync.Pool{New: func() any { return &queuedPut{appended: make(chan error, 1)} }}

// Append implements node.Storage.
func (s *InProcess) Append(ctx context.Context, p node.Put, replaced <-chan struct{}) ([]*storagev1.PutResult, error) {
	method := s.put
	if p.IsBatch() {
		method = s.putBatch
	}
	call := method.Measure(ctx)
	results, err := s.append(ctx, p, replaced)
	for errors.Is(err, errNotNext) {
		results, err = s.append(ctx, p, replaced)
	}
	if !errors.Is(err, node.ErrNotStored) { // else the call over gRPC counts
		call.End(err)
	}
	return results, err
}

func (s *InProcess) append(ctx context.Context, p node.Put, replaced <-chan struct{}) ([]*storagev1.PutResult, error) {
	err := p.Turn.AwaitOrMove(ctx, s)
	if errors.Is(err, turn.ErrMoved) && s.writable() == nil { // the put before it is at an earlier master
		err = p.Turn.Await(ctx, s)
	}
	if err != nil || s.writable() != nil {
		return nil, node.ErrNotStored
	}
	q := queuedPuts.Get().(*queuedPut) //nolint:errcheck // the pool holds nothing else
	q.Put, q.ctx, q.try = p, ctx, p.Turn.Try()
	select {
	case s.puts <- q:
	case <-ctx.Done():
		return nil, node.ErrNotStored
	case <-replaced:
		return nil, node.ErrNotStored
	}
	p.Turn.Queued(s)
	err = q.await(replaced)
	if err != nil || q.pending.Status != store.PutOK {
		p.Turn.Queued(nil) // those behind it would be turned back at once
	}
	if err != nil {
		return nil, err
	}
	q.pending.Expired = replaced
	results, err := s.finish(ctx, &q.pending)
	*q = queuedPut{appended: q.appended}
	queuedPuts.Put(q)
	return results, err
}

// await waits until the put is in the log, or the store has given it a status.
func (q *queuedPut) await(replaced <-chan struct{}) (err error) {
	select {
	case err = <-q.appended:
		return err
	case <-q.ctx.Done():
		err = q.ctx.Err()
	case <-replaced:
		err = node.ErrReplaced
	}
	if q.claimed.CompareAndSwap(false, true) {
		q.Put, q.ctx, q.try = node.Put{}, nil, turn.Try{} // the queue of a hung disk must not keep the bodies
		return node.ErrNotStored
	}
	select {
	case err = <-q.appended:
	default:
	}
	return err
}

// finish waits for the flush and the slaves.
func (s *InProcess) finish(ctx context.Context, p *store.Pending) ([]*storagev1.PutResult, error) {
	first, err := s.service.store.Finish(ctx, p)
	if err != nil {
		return nil, err
	}
	if p.Batch != nil {
		return resultsOf(p.Batch), nil
	}
	one := new(struct { // a single allocation
		list   [1]*storagev1.PutResult
		result storagev1.PutResult
	})
	one.list[0] = &one.result
	setResult(&one.result, &first)
	return one.list[:], nil
}

// RunAppends writes the queued puts to the log until ctx ends.
func (s *InProcess) RunAppends(ctx context.Context) error {
	for m := new(store.Message); ; {
		select {
		case q := <-s.puts:
			if q.claimed.CompareAndSwap(false, true) {
				q.appended <- s.begin(q, m)
				*m = store.Message{}
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// begin appends a put. m is memory for its message.
func (s *InProcess) begin(q *queuedPut, m *store.Message) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = errdefs.Newf(errdefs.Internal, "PANIC", "the put failed inside the storage: %v", p)
		}
	}()
	if !q.Turn.IsNext() {
		return errNotNext
	}
	if s.service.store.Prepare(q.Messages[0].Topic) != nil { // the search for a new topic would hold up the queue
		return node.ErrNotStored
	}
	if w := (store.Wait{Acks: -1, Hurried: true}); !q.IsBatch() {
		*m = storeMessage(&q.Put, 0)
		q.pending, err = s.service.store.Begin(q.ctx, m, w)
	} else {
		batch := make([]store.Message, len(q.Messages))
		for i := range batch {
			batch[i] = storeMessage(&q.Put, i)
		}
		q.pending, err = s.service.store.BeginBatch(q.ctx, batch, w)
	}
	if err != nil && errdefs.ClassOf(err) != errdefs.DataLoss { // a log that has failed may hold a part
		return node.ErrNotStored
	}
	if q.pending.Status == store.PutOK {
		q.try.Appended()
	}
	return err
}

func storeMessage(p *node.Put, i int) store.Message {
	m := &p.Messages[i]
	return store.Message{
		PutID: p.IDOf(i), Topic: m.Topic, QueueID: p.Queue, Routed: true, Flag: m.Flag, SysFlag: m.SysFlag,
		BornTimestamp: m.BornTimestamp, BornHost: m.BornHost, ReconsumeTimes: m.ReconsumeTimes, Body: m.Body,
		Properties: m.Properties,
	}
}
