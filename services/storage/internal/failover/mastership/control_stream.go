package mastership

import (
	"context"
	"errors"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// Progress is sent at most every minProgressGap, and news at least every maxProgressGap. Each answer wakes several
// goroutines and starts a burst of dispatch on the slave. A gap of 5 ms raised the puts' 99th percentile, and cost a
// quarter of the rate with four slaves. With 20 ms, the bursts are long enough to delay puts.
const (
	minProgressGap = 10 * time.Millisecond
	maxProgressGap = time.Second
)

// sendProgressToSlave sends Readable, the end of the log and the required acks to a slave as they change, until ctx
// ends. If this node ends the link, it sends the reason. last is the first answer. Only this goroutine calls send.
func sendProgressToSlave(ctx context.Context, log Log, required func() epoch.RequiredAcks, last epoch.FollowAnswer, send func(epoch.FollowAnswer) error) error {
	gap := time.NewTimer(0)
	defer gap.Stop()
	for {
		select {
		case <-gap.C:
		case <-ctx.Done():
			return sendRevocation(ctx, log, send)
		}
		err := log.Readable().WaitUntil(ctx, last.ReadableEnd+1, time.Now().Add(maxProgressGap))
		if ctx.Err() != nil {
			return sendRevocation(ctx, log, send)
		}
		gap.Reset(minProgressGap)
		if err != nil && !errors.Is(err, context.DeadlineExceeded) {
			gap.Reset(maxProgressGap) // A truncation, which ends this link, or a fault has closed the watermark.
			continue
		}
		now := epoch.FollowAnswer{
			Action: epoch.ActionProgress, ReadableEnd: log.Readable().Load(), End: log.End(),
			FirstOffset: log.FirstOffset(), WritableMaster: last.WritableMaster, GroupAcks: required(),
		}
		if now.ReadableEnd == last.ReadableEnd && now.End == last.End && now.FirstOffset == last.FirstOffset && now.GroupAcks == last.GroupAcks {
			continue
		}
		if err := send(now); err != nil {
			return err
		}
		last = now
	}
}

// sendRevocation sends why the link ends, if this node has ended it.
func sendRevocation(ctx context.Context, log Log, send func(epoch.FollowAnswer) error) error {
	cause := context.Cause(ctx)
	if errdefs.As(cause) == nil {
		return cause // the slave has gone
	}
	return send(epoch.FollowAnswer{
		Action: epoch.ActionRevoke, Reason: errdefs.ReasonOf(cause), Remedy: "none is needed: the slave asks again",
		ReadableEnd: log.Readable().Load(), End: log.End(),
	})
}

// mirrorReadable raises a slave's Readable to its upstream's Readable, as far as the local log reaches. It returns when
// ctx ends, or when learned is at its maximum, which means "all".
func mirrorReadable(ctx context.Context, log Log, learned *watermark.Mark) {
	written := log.Written()
	for {
		l, w := learned.Load(), written.Load()
		log.SetReadable(min(l, w))
		mark, at := learned, l
		if w < l {
			mark, at = written, w
		}
		if at == watermark.Max || mark.Wait(ctx, at+1) != nil {
			return
		}
	}
}
