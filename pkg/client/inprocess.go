package client

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
)

// InProcess is a storage in the caller's process. Only the proxy of a broker has one.
type InProcess interface {
	// EndTransaction is the gRPC method of that name. After ctx has ended, the storage may still read the Ending.
	EndTransaction(context.Context, *Ending) (*storagev1.EndTransactionResponse, error)
}

// endTransaction makes one call of EndTransaction, which stays in the process where it can.
func (c *Client) endTransaction(ctx context.Context, n *nodes.Node, e *Ending) (err error) {
	var local InProcess
	if c.o.InProcess != nil {
		local = c.o.InProcess(n.Addr)
	}
	if local == nil {
		_, err = n.Delivery.EndTransaction(ctx, e)
		return err
	}
	end := func(ctx context.Context) (*storagev1.EndTransactionResponse, error) {
		return local.EndTransaction(ctx, e)
	}
	_, err = nodes.InProcess(ctx, c.nodes.Set, n.Addr, n.Watch(), end)
	return err
}
