package derived

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

const (
	// gatherTime is how long records gather before an index gets them, so that a put wakes no further goroutine. A
	// reader ends it.
	gatherTime     = 20 * time.Millisecond
	flushEvery     = 30 * time.Second
	maxPause       = time.Minute     // between two attempts of an index that fails
	catchUpTimeout = 2 * time.Second // how long a reader, or a stop, waits for an index that is behind
)

// Feed hands the records below Dispatched to one Index, in a goroutine of its own. Only readers of the index and a
// stop wait for it.
type Feed struct {
	d     *Dispatcher
	name  string
	index Index
	log   *slog.Logger
	wake  syncx.Wakeup

	// These fields belong to the feed's goroutine.
	pos         int64 // log offset of the next record
	uncommitted bool
	flushAt     time.Time // zero: all is flushed, or is being flushed
	flushing    *flush    // nil: none is under way

	mu         sync.Mutex // never held across a call of the index
	started    bool
	stale      bool  // Resume is due
	truncateAt int64 // none: no truncation is due
	dropAt     int64 // 0: nothing to drop
	version    int64 // grows whenever what the index holds may have become wrong
	indexed    int64 // all records below are visible; none: the index must not be read
	err        error
	changed    syncx.Broadcast // fires after each step
	interrupt  func()          // ends the wait for the log
}

// IndexState says how far an index is.
type IndexState struct {
	Name    string
	Started bool
	Lag     int64 // bytes of the log that the queues have and the index lacks
	Err     error // the error of the last attempt
}

// State returns the state of the index.
func (f *Feed) State() IndexState {
	first, dispatched := f.d.log.FirstOffset(), f.d.Dispatched().Load()
	f.mu.Lock()
	defer f.mu.Unlock()
	return IndexState{Name: f.name, Started: f.started, Lag: max(dispatched-max(f.indexed, first), 0), Err: f.err}
}

// request changes what is due and wakes the goroutine.
func (f *Feed) request(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
	f.interrupt()
	f.wake.Send()
}

// invalidate keeps readers away until the next step. f.mu is held.
func (f *Feed) invalidate() {
	f.version++
	f.indexed = none
}

// Read calls read once the index has every record that is readable now; ErrIndexBehind when that takes more than two
// seconds. It calls read again when the index was truncated meanwhile, and after ErrIndexDamaged, for which the index
// is resumed. While the log is empty it does not call read.
func (f *Feed) Read(ctx context.Context, read func() error) error {
	if ctx.Err() == nil { // Most reads need no timer.
		if done, err := f.tryRead(watermark.NoWait, read); done {
			return err
		}
	}
	wait, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for wait.Err() == nil {
		if done, err := f.tryRead(wait, read); done {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	state := f.State()
	behind := ErrIndexBehind.With("index", f.name).With("lag_bytes", state.Lag)
	if state.Err != nil {
		return behind.WithMsg("the index cannot be built: %v", state.Err)
	}
	return behind
}

// tryRead is one try of Read, which waits until wait ends.
func (f *Feed) tryRead(wait context.Context, read func() error) (done bool, _ error) {
	if examined := f.d.examined.Load().Wait(wait, f.d.log.Readable().Load()) == nil; !examined {
		return false, nil
	}
	target := f.d.Dispatched().Load()
	if target <= f.d.log.FirstOffset() {
		return true, nil
	}
	version, ok := f.await(wait, target)
	if !ok {
		return false, nil
	}
	err := read()
	f.mu.Lock()
	valid := version == f.version
	f.mu.Unlock()
	if valid && errors.Is(err, ErrIndexDamaged) {
		f.log.Warn("the index is damaged and is compared with the log", slog.Any("error", err))
		f.request(func() { f.stale = true; f.invalidate() })
		return false, nil
	}
	return valid, err
}

// await waits until the index has reached the log offset target, and returns its version then.
func (f *Feed) await(ctx context.Context, target int64) (version int64, ok bool) {
	for asked := false; ; asked = true {
		f.mu.Lock()
		version, indexed, changed := f.version, f.indexed, f.changed.Next()
		f.mu.Unlock()
		if indexed >= min(target, f.d.Dispatched().Load()) {
			return version, true
		}
		if !asked {
			f.request(func() { f.started = true })
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, false
		}
	}
}

// run feeds the index until ctx ends.
func (f *Feed) run(ctx context.Context) {
	defer f.awaitFlush()
	for retry := pause; ctx.Err() == nil; {
		dispatched := f.d.Dispatched()
		seen := dispatched.Load()
		more, err := f.step(ctx)
		switch {
		case errors.Is(err, errTruncated):
			backoff.Sleep(ctx, gatherTime)
		case vfs.IsScarce(err):
			backoff.Sleep(ctx, pause)
		case err != nil:
			backoff.Sleep(ctx, retry)
			retry = min(2*retry, maxPause)
		case !more:
			retry = pause
			f.idle(ctx, dispatched, seen)
		}
	}
}

// idle waits for a request, for the next flush, or until records after the log offset seen have gathered.
func (f *Feed) idle(ctx context.Context, dispatched *watermark.Mark, seen int64) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f.mu.Lock()
	f.interrupt = cancel
	started, stale := f.started, f.stale
	f.mu.Unlock()
	select {
	case <-f.wake:
		return
	default:
	}
	until := f.flushAt
	if f.flushing != nil || stale { // The end of a flush comes as a request, and a stale index waits for a record.
		until = time.Time{}
	}
	if !started {
		<-ctx.Done()
	} else if dispatched.WaitUntil(ctx, seen+1, until) == nil {
		backoff.Sleep(ctx, gatherTime)
	}
}

// step does what is due and one window of the log, and publishes the result. more: another step is due at once.
func (f *Feed) step(ctx context.Context) (more bool, err error) {
	f.mu.Lock()
	started, stale, truncateAt, dropAt, version := f.started, f.stale, f.truncateAt, f.dropAt, f.version
	f.mu.Unlock()
	// An empty log is no reason to remove an index: its files may be on a disk that is not mounted.
	if !started || stale && f.d.Dispatched().Load() <= f.d.log.FirstOffset() {
		return false, nil
	}
	first, written := f.d.log.FirstOffset(), f.d.log.Written()
	err = f.align(ctx, stale, truncateAt, dropAt)
	shrunk := first != f.d.log.FirstOffset() || written.Err() != nil || errdefs.ClassOf(err) == errdefs.Unavailable
	if err != nil && shrunk {
		err = errTruncated.Wrap(err)
	}
	aligned := err == nil
	if aligned {
		more, err = f.advance()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if aligned && version == f.version {
		f.stale, f.truncateAt = false, none
		if f.dropAt == dropAt {
			f.dropAt = 0
		}
		if !f.uncommitted {
			f.indexed = f.pos
		}
	}
	if !aligned || err != nil && !vfs.IsScarce(err) && !errors.Is(err, errTruncated) {
		f.stale = true
		f.invalidate()
	}
	if ctx.Err() == nil && !errors.Is(err, errTruncated) {
		f.report(err)
	}
	f.changed.Fire()
	return more, err
}

// report logs when the index begins and ceases to fail. f.mu is held.
func (f *Feed) report(err error) {
	switch {
	case err != nil && f.err == nil:
		f.log.Error("the index cannot be written and is tried again; puts and queues go on", slog.Any("error", err))
	case err == nil && f.err != nil:
		f.log.Info("the index is written again")
	}
	f.err = err
}

// align makes the index agree with both ends of the log.
func (f *Feed) align(ctx context.Context, stale bool, truncateAt, dropAt int64) error {
	log := f.d.log
	if stale || truncateAt != none {
		f.awaitFlush()
		if err := f.endFlush(); err != nil {
			return err
		}
	}
	if stale {
		pos, err := f.index.Resume(ctx, Records{log, func() int64 { return log.Written().Load() }, f.d.suspect})
		if err != nil {
			return err
		}
		f.pos, f.uncommitted = pos, false
	}
	if truncateAt != none && truncateAt < f.pos {
		if err := f.index.Truncate(ctx, truncateAt); err != nil {
			return err
		}
		f.pos = truncateAt
	}
	if dropAt > 0 {
		return f.index.DropBefore(min(dropAt, log.FirstOffset()))
	}
	return nil
}

// advance adds and commits one window of the log, and flushes when it is time.
func (f *Feed) advance() (more bool, err error) {
	to := f.d.Dispatched().Load()
	if f.pos = max(f.pos, f.d.log.FirstOffset()); !f.uncommitted && f.pos < to {
		next, err := Records{f.d.o.IndexLog, func() int64 { return to }, f.d.suspect}.Scan(f.pos, f.index.Add)
		if err != nil { // the log is losing one of its ends
			return false, errTruncated.Wrap(err)
		}
		if next == f.pos { // the queues have passed it, so it is damage
			next = to
		}
		f.pos, f.uncommitted = next, true
	}
	if f.uncommitted {
		if err := f.index.Commit(f.pos); err != nil {
			return false, err
		}
		f.uncommitted = false
		if f.flushAt.IsZero() {
			f.flushAt = time.Now().Add(flushEvery)
		}
	}
	if err := f.flushIfDue(); err != nil {
		return false, err
	}
	return f.pos < to, nil
}

// finish lets the index catch up for a moment, and flushes it. run has returned.
func (f *Feed) finish(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	var err error
	for more := true; more && ctx.Err() == nil; {
		more, err = f.step(ctx)
	}
	f.awaitFlush()
	err = errors.Join(err, f.endFlush())
	f.mu.Lock()
	valid := f.indexed != none
	f.mu.Unlock()
	if valid {
		err = errors.Join(err, f.index.Flush())
	}
	if state := f.State(); state.Started && (err != nil || state.Lag > 0) {
		f.log.Warn("the index lacks the last messages: Tandem's next start adds them, RocketMQ's does not",
			slog.Int64("lag_bytes", state.Lag), slog.Any("error", err))
	}
}
