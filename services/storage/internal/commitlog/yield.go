package commitlog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// yieldTime is how long flushes pause for YieldDisk, and yieldEvery how often they do that at most.
	yieldTime  = time.Second
	yieldEvery = 5 * time.Second
)

// diskYield has the beginning of the last pause of the flushes.
type diskYield struct{ began atomic.Pointer[time.Time] }

// YieldDisk lets the flushes pause for a second if they have more than that to do. A long flush keeps the disk's queue
// full, and each of the small saves of an election would wait behind it several times. Flushes never pause where
// FlushLimit makes appends wait for them, and never for more than a fifth of the time.
func (l *Log) YieldDisk() {
	if l.bound.span > 0 || l.UnflushedTime() <= yieldTime {
		return
	}
	if last := l.yield.began.Load(); last == nil || time.Since(*last) >= yieldEvery {
		l.yield.began.CompareAndSwap(last, new(time.Now()))
	}
}

// wait returns when no pause lasts, or ctx has ended.
func (y *diskYield) wait(ctx context.Context) {
	began := y.began.Load()
	if began == nil || time.Since(*began) >= yieldTime {
		return
	}
	backoff.Sleep(ctx, yieldTime-time.Since(*began))
}
