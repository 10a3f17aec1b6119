package rpc

import (
	"context"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/delivery"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// Delivery implements DeliveryService.
type Delivery struct {
	storagev1.UnimplementedDeliveryServiceServer

	Service *delivery.Service
}

// Recall implements DeliveryService.
func (s *Delivery) Recall(ctx context.Context, req *storagev1.RecallRequest) (*storagev1.RecallResponse, error) {
	id, err := s.Service.Recall(ctx, req.GetTopic(), req.GetRecallHandle())
	if err != nil {
		return nil, err
	}
	return &storagev1.RecallResponse{MessageId: id}, nil
}

// EndTransaction implements DeliveryService.
func (s *Delivery) EndTransaction(
	ctx context.Context, req *storagev1.EndTransactionRequest,
) (*storagev1.EndTransactionResponse, error) {
	commit := req.GetOutcome() == storagev1.TransactionOutcome_TRANSACTION_OUTCOME_COMMIT
	if !commit && req.GetOutcome() != storagev1.TransactionOutcome_TRANSACTION_OUTCOME_ROLLBACK {
		return nil, errdefs.Invalid("outcome", "%v is neither a commit nor a roll back", req.GetOutcome())
	}
	if err := s.Service.End(ctx, req.GetProducerGroup(), req.GetTransactionId(), commit); err != nil {
		return nil, err
	}
	return &storagev1.EndTransactionResponse{}, nil
}

// CheckTransactions implements DeliveryService.
func (s *Delivery) CheckTransactions(
	req *storagev1.CheckTransactionsRequest, stream grpc.ServerStreamingServer[storagev1.CheckTransactionsResponse],
) error {
	return s.Service.Serve(stream.Context(), req.GetProducerGroup(), func(c *delivery.Check) error {
		resp := &storagev1.CheckTransactionsResponse{}
		if c != nil {
			v := *c.Half.View
			d, _ := c.Half.Delivered() // a commit reports what is wrong with it
			v.Topic, v.QueueID, v.Properties = []byte(d.Topic), d.QueueID, d.Properties
			resp.Message = storedOf([]store.Record{{Offset: v.PhysicalOffset, View: v}})[0]
			resp.TransactionId, resp.Check = c.Half.Entry.Handle(), c.Number
		}
		return stream.Send(resp)
	})
}
