package grpcv2

import (
	"cmp"
	"context"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// EndTransaction commits a transaction or rolls it back. The producer group of a half message is its topic.
func (s *Server) EndTransaction(
	ctx context.Context, req *v2.EndTransactionRequest,
) (*v2.EndTransactionResponse, error) {
	status := s.call(withParent(ctx, req.GetTraceContext()), "EndTransaction", func(ctx context.Context) error {
		topic := req.GetTopic().GetName()
		b, id, err := s.resolve(req.GetTransactionId(), "transaction id", v2.Code_INVALID_TRANSACTION_ID)
		if err = cmp.Or(checkTopic(topic), err); err != nil {
			return err
		}
		switch req.GetResolution() {
		case v2.TransactionResolution_COMMIT:
			err = b.Producer.EndTransaction(ctx, topic, id, client.Commit)
		case v2.TransactionResolution_ROLLBACK:
			err = b.Producer.EndTransaction(ctx, topic, id, client.RollBack)
		default: // the Go client's answer to a check whose outcome it does not know
		}
		if errdefs.ClassOf(err) == errdefs.InvalidArgument {
			return refuse(v2.Code_INVALID_TRANSACTION_ID, "%v", err)
		}
		return err
	})
	return &v2.EndTransactionResponse{Status: status}, nil
}
