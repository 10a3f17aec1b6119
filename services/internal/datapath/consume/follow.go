package consume

import (
	"context"
	"sync"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/datapath/lane"
)

// QueueWatcher receives the first and next offsets of the queues from one storage.
type QueueWatcher interface {
	// Changed is called with all queues, and then with those that change. With more, the next call continues the list.
	Changed(queues []*storagev1.Queue, more bool)
	// NextMuting waits until the storage should stop or resume reporting a queue. It fails only when ctx has ended.
	NextMuting(ctx context.Context) (*storagev1.FollowQueuesRequest, error)
	// End says that the storage is not followed any more. The watcher ignores the calls that a hung one makes later.
	End()
}

// FollowQueueBounds implements Client.
func (c consumeClient) FollowQueueBounds(
	ctx context.Context, by *coordinator.Serving, begin func() QueueWatcher,
) error {
	var followed string // CallStorage asks inProcess about each storage that it tries.
	inProcess := func(addr string) func(context.Context) error {
		followed = addr
		storage := storageAt(c.network, addr)
		if storage == nil {
			return nil
		}
		return func(ctx context.Context) error {
			f := begin()
			defer f.End()
			return storage.FollowQueueBounds(ctx, f)
		}
	}
	return c.CallStorage(ctx, by, inProcess, func(m storagev1.MessageServiceClient) error {
		f := begin()
		defer f.End()
		return c.followQueuesOverGRPC(ctx, m, followed, f)
	})
}

func (c consumeClient) followQueuesOverGRPC(
	ctx context.Context, m storagev1.MessageServiceClient, addr string, f QueueWatcher,
) error {
	var senders sync.WaitGroup
	defer c.pushed.forget()
	defer senders.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var distance lane.Distance
	stream, err := m.FollowQueues(ctx, &distance)
	if err != nil {
		return err
	}
	var sending sync.Mutex
	send := func(req *storagev1.FollowQueuesRequest) error {
		sending.Lock()
		defer sending.Unlock()
		return stream.Send(req) // Recv has the cause of a failure.
	}
	senders.Go(func() {
		for {
			if req, err := f.NextMuting(ctx); err != nil || send(req) != nil {
				return
			}
		}
	})
	for first := true; ; first = false {
		page, err := stream.Recv()
		if err != nil {
			return err
		}
		if first {
			senders.Go(func() {
				// On a far link, many records would be under way before a wish could be withdrawn.
				if distance.AwaitNear(ctx) {
					c.pushed.sendRequests(ctx, addr, send)
				}
			})
		}
		c.pushed.add(page, time.Now())
		f.Changed(page.GetQueues(), page.GetMore())
	}
}
