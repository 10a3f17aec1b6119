package node

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/network"
)

// InProcessQueueReader is what a storage offers to the config sync node of its process: the gRPC methods that this node
// calls for each message or commit. Each method returns when ctx ends, even if the storage hangs in its disk.
type InProcessQueueReader interface {
	Get(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error)
	ListQueues(ctx context.Context, req *storagev1.ListQueuesRequest) (*storagev1.ListQueuesResponse, error)
	// WatchQueues calls answer in another goroutine, and the last such call may outlive it.
	WatchQueues(
		ctx context.Context, req *storagev1.WatchQueuesRequest, answer func(*storagev1.WatchQueuesResponse) error,
	) error
}

// QueueReaderFinder returns the function that finds the storage with an address. It returns nil unless that storage
// serves in the process just then.
func QueueReaderFinder(n *network.Network, addr string) func() InProcessQueueReader {
	return func() InProcessQueueReader { return storageAt(n, addr) }
}
