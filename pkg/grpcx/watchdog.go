package grpcx

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Watchdog ends a stream on which an answer is due and does not come. It has no goroutine: a time.Timer
// cancels the context.
type Watchdog struct {
	ctx    context.Context //nolint:containedctx // asked for its cause only
	cancel context.CancelCauseFunc
	timer  *time.Timer
	limit  time.Duration
}

// NewWatchdog returns the context of the stream and its stopped timer. stalled becomes the cause of the context when
// the timer expires.
func NewWatchdog(ctx context.Context, limit time.Duration, stalled *errdefs.Error) (context.Context, *Watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	d := &Watchdog{ctx: ctx, cancel: cancel, limit: limit}
	d.timer = time.AfterFunc(limit, func() { cancel(stalled.With("silent_for", limit)) })
	d.timer.Stop()
	return ctx, d
}

// Start begins the time limit anew: the other side has to send something within it.
func (d *Watchdog) Start() { d.timer.Reset(d.limit) }

// Rest stops the timer while no answer is due.
func (d *Watchdog) Rest() { d.timer.Stop() }

// End cancels the stream's context, so that goroutines that still use it stop.
func (d *Watchdog) End() {
	d.timer.Stop()
	d.cancel(nil)
}

// Cause returns the stalled error if the timer ended the call, else err.
func (d *Watchdog) Cause(err error) error {
	//nolint:errorlint // compared by identity
	if c := context.Cause(d.ctx); err != nil && c != nil && d.ctx.Err() != nil && c != d.ctx.Err() {
		return c
	}
	return err
}
