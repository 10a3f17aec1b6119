package nodes

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// watchEvery is the silence after which a node is checked, unless the last check has said otherwise.
const watchEvery = 500 * time.Millisecond

// errLeftBehind ends the calls to a node that its group goes on without. It is judged as a broken connection is.
var errLeftBehind = errdefs.New(errdefs.Unavailable, grpcx.ReasonUnreachable,
	grpcx.UnreachableText+"the node is silent or cut off from its group, and another one is master")

// watch is a connection whose calls end when the node is left behind. A machine that hangs or has lost its network
// closes no connection, and keepalive takes five times as long as a failover. A node that is of use is never checked.
type watch struct {
	conn grpc.ClientConnInterface
	// check says whether to give the node up, and when to look again. broken says that a call has lost its connection.
	check func(broken bool) (leftBehind bool, next time.Duration)

	answered   atomic.Bool // since the last look, with progress
	broken     atomic.Bool // since the last check
	leftBehind atomic.Bool // at the last look
	idle       atomic.Bool // No one waited for any of the calls at the last look.

	mu    sync.Mutex
	calls map[context.Context]context.CancelCauseFunc
	asked bool // a call has begun since the last look
	due   bool // a look will come
}

// enter returns the context of a call, and what is called when it has ended.
func (w *watch) enter(ctx context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls[ctx], w.asked = cancel, true
	if !w.due {
		w.due = true
		time.AfterFunc(watchEvery, w.look)
	}
	return ctx, func() {
		cancel(nil)
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.calls, ctx)
	}
}

func (w *watch) look() {
	w.mu.Lock()
	used, answered := w.asked || len(w.calls) > 0, w.answered.Swap(false)
	w.idle.Store(!w.asked && !w.hasAwaitedCall())
	w.asked, w.due = false, used
	w.mu.Unlock()
	if !used {
		w.leftBehind.Store(false)
		return
	}
	leftBehind, next := false, watchEvery
	if !answered {
		leftBehind, next = w.check(w.broken.Swap(false))
	}
	leftBehind = leftBehind && !w.answered.Load()
	w.leftBehind.Store(leftBehind)
	if leftBehind {
		w.mu.Lock()
		for _, cancel := range w.calls {
			cancel(errLeftBehind)
		}
		w.mu.Unlock()
	}
	time.AfterFunc(next, w.look)
}

// progress reports whether an answer has messages or the results of puts. A node that is cut off goes on saying that
// nothing is new.
func progress(resp any) bool {
	switch r := resp.(type) {
	case *storagev1.PutResponse, *storagev1.PutBatchResponse, *storagev1.PutStreamResponse,
		*storagev1.SendGroupsResponse:
		return true
	case *storagev1.GetResponse:
		return len(r.GetMessages())+len(r.GetRecords()) > 0
	case *storagev1.GetManyResponse:
		return len(r.GetResults()) > 0 && progress(r.GetResults()[0])
	case *storagev1.GetStreamResponse:
		return len(r.GetMessages()) > 0
	default:
		return false
	}
}

// outcome notes an answer, and says of a call that look has ended why.
func (w *watch) outcome(ctx context.Context, resp any, err error) error {
	switch {
	case err == nil:
		if progress(resp) {
			w.answered.Store(true)
		}
	case errors.Is(context.Cause(ctx), errLeftBehind) && errors.Is(grpcx.FromStatus(err), context.Canceled):
		return errLeftBehind
	case errdefs.ReasonOf(err) == grpcx.ReasonUnreachable:
		w.answered.Store(false)
		w.broken.Store(true)
	}
	return err
}

// Invoke implements grpc.ClientConnInterface.
func (w *watch) Invoke(ctx context.Context, method string, req, resp any, o ...grpc.CallOption) error {
	ctx, leave := w.enter(ctx)
	defer leave()
	return w.outcome(ctx, resp, w.conn.Invoke(ctx, method, req, resp, o...))
}

// NewStream implements grpc.ClientConnInterface.
func (w *watch) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, o ...grpc.CallOption,
) (grpc.ClientStream, error) {
	ctx, leave := w.enter(ctx)
	stream, err := w.conn.NewStream(ctx, desc, method, o...)
	if err != nil {
		defer leave()
		return nil, w.outcome(ctx, nil, err)
	}
	context.AfterFunc(ctx, leave)
	return watchedStream{stream, func(resp any, err error) error {
		if err != nil {
			defer leave()
		}
		return w.outcome(ctx, resp, err)
	}}, nil
}

type watchedStream struct {
	grpc.ClientStream
	received func(any, error) error
}

// RecvMsg implements grpc.ClientStream.
func (s watchedStream) RecvMsg(m any) error { return s.received(m, s.ClientStream.RecvMsg(m)) }
