package client

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// InProcess is a storage that runs in the caller's process, and can be called without gRPC. Only the program broker,
// which runs a proxy and a storage together, provides one.
type InProcess interface {
	// EndTransaction does what the gRPC method of the same name does. The storage may still read the Ending after the
	// context has ended, so the caller must not change it.
	EndTransaction(context.Context, *Ending) (*storagev1.EndTransactionResponse, error)
}

// endTransaction calls EndTransaction once at the node n. It bypasses gRPC if that node runs in this process.
func (c *Client) endTransaction(
	ctx context.Context, n *nodes.Node, e *Ending,
) (*storagev1.EndTransactionResponse, error) {
	var local InProcess
	if c.o.InProcess != nil {
		local = c.o.InProcess(n.Addr)
	}
	if local == nil {
		return n.Delivery.EndTransaction(ctx, e)
	}
	end := func(ctx context.Context) (*storagev1.EndTransactionResponse, error) {
		return local.EndTransaction(ctx, e)
	}
	return nodes.InProcess(ctx, c.nodes.Set, n.Addr, n.Watch(), end)
}
