package grpcv2

import (
	"context"
	"time"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
)

const (
	// maxBatch is RocketMQ's bound for the messages of an answer.
	maxBatch = 32
	// A push consumer has one receive open at a time, so round trips bound its rate. After backlogAfter full answers in
	// a row it gets up to backlogBatch. Not at once, as a short burst should be spread over all members.
	backlogBatch, backlogAfter = 128, 8
	maxPolling                 = 20 * time.Second
	// defaultRequestTimeout is the default request timeout of RocketMQ's clients.
	defaultRequestTimeout = 3 * time.Second
)

// termsOf checks and translates a receive. Its queue id is ignored, as clients expect.
func (s *Server) termsOf(ctx context.Context, req *v2.ReceiveMessageRequest) (core.Terms, error) {
	sub, err := subscriptionOf(req.GetGroup(), req.GetMessageQueue().GetTopic())
	t := core.Terms{
		Subscription: sub, Filter: filterOf(req.GetFilterExpression()), ClientID: clientID(ctx),
		AttemptID: req.GetAttemptId(), MaxMessages: min(req.GetBatchSize(), maxBatch), Renew: req.GetAutoRenew(),
	}
	switch {
	case err != nil:
	case t.MaxMessages < 0:
		err = refuse(v2.Code_BAD_REQUEST, "the batch size is %d; use 1 to %d", t.MaxMessages, maxBatch)
	case t.Renew:
		language := languageOf(ctx, nil)
		t.Invisible, t.MaxOrdered = renewedFor(language), orderedBatch(language)
		p := s.consumer(ownID(ctx))
		if p != nil && p.fullAnswers.Load() >= backlogAfter && !s.hasPriorities(ctx, t.Topic) {
			t.MaxMessages = min(req.GetBatchSize(), backlogBatch)
		}
	default:
		t.Invisible = req.GetInvisibleDuration().AsDuration()
		err = checkInvisible(req.GetInvisibleDuration(), s.o.MinInvisible)
	}
	return t, err
}

// hasPriorities reports whether a larger batch of a topic would only put more messages in front of an urgent one.
func (s *Server) hasPriorities(ctx context.Context, topic string) bool {
	t, _ := s.core.Topic(ctx, topic) // the receive reports a failure
	return t.Type == rocketmq.TypePriority
}

// noteAnswer counts the full answers that a consumer gets in a row.
func (s *Server) noteAnswer(ctx context.Context, b core.Batch) {
	switch p := s.consumer(ownID(ctx)); {
	case p == nil:
	case b.Batch != nil && len(b.Messages) >= maxBatch:
		p.fullAnswers.Add(1)
	default:
		p.fullAnswers.Store(0)
	}
}

// pollingTime returns how long a receive waits. A client that does not say so has set its deadline to that time plus
// its request timeout; as RocketMQ does, the proxy leaves half of the timeout for the answer.
func (s *Server) pollingTime(ctx context.Context, req *v2.ReceiveMessageRequest) time.Duration {
	deadline, ok := ctx.Deadline()
	switch {
	case req.GetLongPollingTimeout() != nil:
		return min(max(req.GetLongPollingTimeout().AsDuration(), 0), maxPolling)
	case !ok:
		return maxPolling
	}
	timeout, left := defaultRequestTimeout, time.Until(deadline)
	if p := s.consumer(ownID(ctx)); p != nil {
		timeout = time.Duration(p.requestTimeout.Load())
	}
	return min(max(left-min(timeout, left)/2, 0), maxPolling)
}

func filterOf(f *v2.FilterExpression) core.Filter {
	return core.Filter{Expression: f.GetExpression(), SQL: f.GetType() == v2.FilterType_SQL}
}
