package commitlog

import (
	"context"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
)

// Run flushes, saves the checkpoint every second when it has changed and makes files ahead, until ctx ends (nil) or the log
// fails: then it returns the fault, and every mark is closed with it.
func (l *Log) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { l.runFlush(ctx) })
	wg.Go(func() { l.runAhead(ctx) })
	wg.Go(func() { l.runCheckpoint(ctx) })
	select {
	case <-ctx.Done():
	case <-l.faulted:
	}
	cancel()
	wg.Wait()
	return l.Err()
}

func (l *Log) runCheckpoint(ctx context.Context) {
	tick := time.NewTicker(checkpointEvery)
	defer tick.Stop()
	full := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		err := l.saveCheckpoint()
		if err != nil && !vfs.IsScarce(err) {
			return
		}
		if err != nil && !full {
			l.o.Log.WarnContext(ctx, "checkpoint not saved", "error", err)
		}
		full = err != nil
	}
}

// saveCheckpoint makes the checkpoint durable. A full disk is an error to try again after, any other is the log's fault.
func (l *Log) saveCheckpoint() error {
	// A truncation lowers the checkpoint under flushMu; a value read before must not be written after.
	l.lockFlush()
	defer l.flushMu.Release()
	l.cp.Set(checkpoint.Confirm, l.Readable().Load())
	began := time.Now()
	err := l.cp.Write()
	l.speed.syncedLittle(time.Since(began))
	return l.failUnlessScarce(err)
}
