package watchdog

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Timer ends a stream on which an answer is due and does not come. It has no goroutine: a time.Timer cancels the context.
type Timer struct {
	ctx    context.Context //nolint:containedctx // asked for its cause only
	cancel context.CancelCauseFunc
	timer  *time.Timer
	limit  time.Duration
}

// New returns the context of the stream and its stopped timer. stalled becomes the cause of the context when the timer expires.
func New(ctx context.Context, limit time.Duration, stalled *errdefs.Error) (context.Context, *Timer) {
	ctx, cancel := context.WithCancelCause(ctx)
	d := &Timer{ctx: ctx, cancel: cancel, limit: limit}
	d.timer = time.AfterFunc(limit, func() { cancel(stalled.With("silent_for", limit)) })
	d.timer.Stop()
	return ctx, d
}

// Start begins the time limit anew: the other side has to send something within it.
func (d *Timer) Start() { d.timer.Reset(d.limit) }

// Rest stops the timer while no answer is due.
func (d *Timer) Rest() { d.timer.Stop() }

// End cancels the stream's context, so that goroutines that still use it stop.
func (d *Timer) End() {
	d.timer.Stop()
	d.cancel(nil)
}

// Cause returns the stalled error if the timer ended the call, else err.
func (d *Timer) Cause(err error) error {
	if c := context.Cause(d.ctx); err != nil && c != nil && d.ctx.Err() != nil && c != d.ctx.Err() { //nolint:errorlint // compared by identity
		return c
	}
	return err
}

// Receive calls f with each message of the stream that open makes, and returns f's error as it is. An error of the
// stream names the node at addr. The stream's regular end is none. The time that f takes does not count as silence.
func Receive[Req, Resp any](ctx context.Context, limit time.Duration, stalled *errdefs.Error, addr string,
	open func(context.Context, Req, ...grpc.CallOption) (grpc.ServerStreamingClient[Resp], error),
	req Req, f func(*Resp) error,
) error {
	ctx, d := New(ctx, limit, stalled)
	defer d.End()
	stream, err := open(ctx, req)
	for err == nil {
		d.Start()
		var resp *Resp
		if resp, err = stream.Recv(); err != nil {
			break
		}
		d.Rest()
		if err := f(resp); err != nil {
			return err
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return nodes.Explain(d.Cause(err), addr)
}
