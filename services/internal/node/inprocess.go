package node

import (
	"context"
	"sync"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
)

// Storage is what a storage offers to the proxy of its process.
type Storage interface {
	// Append is one try of Appender.Append. It fails with ErrNotStored, or else the outcome is unknown. It stops waiting
	// for the append, the flush and the slaves when replaced is closed.
	Append(ctx context.Context, p Put, replaced <-chan struct{}) ([]*client.Result, error)
	// Read is one try of Consumer.Read.
	Read(ctx context.Context, req *storagev1.GetRequest, room Room) (Records, error)
}

// offered has the running storages and coordinators of this process, by their advertised addresses.
var offered sync.Map

// Offer lets the proxy of this process call a storage without gRPC, until withdraw is called. An empty address offers
// nothing.
func Offer(addr string, s Storage) (withdraw func()) { return offer(addr, s) }

// OfferCoordinator is Offer for the coordinator of a config sync node.
func OfferCoordinator(addr string, c coordinator.InProcess) (withdraw func()) { return offer(addr, c) }

func offer(addr string, service any) (withdraw func()) {
	if addr != "" {
		offered.Store(addr, service)
	}
	return func() { offered.CompareAndDelete(addr, service) }
}

// storageAt returns the storage of this process that has the address, or nil.
func storageAt(addr string) Storage {
	found, _ := offered.Load(addr)
	s, _ := found.(Storage)
	return s
}

// CoordinatorAt returns the coordinator of this process that has the address, or nil.
func CoordinatorAt(addr string) coordinator.InProcess {
	found, _ := offered.Load(addr)
	c, _ := found.(coordinator.InProcess)
	return c
}
