package grpcv2

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.opentelemetry.io/otel/trace"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// AckMessage finishes messages. One that is finished already is OK.
func (s *Server) AckMessage(ctx context.Context, req *v2.AckMessageRequest) (*v2.AckMessageResponse, error) {
	resp := &v2.AckMessageResponse{}
	resp.Status = s.call(ctx, "AckMessage", req, func(ctx context.Context) error {
		sub, err := subscriptionOf(req.GetGroup(), req.GetTopic())
		if n := len(req.GetEntries()); err != nil || n == 0 || n > maxEntries {
			return cmp.Or(err, refuse(v2.Code_BAD_REQUEST, "the request has %d entries; send 1 to %d", n, maxEntries))
		}
		resp.Entries = s.acknowledge(ctx, sub, req)
		return overall(resp.GetEntries())
	})
	return resp, ackError(languageOf(ctx, nil), resp.GetStatus())
}

func (s *Server) acknowledge(
	ctx context.Context, sub core.Subscription, req *v2.AckMessageRequest,
) []*v2.AckMessageResultEntry {
	entries := req.GetEntries()
	results, spans := make([]*v2.AckMessageResultEntry, len(entries)), make([]trace.Span, len(entries))
	receipts := make([]receipt, len(entries))
	handles, places := map[*route.Broker][]string{}, map[*route.Broker][]int{}
	for i, e := range entries {
		r, err := s.parseReceipt(e.GetReceiptHandle())
		results[i] = &v2.AckMessageResultEntry{
			MessageId: e.GetMessageId(), ReceiptHandle: e.GetReceiptHandle(),
			Status: statusOf(s.forgive(ctx, "AckMessage", r, err)),
		}
		receipts[i] = r
		if err == nil {
			handles[r.broker], places[r.broker] = append(handles[r.broker], r.handle), append(places[r.broker], i)
			spans[i] = s.startStep(ctx, r.traceParent, "ack", sub, e.GetMessageId())
			annotate(spans[i], req.GetTopic(), "")
		}
	}
	route.DoAll(slices.Collect(maps.Keys(handles)), func(b *route.Broker) error {
		for n, err := range b.Consumer.Ack(ctx, sub.Group, sub.Topic, handles[b]...) {
			i := places[b][n]
			results[i].Status = statusOf(s.forgive(ctx, "AckMessage", receipts[i], err))
			endSpan(spans[i], results[i].GetStatus())
			s.core.Acknowledged.Add(instrument.OneIf(err == nil))
		}
		return nil
	})
	return results
}

type settleRequest interface {
	GetGroup() *v2.Resource
	GetTopic() *v2.Resource
	GetReceiptHandle() string
	GetMessageId() string
}

// settle answers a call about one received message.
func (s *Server) settle(
	ctx context.Context, method, step string, req settleRequest, f func(context.Context, core.Subscription, receipt) error,
) *v2.Status {
	return s.call(ctx, method, req, func(ctx context.Context) error {
		sub, err := subscriptionOf(req.GetGroup(), req.GetTopic())
		if err != nil {
			return err
		}
		r, err := s.parseReceipt(req.GetReceiptHandle())
		if err != nil {
			return s.forgive(ctx, method, r, err)
		}
		span := s.startStep(ctx, r.traceParent, step, sub, req.GetMessageId())
		annotate(span, req.GetTopic(), "")
		err = s.forgive(ctx, method, r, f(ctx, sub, r))
		endSpan(span, statusOf(err))
		return err
	})
}

// ChangeInvisibleDuration sets when a message is delivered again. The handle stays the same, and is in every answer:
// clients replace theirs before they look at the status.
func (s *Server) ChangeInvisibleDuration(
	ctx context.Context, req *v2.ChangeInvisibleDurationRequest,
) (*v2.ChangeInvisibleDurationResponse, error) {
	change := func(ctx context.Context, sub core.Subscription, r receipt) error {
		d := req.GetInvisibleDuration()
		if err := checkInvisible(d, 0); err != nil {
			return err
		}
		if req.GetSuspend() {
			return r.broker.Coordinator.Suspend(ctx, sub.Group, sub.Topic, r.handle, d.AsDuration())
		}
		return r.broker.Consumer.ChangeInvisible(ctx, sub.Group, sub.Topic, r.handle, d.AsDuration())
	}
	status := s.settle(ctx, "ChangeInvisibleDuration", "postpone", req, change)
	return &v2.ChangeInvisibleDurationResponse{Status: status, ReceiptHandle: req.GetReceiptHandle()}, nil
}

// ForwardMessageToDeadLetterQueue moves a message to the dead letters of its group.
func (s *Server) ForwardMessageToDeadLetterQueue(
	ctx context.Context, req *v2.ForwardMessageToDeadLetterQueueRequest,
) (*v2.ForwardMessageToDeadLetterQueueResponse, error) {
	const method = "ForwardMessageToDeadLetterQueue"
	status := s.settle(ctx, method, "dead-letter", req, func(ctx context.Context, sub core.Subscription, r receipt) error {
		return r.broker.Consumer.DeadLetter(ctx, sub.Group, sub.Topic, r.handle)
	})
	return &v2.ForwardMessageToDeadLetterQueueResponse{Status: status}, nil
}
