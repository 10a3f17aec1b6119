package classic

import (
	"context"
	"sync"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
)

// ends follows the bounds of a broker group's queues, for the pulls that wait there.
type ends struct {
	used once

	mu     sync.Mutex
	queues map[queue]*end
	live   bool               // the bounds come from the present master
	cancel context.CancelFunc // of the stream
}

type end struct {
	bounds
	pulls map[*pull]struct{} // that are poked at each change
}

func (x *end) changed() {
	for p := range x.pulls {
		p.poke()
	}
}

// bounds are the first and the next offset of a queue.
type bounds struct{ min, max int64 }

// bounds returns the bounds of a queue, and whether they are up to date.
func (e *ends) bounds(q queue) (_ bounds, live bool) {
	e.used.fire()
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.of(q).bounds, e.live
}

// watch has a pull poked at each change of its queue, until forget.
func (e *ends) watch(p *pull) {
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.of(p.queue)
	if x.pulls == nil {
		x.pulls = map[*pull]struct{}{}
	}
	x.pulls[p] = struct{}{}
}

// watchers returns the number of pulls that wait at a queue.
func (e *ends) watchers(q queue) int {
	e.mu.Lock()
	defer e.mu.Unlock()
	return len(e.of(q).pulls)
}

func (e *ends) forget(p *pull) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.of(p.queue).pulls, p)
}

func (e *ends) of(q queue) *end {
	if e.queues[q] == nil {
		e.queues[q] = &end{}
	}
	return e.queues[q]
}

// restart ends the stream: an earlier master may keep it open, and never get another message.
func (e *ends) restart() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.cancel != nil {
		e.cancel()
	}
}

// arrived takes an answer of the stream. With the first complete list all pulls look again.
func (e *ends) arrived(resp *storagev1.WatchQueuesResponse) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, q := range resp.GetQueues() {
		x := e.of(queue{q.GetTopic(), q.GetQueueId()})
		x.bounds = bounds{client.Oldest(q), q.GetMaxQueueOffset()}
		x.changed()
	}
	if !e.live && !resp.GetMore() {
		e.live = true
		for _, x := range e.queues {
			x.changed()
		}
	}
}

// lost forgets the bounds: the next master may lack a queue.
func (e *ends) lost() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.live = false
	for _, x := range e.queues {
		x.bounds = bounds{}
	}
}

func (b *broker) watchEnds(ctx context.Context) {
	b.keep(ctx, b.ends.used, "WatchQueues", func() error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		b.ends.mu.Lock()
		b.ends.cancel = cancel
		b.ends.mu.Unlock()
		err := b.Coordinator.AtStorageOf(ctx, b.serving.Load(), func(m storagev1.MessageServiceClient) error {
			defer b.ends.lost()
			stream, err := m.WatchQueues(ctx, &storagev1.WatchQueuesRequest{})
			for err == nil {
				var resp *storagev1.WatchQueuesResponse
				if resp, err = stream.Recv(); err == nil {
					b.ends.arrived(resp)
				}
			}
			return err
		})
		if ctx.Err() != nil {
			return nil // restart has ended it
		}
		return err
	})
}
