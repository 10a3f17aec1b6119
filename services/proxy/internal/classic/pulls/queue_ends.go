package pulls

import (
	"context"
	"sync"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// A queue that changes muteAfterChanges times in a row while no pull waits is muted: the storage stops reporting its
// end, so that its senders do not pay for that. The next long poll unmutes the queue. That pull may be parked at an
// outdated end, but the storage then reports the present end at once.
const muteAfterChanges = 16

// queueEnds follows the bounds of a broker group's queues, for the pulls that wait there.
type queueEnds struct {
	firstUseEvent *syncx.Event

	mu               sync.Mutex // guards the following, with each queueEnd and queueWatcher
	queues           map[queue]*queueEnd
	boundsAreCurrent bool               // the bounds come from the present master
	watcher          *queueWatcher      // is nil while no stream is open
	cancelStream     context.CancelFunc // ends the stream
}

// queueEnd has the bounds of one queue and the pulls that wait there. It stays for as long as a cursor has it.
type queueEnd struct {
	offsetRange
	cursorCount          int
	waitingPulls         map[*pull]struct{} // are woken at each change
	changesWithoutWaiter int                // counts the changes since a pull last waited here
}

func (x *queueEnd) updatesMuted() bool { return x.changesWithoutWaiter >= muteAfterChanges }

// markPullsWoken marks the queue's pulls as woken, and appends those that the caller has to resume.
func (x *queueEnd) markPullsWoken(woken []*pull) []*pull {
	for p := range x.waitingPulls {
		if p.markWoken() {
			woken = append(woken, p)
		}
	}
	return woken
}

// offsetRange are the first and the next offset of a queue.
type offsetRange struct{ min, max int64 }

// bounds returns the bounds of a queue, and whether a later change wakes its pulls.
func (e *queueEnds) bounds(x *queueEnd) (_ offsetRange, live bool) {
	e.firstUseEvent.Fire()
	e.mu.Lock()
	defer e.mu.Unlock()
	return x.offsetRange, e.boundsAreCurrent
}

// addWaitingPull has a pull woken at each change of its queue, until removeWaitingPull.
func (e *queueEnds) addWaitingPull(p *pull) {
	e.mu.Lock()
	defer e.mu.Unlock()
	x := p.cursor.queueEnd
	if x.updatesMuted() {
		e.watcher.setMuted(p.queue, false)
	}
	if x.waitingPulls == nil {
		x.waitingPulls = map[*pull]struct{}{}
	}
	x.waitingPulls[p], x.changesWithoutWaiter = struct{}{}, 0
}

func (e *queueEnds) removeWaitingPull(p *pull) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(p.cursor.queueEnd.waitingPulls, p)
}

// getOrCreate returns the queueEnd of a queue for a cursor, which keeps it until release.
func (e *queueEnds) getOrCreate(q queue) *queueEnd {
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.getOrCreateLocked(q)
	x.cursorCount++
	return x
}

func (e *queueEnds) release(q queue) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.queues[q].cursorCount--
	e.forgetIfUnused(q)
}

// forgetIfUnused removes a queue that has no cursor, and that the storage has not reported. It needs the lock.
func (e *queueEnds) forgetIfUnused(q queue) {
	if x := e.queues[q]; x.cursorCount == 0 && x.offsetRange == (offsetRange{}) && !x.updatesMuted() {
		delete(e.queues, q)
	}
}

func (e *queueEnds) getOrCreateLocked(q queue) *queueEnd {
	if e.queues[q] == nil {
		e.queues[q] = &queueEnd{}
	}
	return e.queues[q]
}

// restartStream ends the stream: an earlier master may keep it open, and never get another message.
func (e *queueEnds) restartStream() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.cancelStream != nil {
		e.cancelStream()
	}
}

// queueWatcher receives the changes of queues from one stream of the storage. It implements consume.QueueWatcher.
type queueWatcher struct {
	ends             *queueEnds
	resumePulls      func([]*pull)
	pendingMutes     map[queue]bool // the mutes and unmutes that the storage has not got yet
	muteSenderWakeup syncx.Wakeup   // wakes the sender of pendingMutes
}

// newWatcher begins a stream. resume gets the pulls that its reports have woken.
func (e *queueEnds) newWatcher(resume func([]*pull)) *queueWatcher {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.watcher = &queueWatcher{
		ends: e, resumePulls: resume, pendingMutes: map[queue]bool{}, muteSenderWakeup: syncx.NewWakeup(),
	}
	return e.watcher
}

// Changed implements consume.QueueWatcher.
func (f *queueWatcher) Changed(queues []*storagev1.Queue, more bool) {
	if woken := f.applyBounds(queues, more); len(woken) > 0 {
		f.resumePulls(woken)
	}
}

// applyBounds stores new bounds, and returns the pulls that they wake. The first complete list wakes all pulls.
func (f *queueWatcher) applyBounds(queues []*storagev1.Queue, more bool) (woken []*pull) {
	e := f.ends
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.watcher != f {
		return nil
	}
	for _, q := range queues {
		name := queue{q.GetTopic(), q.GetQueueId()}
		x := e.getOrCreateLocked(name)
		x.offsetRange, woken = offsetRange{client.Oldest(q), q.GetMaxQueueOffset()}, x.markPullsWoken(woken)
		if len(x.waitingPulls) == 0 && !x.updatesMuted() {
			if x.changesWithoutWaiter++; x.updatesMuted() {
				f.setMuted(name, true)
			}
		}
	}
	if !e.boundsAreCurrent && !more {
		e.boundsAreCurrent = true
		for _, x := range e.queues {
			woken = x.markPullsWoken(woken)
		}
	}
	return woken
}

// setMuted asks the storage to stop or to resume its reports of a queue. It needs the lock.
func (f *queueWatcher) setMuted(q queue, muted bool) {
	f.pendingMutes[q] = muted
	f.muteSenderWakeup.Send()
}

// NextMuting implements consume.QueueWatcher.
func (f *queueWatcher) NextMuting(ctx context.Context) (*storagev1.FollowQueuesRequest, error) {
	for {
		if req := f.takeOneMuteRequest(); req != nil {
			return req, nil
		}
		select {
		case <-f.muteSenderWakeup:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (f *queueWatcher) takeOneMuteRequest() *storagev1.FollowQueuesRequest {
	f.ends.mu.Lock()
	defer f.ends.mu.Unlock()
	for q, muted := range f.pendingMutes {
		delete(f.pendingMutes, q)
		return &storagev1.FollowQueuesRequest{Topic: q.topic, QueueId: q.id, Muted: muted}
	}
	return nil
}

// End implements consume.QueueWatcher. It forgets the bounds, as the next master may lack a queue.
func (f *queueWatcher) End() {
	e := f.ends
	e.mu.Lock()
	defer e.mu.Unlock()
	e.boundsAreCurrent, e.watcher = false, nil
	for q, x := range e.queues {
		x.offsetRange, x.changesWithoutWaiter = offsetRange{}, 0
		e.forgetIfUnused(q)
	}
}

func (b *broker) watchQueueEnds(ctx context.Context) {
	b.KeepStreamOpen(ctx, b.queueEnds.firstUseEvent, "WatchQueues", func() error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		b.queueEnds.mu.Lock()
		b.queueEnds.cancelStream = cancel
		b.queueEnds.mu.Unlock()
		err := b.Consumer.FollowQueueBounds(ctx, b.LastCoordinator(),
			func() consume.QueueWatcher { return b.queueEnds.newWatcher(b.service.resumeWoken) })
		if ctx.Err() != nil {
			return nil // restart has ended it
		}
		return err
	})
}
