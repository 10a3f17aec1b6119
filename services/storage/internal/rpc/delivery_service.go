package rpc

import (
	"context"
	"errors"
	"io"

	"google.golang.org/grpc"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/storage/internal/delivery"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const maxFurtherEndings = 127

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
	if n := len(req.GetFurther()); n > maxFurtherEndings {
		return nil, errdefs.Invalid("further", "has %d entries, more than %d", n, maxFurtherEndings)
	}
	who := authz.From(ctx)
	var all []delivery.Ending
	for _, one := range append([]*storagev1.EndTransactionRequest{req}, req.GetFurther()...) {
		e, err := endingOf(who, one)
		if err != nil {
			return nil, err
		}
		all = append(all, e)
	}
	ended, err := s.Service.End(ctx, all[0], all[1:]...)
	if err != nil {
		return nil, err
	}
	who.Checks() // a transaction that has ended, and whose record is removed, has no topic any more
	return &storagev1.EndTransactionResponse{FurtherEnded: ended}, nil
}

func endingOf(who *authz.Caller, req *storagev1.EndTransactionRequest) (delivery.Ending, error) {
	commit := req.GetOutcome() == storagev1.TransactionOutcome_TRANSACTION_OUTCOME_COMMIT
	if !commit && req.GetOutcome() != storagev1.TransactionOutcome_TRANSACTION_OUTCOME_ROLLBACK {
		return delivery.Ending{}, errdefs.Invalid("outcome", "%v is neither a commit nor a roll back", req.GetOutcome())
	}
	return delivery.Ending{
		ID: req.GetTransactionId(), Offset: req.Offset, MessageID: req.GetMessageId(), Group: req.GetProducerGroup(),
		Commit: commit, Checked: req.GetFromCheck(),
		May: func(topic string) error {
			if req.GetTopic() != "" && req.GetTopic() != topic {
				return delivery.ErrNoTransaction
			}
			return who.CheckFound(rights.Pub, rights.Topic(topic), "the topic of the transaction")
		},
	}, nil
}

// CheckTransactions implements DeliveryService.
func (s *Delivery) CheckTransactions(
	req *storagev1.CheckTransactionsRequest, stream grpc.ServerStreamingServer[storagev1.CheckTransactionsResponse],
) error {
	// A producer group is only a name, and a check has the message's body.
	who := authz.From(stream.Context())
	who.Checks()
	checker := delivery.Checker{
		ID: req.GetProducerId(), Groups: []string{req.GetProducerGroup()}, MarksAnswers: req.GetMarksAnswers(),
	}
	takes := func(topic string) bool { return who.May(rights.Pub, rights.Topic(topic)) }
	return s.Service.Serve(stream.Context(), checker, takes,
		func(c *delivery.Check) error {
			check := checkOf(c)
			if c != nil { // mode audit records it, and the right may be gone since
				if err := who.Check(rights.Pub, rights.Topic(check.GetMessage().GetMessage().GetTopic())); err != nil {
					return err
				}
			}
			return stream.Send(check)
		})
}

// ListRetries implements DeliveryService.
func (s *Delivery) ListRetries(
	ctx context.Context, req *storagev1.ListRetriesRequest,
) (*storagev1.ListRetriesResponse, error) {
	all, err := s.Service.Retries(ctx, req.GetGroup())
	resp := &storagev1.ListRetriesResponse{}
	for _, r := range all {
		resp.Groups = append(resp.Groups, &storagev1.GroupRetries{
			Group: r.Group, Messages: r.Messages, NextDueTimestamp: r.NextDue,
			Oldest: headOf(r.Oldest), OldestDueTimestamp: r.OldestDue,
		})
	}
	return resp, err
}

// RelayChecks implements DeliveryService.
func (s *Delivery) RelayChecks(stream storagev1.DeliveryService_RelayChecksServer) error {
	listen := func(r *delivery.Relay) error { // ends with the stream, which ends when the handler has returned
		for {
			req, err := stream.Recv()
			if err == nil {
				err = applyRelayUpdate(r, req)
			}
			if err != nil {
				return err
			}
		}
	}
	err := s.Service.ServeRelay(stream.Context(), listen, func(c *delivery.Check) error {
		return stream.Send(&storagev1.RelayChecksResponse{ProducerId: c.Producer, Check: checkOf(c)})
	})
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func applyRelayUpdate(r *delivery.Relay, req *storagev1.RelayChecksRequest) error {
	switch news := req.GetNews().(type) {
	case *storagev1.RelayChecksRequest_Live:
		return r.Live(delivery.Checker{
			ID: news.Live.GetId(), Groups: news.Live.GetGroups(), MarksAnswers: news.Live.GetMarksAnswers(),
			PossibleGroups: news.Live.GetPossibleGroups(),
		})
	case *storagev1.RelayChecksRequest_Gone:
		r.Gone(news.Gone)
	case *storagev1.RelayChecksRequest_Reached:
		return r.Report(news.Reached)
	}
	return nil
}

// checkOf returns a check as producers get it; an empty one for nil.
func checkOf(c *delivery.Check) *storagev1.CheckTransactionsResponse {
	if c == nil {
		return &storagev1.CheckTransactionsResponse{}
	}
	v := *c.Half.View
	d, _ := c.Half.Delivered() // a commit reports what is wrong with it
	v.Topic, v.QueueID, v.Properties = []byte(d.Topic), d.QueueID, waiting.WithCheck(d.Properties, c.Number)
	answer := c.Half.Ticket()
	answer.Answer = true
	return &storagev1.CheckTransactionsResponse{
		Message:       storedOf([]store.Record{{Offset: v.PhysicalOffset, View: v}})[0],
		TransactionId: c.Half.Ticket().Handle(), AnswerId: answer.Handle(), Check: c.Number,
	}
}
