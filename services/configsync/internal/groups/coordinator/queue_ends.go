package coordinator

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// A session follows the ends of the storage's queues from the first call that needs them. Hearing of each change at
// once makes all sends dearer, so the session changes to a slow stream while no consumer leases messages.

const (
	// slowWatchPause is the time between the answers of the slow stream.
	slowWatchPause = 500 * time.Millisecond
	// minWatchIdleTime is how long the ends must not have been needed before the stream becomes slow.
	minWatchIdleTime = 2 * time.Second
	// idleTimePerQueue prolongs that time, because each new stream begins with a list of all queues.
	idleTimePerQueue = time.Millisecond
)

// queueEndsWatch is the state of the stream by which a session follows the ends of the storage's queues.
type queueEndsWatch struct {
	failure atomic.Pointer[errdefs.Error]

	mu       sync.Mutex // guards the following
	period   watchPeriod
	neededAt time.Time
}

// watchPeriod is a time in which the session hears of each change at once. It may not have begun yet.
type watchPeriod struct {
	requested      *syncx.Event // a caller needs the ends
	gotFirstResult *syncx.Event // the ends have come, or the watch's failure says why they have not
}

func newWatchPeriod() watchPeriod { return watchPeriod{syncx.NewEvent(), syncx.NewEvent()} }

// need begins or prolongs a period, and returns it.
func (w *queueEndsWatch) need() watchPeriod {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.neededAt = time.Now()
	w.period.requested.Fire()
	return w.period
}

func (w *queueEndsWatch) currentPeriod() watchPeriod {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.period
}

// endPeriodIfIdle ends the period if the ends have not been needed for some time, and reports whether it has done so.
func (w *queueEndsWatch) endPeriodIfIdle(idleTime time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	isIdle := time.Since(w.neededAt) > idleTime
	if isIdle {
		w.period = newWatchPeriod()
	}
	return isIdle
}

// watchQueueBounds follows the ends of the storage's queues until ctx ends.
func (s *session) watchQueueBounds(ctx context.Context) {
	select {
	case <-s.endsWatch.currentPeriod().requested.Done():
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		s.watchPromptly(ctx)
		s.watchSlowly(ctx)
	}
}

// watchPromptly serves the current period, and returns when that has ended.
func (s *session) watchPromptly(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	period, idleTime := s.endsWatch.currentPeriod(), minWatchIdleTime
	s.followQueueEnds(ctx, 0, func(listedQueues int, err *errdefs.Error) {
		s.endsWatch.failure.Store(err)
		period.gotFirstResult.Fire()
		idleTime = max(idleTime, time.Duration(listedQueues)*idleTimePerQueue)
		if err == nil && ctx.Err() == nil && s.endsWatch.endPeriodIfIdle(idleTime) {
			stop()
		}
	})
}

// watchSlowly keeps the ends nearly current for the session's own tasks, until a caller needs them.
func (s *session) watchSlowly(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	var follower sync.WaitGroup
	follower.Go(func() { s.followQueueEnds(ctx, slowWatchPause, func(int, *errdefs.Error) {}) })
	select {
	case <-s.endsWatch.currentPeriod().requested.Done():
	case <-ctx.Done():
	}
	stop()
	follower.Wait()
}

// followQueueEnds keeps a stream open until ctx ends. It calls report after each complete list, and after each failure.
func (s *session) followQueueEnds(
	ctx context.Context, pause time.Duration, report func(listedQueues int, err *errdefs.Error),
) {
	for retry := newBackoff(); ctx.Err() == nil; retry.Wait(ctx) {
		listed := 0
		err := s.opts.Storage.WatchBounds(ctx, s.epoch, pause, func(ends storageclient.BoundsByTopic, more bool) {
			for _, queues := range ends {
				listed += len(queues)
			}
			// Lite topics keep their stream, as a new one would not report those that have expired meanwhile.
			if s.usage.waiters.Load() > 0 || s.lite.hasParents() {
				s.endsWatch.need()
			}
			s.owner.deferLiteUpdates(ends)
			s.updateBounds(ends)
			if !more {
				retry.Reset()
				report(listed, nil)
				listed = 0
			}
		})
		if ctx.Err() == nil {
			report(0, storageError(err))
		}
	}
}

// storageError wraps a failure of the storage, so that it does not look like a failure of this node.
func storageError(err error) *errdefs.Error {
	if errors.Is(err, storageclient.ErrArchiveUnavailable) { // The storage itself is reachable.
		return errdefs.As(err)
	}
	return storageclient.ErrUnreachable.WithMsg("%s: %v", storageclient.ErrUnreachable.Msg, err)
}

// awaitQueueEnds returns nil when the ends of the queues are being followed promptly.
func (s *session) awaitQueueEnds(ctx context.Context) error {
	select {
	case <-s.endsWatch.need().gotFirstResult.Done():
	case <-s.done:
		return errStartingOrStopping
	case <-ctx.Done():
		return ctx.Err()
	}
	if e := s.endsWatch.failure.Load(); e != nil {
		return e
	}
	return nil
}

func (s *session) updateBounds(ends storageclient.BoundsByTopic) {
	s.updateLiteBounds(ends)
	for topic, queues := range ends {
		s.mu.Lock()
		if s.queueBounds[topic] == nil {
			s.queueBounds[topic] = map[int32]storageclient.Bounds{}
		}
		maps.Copy(s.queueBounds[topic], queues)
		readers := s.subsByTopic[topic]
		s.mu.Unlock()
		for _, sub := range readers {
			sub.group.mu.Lock()
			sub.setBounds(topic, queues)
			sub.serveWaiters(s.now())
			sub.group.mu.Unlock()
		}
	}
}
