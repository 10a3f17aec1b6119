package inprocess

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

// Storage is what a storage offers to the other services of its process.
type Storage interface {
	sendgroup.SessionOpener
	client.InProcess
	consume.InProcessReader
	QueueReader
}

// RegisterStorage lets the proxy of a process call a storage without gRPC, until withdraw is called. An empty address
// registers nothing.
func RegisterStorage(n *network.Network, addr string, s Storage) (withdraw func()) {
	return register(n, addr, s)
}

// ConfigSync is what a config sync node offers to the proxy of its process.
type ConfigSync struct {
	coordinator.InProcessSkipper
	config.InProcess
}

// RegisterConfigSync is RegisterStorage for a config sync node.
func RegisterConfigSync(n *network.Network, addr string, c ConfigSync) (withdraw func()) {
	return register(n, addr, c)
}

func register(n *network.Network, addr string, service any) (withdraw func()) {
	n.Nodes().Add(addr, service)
	return func() { n.Nodes().Remove(addr, service) }
}

// storageAt returns the storage of a process that has the address, or nil.
func storageAt(n *network.Network, addr string) Storage {
	s, _ := n.Nodes().At(addr).(Storage)
	return s
}

// CoordinatorFinder returns the function that finds the coordinators of a process, for coordinator.Options.InProcess.
func CoordinatorFinder(n *network.Network) func(addr string) coordinator.InProcess {
	return func(addr string) coordinator.InProcess {
		c, _ := n.Nodes().At(addr).(coordinator.InProcess)
		return c
	}
}

// ConfigSyncFinder returns the function that finds the config sync nodes of a process, for config.Options.InProcess.
func ConfigSyncFinder(n *network.Network) func(addr string) config.InProcess {
	return func(addr string) config.InProcess {
		c, _ := n.Nodes().At(addr).(config.InProcess)
		return c
	}
}

// TransactionStorageFinder returns the function that finds the storages of a process, for client.Options.InProcess.
func TransactionStorageFinder(n *network.Network) func(addr string) client.InProcess {
	return func(addr string) client.InProcess { return storageAt(n, addr) }
}

// StorageFinder returns the function that finds the storages of a process, for coordinator.Options.InProcessStorage.
func StorageFinder(n *network.Network) func(addr string) coordinator.InProcessStorage {
	return func(addr string) coordinator.InProcessStorage { return storageAt(n, addr) }
}

// QueueReader is what a storage offers to the config sync node of its process: the gRPC methods that this node
// calls for each message or commit. Each method returns when ctx ends, even if the storage hangs in its disk.
type QueueReader interface {
	Get(ctx context.Context, req *storagev1.GetRequest) (*storagev1.GetResponse, error)
	ListQueues(ctx context.Context, req *storagev1.ListQueuesRequest) (*storagev1.ListQueuesResponse, error)
	// WatchQueues calls answer in another goroutine, and the last such call may outlive it.
	WatchQueues(
		ctx context.Context, req *storagev1.WatchQueuesRequest, answer func(*storagev1.WatchQueuesResponse) error,
	) error
}

// QueueReaderFinder returns the function that finds the storage with an address. It returns nil unless that storage
// serves in the process just then.
func QueueReaderFinder(n *network.Network, addr string) func() QueueReader {
	return func() QueueReader { return storageAt(n, addr) }
}
