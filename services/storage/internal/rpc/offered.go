package rpc

import (
	"context"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Offered implements node.Storage. It adds the other frequent calls to the puts and reads of InProcess.
type Offered struct {
	*InProcess
	delivery    *Delivery
	lists, ends *grpcx.Entry
}

// NewOffered returns the storage as its process calls it. The calls count as calls of the server.
func NewOffered(messages *InProcess, delivery *Delivery, server *grpcx.Server) *Offered {
	return &Offered{
		InProcess: messages, delivery: delivery,
		lists: server.Entry(storagev1.MessageService_ListQueues_FullMethodName),
		ends:  server.Entry(storagev1.DeliveryService_EndTransaction_FullMethodName),
	}
}

// ListQueues is Message.ListQueues.
func (o *Offered) ListQueues(
	ctx context.Context, req *storagev1.ListQueuesRequest,
) (*storagev1.ListQueuesResponse, error) {
	return grpcx.Enter(ctx, o.lists, func(ctx context.Context) (*storagev1.ListQueuesResponse, error) {
		return o.service.ListQueues(ctx, req)
	})
}

// EndTransaction is Delivery.EndTransaction.
func (o *Offered) EndTransaction(
	ctx context.Context, req *storagev1.EndTransactionRequest,
) (*storagev1.EndTransactionResponse, error) {
	return grpcx.Enter(ctx, o.ends, func(ctx context.Context) (*storagev1.EndTransactionResponse, error) {
		return o.delivery.EndTransaction(ctx, req)
	})
}
