package app

import (
	"context"
	"log/slog"
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	// lastWait is how long a stop waits for slaves to confirm what was put.
	lastWait = time.Second
	// afterHandOver is how much of its time a stop keeps at most for the steps that follow the handover.
	afterHandOver = 5 * time.Second
)

// drainPuts ends the puts before the links end that they wait for. It stops first: with ha.failover a master hands
// over; then no put is taken any more, the slaves in sync get a moment to confirm the last ones, and what still waits
// gets its status.
func (a *app) drainPuts(ctx context.Context) error {
	<-ctx.Done()
	now := time.Now()
	a.stopped.Store(&now)
	left := min(a.env.ActorBudget(), a.env.StopTimeLeft())
	handOver, cancel := context.WithTimeout(context.WithoutCancel(ctx), left-min(left/4, afterHandOver))
	defer cancel()
	a.role.PrepareStop(handOver)
	a.store.Stop()
	if k := min(a.confirming().InSync(), a.cfg.HA.Required); k > 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(lastWait, a.env.StopTimeLeft()/3))
		defer cancel()
		_ = a.confirming().Acked(k).Wait(ctx, a.log.End()) // or the time is over, or this is no master
	}
	a.master.Shut(store.ErrStopping)
	return nil
}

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
