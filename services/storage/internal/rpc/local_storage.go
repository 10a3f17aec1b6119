package rpc

import (
	"context"

	"google.golang.org/protobuf/proto"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// LocalStorage implements node.InProcessStorage. It adds the other frequent calls to the puts and reads of InProcess.
type LocalStorage struct {
	*InProcess
	delivery *Delivery
	reads    readEntries
	ends     *grpcx.Entry
}

// NewLocalStorage returns the storage as its process calls it. The calls count as calls of the server.
func NewLocalStorage(messages *InProcess, delivery *Delivery, server *grpcx.Server) *LocalStorage {
	return &LocalStorage{
		InProcess: messages, delivery: delivery,
		reads: newReadEntries(server),
		ends:  server.Entry(storagev1.DeliveryService_EndTransaction_FullMethodName),
	}
}

// ListQueues is Message.ListQueues.
func (o *LocalStorage) ListQueues(
	ctx context.Context, req *storagev1.ListQueuesRequest,
) (*storagev1.ListQueuesResponse, error) {
	return grpcx.Enter(ctx, o.reads.of(req), func(ctx context.Context) (*storagev1.ListQueuesResponse, error) {
		return o.service.ListQueues(ctx, req)
	})
}

// LookUp carries out one of lane.Lookups.
func (o *LocalStorage) LookUp(ctx context.Context, request proto.Message) (proto.Message, error) {
	return grpcx.Enter(ctx, o.reads.of(request), func(ctx context.Context) (proto.Message, error) {
		return o.service.lookUp(ctx, request)
	})
}

// EndTransaction is Delivery.EndTransaction.
func (o *LocalStorage) EndTransaction(
	ctx context.Context, req *storagev1.EndTransactionRequest,
) (*storagev1.EndTransactionResponse, error) {
	return grpcx.Enter(ctx, o.ends, func(ctx context.Context) (*storagev1.EndTransactionResponse, error) {
		return o.delivery.EndTransaction(ctx, req)
	})
}
