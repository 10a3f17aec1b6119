package node

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/status"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/packedbatch"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/pkg/turn"
)

// grpcAppender calls the master wherever it is. pkg/client finds it, and lets concurrent puts share a stream.
type grpcAppender struct {
	producers [Never + 1]*client.Producer
	large     *semaphore.Weighted // room for large batches
}

// AppendOverGRPC returns the Appender that calls the storages of a client.
func AppendOverGRPC(c *client.Client) Appender {
	return &grpcAppender{large: semaphore.NewWeighted(packedbatch.Room), producers: [...]*client.Producer{
		WhileNotStored: c.Producer(client.ProducerOptions{}),
		EvenIfUnknown:  c.Producer(client.ProducerOptions{Resend: true}),
		Never:          c.Producer(client.ProducerOptions{RetryFor: -1}),
	}}
}

// Append implements Appender.
func (a *grpcAppender) Append(ctx context.Context, p Put) ([]*client.Result, error) {
	if p.large() {
		weight := packedbatch.Weight(len(p.Messages))
		// The turn comes first, or a put could hold the room for which an earlier one waits.
		if p.Turn.Await(ctx, nil) != nil || a.large.Acquire(ctx, weight) != nil {
			return nil, grpcx.FromStatus(status.FromContextError(ctx.Err()).Err())
		}
		defer a.large.Release(weight)
	}
	if span := trace.SpanContextFromContext(ctx); span.IsValid() && !span.IsSampled() {
		ctx = tracing.Untraced(ctx) // Only a recorded send gives its messages a trace context.
	}
	if p.Turn != nil {
		ctx = turn.With(ctx, p.Turn)
	}
	messages, queue, routed := make([]*client.Message, len(p.Messages)), p.Queue, true
	var repeat *storagev1.Repeat
	if p.repeated {
		repeat = &storagev1.Repeat{FirstTryTimestamp: p.began.UnixMilli(), AgeMs: time.Since(p.began).Milliseconds()}
	}
	for i := range messages {
		m := p.Messages[i].Proto()
		m.QueueId, m.Routed, m.Repeat = &queue, &routed, repeat
		if p.id != 0 {
			m.PutId = new(p.IDOf(i))
		}
		messages[i] = m
	}
	if p.IsBatch() {
		return a.producers[p.Retries].PutBatch(ctx, messages)
	}
	result, err := a.producers[p.Retries].Put(ctx, messages[0])
	if err != nil {
		return nil, err
	}
	return []*client.Result{result}, nil
}
