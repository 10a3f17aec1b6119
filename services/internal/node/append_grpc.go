package node

import (
	"context"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/turn"
)

// grpcAppender calls the master wherever it is. pkg/client finds it, and lets concurrent puts share a stream.
type grpcAppender [Never + 1]*client.Producer

// AppendOverGRPC returns the Appender that calls the storages of a client.
func AppendOverGRPC(c *client.Client) Appender {
	return &grpcAppender{
		WhileNotStored: c.Producer(client.ProducerOptions{}),
		EvenIfUnknown:  c.Producer(client.ProducerOptions{Resend: true}),
		Never:          c.Producer(client.ProducerOptions{RetryFor: -1}),
	}
}

// Append implements Appender.
func (a *grpcAppender) Append(ctx context.Context, p Put) ([]*client.Result, error) {
	if p.Turn != nil {
		ctx = turn.With(ctx, p.Turn)
	}
	messages, queue, routed := make([]*client.Message, len(p.Messages)), p.Queue, true
	for i := range messages {
		messages[i] = p.Messages[i].Proto()
		messages[i].QueueId, messages[i].Routed = &queue, &routed
	}
	if len(messages) > 1 {
		return a[p.Retries].PutBatch(ctx, messages)
	}
	result, err := a[p.Retries].Put(ctx, messages[0])
	if err != nil {
		return nil, err
	}
	return []*client.Result{result}, nil
}
