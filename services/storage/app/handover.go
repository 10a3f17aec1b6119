package app

import (
	"context"
	"log/slog"
	"time"
)

// runDispatch builds queues until ctx ends, and then the rest of them: there are no more appends, and the next program that opens the folder, a
// RocketMQ broker too, finds all messages in their queues. That may take half of what is left for actors. Where it is not enough the
// log knows that and leaves the folder as RocketMQ needs it.
func (a *app) runDispatch(ctx context.Context) error {
	if err := a.dispatch.Run(ctx); err != nil {
		return err
	}
	left := a.env.ActorBudget()
	if at := a.stopped.Load(); at != nil {
		left -= time.Since(*at)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), left/2)
	defer cancel()
	from, err := a.dispatch.Finish(ctx)
	unqueued := int64(-1)
	if err != nil {
		a.env.Logger.Warn("queues lack the last messages: the next start goes on there, Tandem's or RocketMQ's",
			slog.Int64("queued", from), slog.Int64("log_end", a.log.End()), slog.Any("error", err))
		unqueued = from
		a.queuesBehind = a.dispatch.Ready() != nil
	}
	if owed := a.queues.FirstUnbuilt(); owed > 0 && (unqueued < 0 || owed <= unqueued) {
		unqueued = owed - 1 // in the record
	}
	a.handback.Finish(ctx)
	if !a.exportLite(ctx) {
		unqueued = a.log.FirstOffset()
	}
	a.log.Unqueued(unqueued)
	return nil
}
