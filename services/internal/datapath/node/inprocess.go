package node

import (
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

// InProcessStorage is what a storage offers to the other services of its process.
type InProcessStorage interface {
	sendgroup.SessionOpener
	client.InProcess
	InProcessReader
	InProcessQueueReader
}

// RegisterStorage lets the proxy of a process call a storage without gRPC, until withdraw is called. An empty address
// registers nothing.
func RegisterStorage(n *network.Network, addr string, s InProcessStorage) (withdraw func()) {
	return register(n, addr, s)
}

// RegisterCoordinator is RegisterStorage for the coordinator of a config sync node.
func RegisterCoordinator(n *network.Network, addr string, c coordinator.InProcessSkipper) (withdraw func()) {
	return register(n, addr, c)
}

func register(n *network.Network, addr string, service any) (withdraw func()) {
	n.Nodes().Add(addr, service)
	return func() { n.Nodes().Remove(addr, service) }
}

// storageAt returns the storage of a process that has the address, or nil.
func storageAt(n *network.Network, addr string) InProcessStorage {
	s, _ := n.Nodes().At(addr).(InProcessStorage)
	return s
}

// CoordinatorFinder returns the function that finds the coordinators of a process, for coordinator.Options.InProcess.
func CoordinatorFinder(n *network.Network) func(addr string) coordinator.InProcess {
	return func(addr string) coordinator.InProcess {
		c, _ := n.Nodes().At(addr).(coordinator.InProcess)
		return c
	}
}

// TransactionStorageFinder returns the function that finds the storages of a process, for client.Options.InProcess.
func TransactionStorageFinder(n *network.Network) func(addr string) client.InProcess {
	return func(addr string) client.InProcess { return storageAt(n, addr) }
}
