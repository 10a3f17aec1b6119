package node

import (
	"context"
	"sync"

	"github.com/tandemlog/tandem/pkg/client"
)

// Storage is what a storage offers to the proxy of its process.
type Storage interface {
	// Append is one try of Appender.Append. It fails with ErrNotStored, or else the outcome is unknown. It stops waiting
	// for the append when replaced is closed.
	Append(ctx context.Context, p Put, replaced <-chan struct{}) ([]*client.Result, error)
}

// offered has the running storages of this process, by their advertised addresses.
var offered sync.Map

// Offer lets the proxy of this process call a storage without gRPC, until withdraw is called. An empty address offers
// nothing.
func Offer(addr string, s Storage) (withdraw func()) {
	if addr != "" {
		offered.Store(addr, s)
	}
	return func() { offered.CompareAndDelete(addr, s) }
}

// storageAt returns the storage of this process that has the address, or nil.
func storageAt(addr string) Storage {
	found, _ := offered.Load(addr)
	s, _ := found.(Storage)
	return s
}
