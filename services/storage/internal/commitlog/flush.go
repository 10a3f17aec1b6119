package commitlog

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/checkpoint"
)

// stopDistance is the least distance between two stops, bytes.
const stopDistance = 256 << 10

// stop is a place at which a piece of a flush may end. An append has ended there, so on a master it splits no record.
type stop struct {
	offset int64
	stamp  int64 // store timestamp of the record before it, ms; 0: not known
}

// noteStop is called after each append. mu is held.
func (l *Log) noteStop() {
	if l.end-l.lastStop >= stopDistance && !l.o.SyncFlush {
		l.stops, l.lastStop = append(l.stops, stop{l.end, l.lastStamp}), l.end
	}
}

// FlushNow makes everything written so far durable and returns the offset up to which that is true. It ends early, with
// an error, when ctx does.
func (l *Log) FlushNow(ctx context.Context) (int64, error) {
	if err := cmp.Or(ctx.Err(), l.usable()); err != nil {
		return 0, err
	}
	l.awaitedAt.Store(max(1, int64(time.Since(l.openedAt))))
	err := l.flushAll(ctx)
	return l.Flushed().Load(), err
}

// flushAll flushes up to the present end of the log. Others may take flushMu between the pieces.
func (l *Log) flushAll(ctx context.Context) error {
	l.mu.Lock()
	want := l.end
	l.mu.Unlock()
	for {
		if !l.closed.Load() {
			l.yield.wait(ctx)
		}
		if err := l.flushMu.Acquire(ctx); err != nil {
			return err
		}
		done, err := l.flushPiece(want)
		l.flushMu.Release()
		if done || err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// lockFlush takes flushMu. Unlike a mutex it serves its waiters in order, so none waits for more than one piece.
func (l *Log) lockFlush() {
	_ = l.flushMu.Acquire(context.Background()) // It fails only when its context ends.
}

// flush is flushAll for a caller that holds flushMu.
func (l *Log) flush() error {
	for want := l.End(); ; {
		if done, err := l.flushPiece(want); done || err != nil {
			return err
		}
	}
}

// flushPiece syncs the oldest bytes that are not durable, within one file, and raises Flushed. done says that Flushed
// has reached want, or the end of the log. flushMu is held. The first failure is the last: see fail.
func (l *Log) flushPiece(want int64) (done bool, err error) {
	dispatched := l.cp.Get(checkpoint.Logics) // was written before what follows is looked at
	m := l.marks.Load()
	from := m.flushed.Load()
	to, end := l.nextStop(from, dispatched)
	if err := l.Err(); err != nil {
		return false, err
	}
	m.written.Advance(end)
	if from >= min(want, end) {
		return true, nil
	}
	f := l.queue.Find(from)
	if to.offset > f.End() {
		to = stop{offset: f.End()}
	}
	began := time.Now()
	if err := syncUpTo(f, from, to.offset, end); err != nil {
		return false, l.fail(err)
	}
	if err := l.Err(); err != nil {
		return false, err
	}
	now := time.Now()
	if end-from >= minPiece { // The time of a smaller flush says how far away the disk is, and not how much it carries.
		l.speed.flushed(to.offset-from, now.Sub(began))
	}
	l.bound.flushed(to.offset-from, now)
	if l.o.Synced != nil {
		l.o.Synced(to.offset)
	}
	m.flushed.Advance(to.offset)
	l.metrics.flushed(now.Sub(began))
	if l.o.SyncFlush {
		l.raiseReadable(m)
	}
	l.cp.SetFlushed(to.offset, to.stamp)
	return to.offset >= min(want, end), nil
}

// nextStop returns where the piece that begins at from should end, and the end of the log. dispatched stands in for the
// time of the last record where that is not known.
func (l *Log) nextStop(from, dispatched int64) (to stop, end int64) {
	least := from + l.speed.piece()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stops = slices.Delete(l.stops, 0, l.firstStopFrom(from+1))
	if i := l.firstStopFrom(least); i < len(l.stops) && l.end-l.stops[i].offset >= stopDistance {
		return l.stops[i], l.end
	}
	return stop{l.end, cmp.Or(l.lastStamp, dispatched)}, l.end
}

// firstStopFrom returns the index of the first stop at or after offset. mu is held.
func (l *Log) firstStopFrom(offset int64) int {
	i, _ := slices.BinarySearchFunc(l.stops, offset, func(s stop, at int64) int { return cmp.Compare(s.offset, at) })
	return i
}

// syncUpTo makes [from, to) of a log that ends at end durable. The range lies within f.
func syncUpTo(f *mappedfile.File, from, to, end int64) error {
	if to < min(end, f.End()) {
		return f.SyncPart(from-f.Start(), to-from)
	}
	return f.Sync()
}

// runFlush is RocketMQ's GroupCommitService with SyncFlush, else its FlushRealTimeService.
func (l *Log) runFlush(ctx context.Context) {
	if l.o.SyncFlush {
		l.runGroupCommit(ctx)
		return
	}
	thorough := time.Now()
	for look := thorough.Add(l.o.FlushInterval); ; {
		m := l.marks.Load()
		err := m.written.WaitUntil(ctx, l.bound.urgentFrom(m.flushed.Load()), look)
		switch now := time.Now(); {
		case ctx.Err() != nil:
			return
		case errors.Is(err, watermark.ErrTruncated):
			continue
		case errors.Is(err, context.DeadlineExceeded):
			look = now.Add(l.o.FlushInterval)
			if now.Sub(thorough) >= l.o.FlushThoroughInterval {
				thorough = now
			} else if !l.worthFlushing() {
				continue
			}
		}
		if l.usable() != nil || l.flushAll(ctx) != nil {
			return
		}
	}
}

func (l *Log) worthFlushing() bool {
	m := l.marks.Load()
	return m.written.Load()/pageSize-m.flushed.Load()/pageSize >= l.o.FlushLeastPages
}

// runGroupCommit flushes whenever something was written; what comes meanwhile is one group for the next flush.
func (l *Log) runGroupCommit(ctx context.Context) {
	for {
		if l.Flushed().Load() < l.End() {
			if _, err := l.FlushNow(ctx); err != nil {
				return
			}
		}
		select {
		case <-l.flushDue:
		case <-ctx.Done():
			return
		}
	}
}

// askFlush has Run flush what was just appended, unless a writer is about to do that.
func (l *Log) askFlush() {
	if l.o.SyncFlush && l.deferrals.Load() == 0 {
		l.flushDue.Send()
	}
}

// DeferFlush keeps appends from waking the flusher until FlushDeferred, which must follow soon.
func (l *Log) DeferFlush() { l.deferrals.Add(1) }

// FlushDeferred does a small flush of SyncFlush in the caller's goroutine, which spares two changes of threads. It
// leaves the flush to Run if that is busy or the flush is large, so that the caller can append more meanwhile.
func (l *Log) FlushDeferred() {
	l.deferrals.Add(-1)
	switch unflushed := l.End() - l.Flushed().Load(); {
	case !l.o.SyncFlush || unflushed <= 0:
	case unflushed > mappedfile.SmallSync || l.flushMu.IsHeld():
		l.flushDue.Send()
	default:
		_, _ = l.FlushNow(context.Background()) // A failure closes the marks, and Run returns it.
	}
}
