package node

import (
	"context"
	"sync"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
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

// FollowQueueBounds implements ConsumeClient.
func (c consumeClient) FollowQueueBounds(
	ctx context.Context, by *coordinator.Serving, begin func() QueueWatcher,
) error {
	inProcess := func(addr string) func(context.Context) error {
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
		err := followQueuesOverGRPC(ctx, m, f)
		if errdefs.ClassOf(grpcx.FromStatus(err)) == errdefs.Unimplemented {
			return watchQueuesOfOldStorage(ctx, m, f)
		}
		return err
	})
}

func followQueuesOverGRPC(ctx context.Context, m storagev1.MessageServiceClient, f QueueWatcher) error {
	var sender sync.WaitGroup
	defer sender.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := m.FollowQueues(ctx)
	if err != nil {
		return err
	}
	sender.Go(func() {
		for {
			if req, err := f.NextMuting(ctx); err != nil || stream.Send(req) != nil {
				return // Recv has the cause
			}
		}
	})
	return receiveQueueBounds(stream.Recv, f)
}

// watchQueuesOfOldStorage follows a storage of release 5 or earlier, which always reports all queues.
func watchQueuesOfOldStorage(ctx context.Context, m storagev1.MessageServiceClient, f QueueWatcher) error {
	stream, err := m.WatchQueues(ctx, &storagev1.WatchQueuesRequest{})
	if err != nil {
		return err
	}
	return receiveQueueBounds(stream.Recv, f)
}

// queueBoundsPage is an answer of either stream.
type queueBoundsPage interface {
	GetQueues() []*storagev1.Queue
	GetMore() bool
}

func receiveQueueBounds[P queueBoundsPage](receive func() (P, error), f QueueWatcher) error {
	for {
		page, err := receive()
		if err != nil {
			return err
		}
		f.Changed(page.GetQueues(), page.GetMore())
	}
}
