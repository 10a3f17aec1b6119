package mastership

import (
	"context"
	"sync"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// Acks reports the offset that k slaves have confirmed in this epoch, and how many slaves are in sync.
type Acks interface {
	Acked(k int) *watermark.Mark
	InSync() int
	InSyncChanged() *watermark.Mark
}

// advanceReadable raises a writable master's Readable by the rule in p as the log is written and confirmed.
func advanceReadable(ctx context.Context, log Log, acks Acks, p epoch.MasterProgress) {
	changes := acks.InSyncChanged()
	for ctx.Err() == nil {
		// advanceReadableLoop waits on one watermark; a change of the slaves in sync may make it the wrong one.
		wctx, cancel := context.WithCancel(ctx)
		seen := changes.Load()
		var wg sync.WaitGroup
		if p.SyncMaster {
			wg.Go(func() {
				if changes.Wait(wctx, seen+1) == nil {
					cancel()
				}
			})
		}
		advanceReadableLoop(wctx, log, acks, p)
		cancel()
		wg.Wait()
	}
}

// advanceReadableLoop raises Readable until ctx ends. Each pass waits for the watermark that holds it back.
func advanceReadableLoop(ctx context.Context, log Log, acks Acks, p epoch.MasterProgress) {
	written, flushed := log.Written(), log.Flushed()
	acked := written
	if p.SyncMaster {
		acked = acks.Acked(p.RequiredSlaves)
		p.InSyncSlaves = acks.InSync()
	}
	for {
		p.Written, p.Flushed, p.Acked = written.Load(), flushed.Load(), acked.Load()
		n, by := epoch.ReadableEnd(p)
		log.SetReadable(n)
		var mark *watermark.Mark
		var at int64
		switch by {
		case epoch.LimitWritten:
			mark, at = written, p.Written
		case epoch.LimitFlushed:
			mark, at = flushed, p.Flushed
		case epoch.LimitAcked:
			mark, at = acked, p.Acked
		case epoch.LimitInSync:
			<-ctx.Done()
			return
		}
		if mark.Wait(ctx, at+1) != nil {
			// Either ctx has ended, or the watermark was closed, whose owner then ends the epoch.
			<-ctx.Done()
			return
		}
	}
}
