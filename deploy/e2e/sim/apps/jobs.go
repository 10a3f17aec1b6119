package apps

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	// jobInvisibleTime is what a simple consumer asks for. It is longer than any job.
	jobInvisibleTime = 10 * time.Minute
	// jobStartTime is how long a worker may take to get its message.
	jobStartTime = time.Minute
)

// Worker is a gRPC consumer whose one message is a long job.
type Worker struct {
	// Push makes it a push consumer. Relayed puts it behind a relay. Blocking has the job stop its event loop.
	Push, Relayed, Blocking bool
	Job                     time.Duration
}

// Group returns the name of its consumer group.
func (w Worker) Group() string {
	return fmt.Sprintf("jobs-push-%t-relayed-%t-blocking-%t", w.Push, w.Relayed, w.Blocking)
}

// Work runs a worker on a topic that has one message. While the job runs, another member of its group asks for messages,
// and must get none. It returns what was wrong.
func (a *Apps) Work(ctx context.Context, topic string, w Worker) (wrong []judge.Finding) {
	var mu sync.Mutex
	report := func(check judge.Check, format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		wrong = append(wrong, judge.Findingf(check, "the worker %+v %s", w, fmt.Sprintf(format, args...)))
	}
	c, other := a.newWorker(topic, w, "worker"), a.newWorker(topic, w, "other")
	c.channel.relayed = w.Relayed
	starting, cancel := context.WithTimeout(ctx, jobStartTime)
	defer cancel()
	began := false
	runUntil(ctx, func(ctx context.Context) { c.runBeside(ctx, func(ctx context.Context) { <-ctx.Done() }) }, func() {
		m := c.awaitJob(starting, w.Push)
		if began = m != nil; !began {
			return
		}
		start := time.Now()
		if w.Blocking {
			c.channel.block(w.Job)
		}
		runUntil(ctx, func(ctx context.Context) {
			other.runBeside(ctx, func(ctx context.Context) {
				if other.awaitJob(ctx, w.Push) != nil {
					report(judge.Repeated, "has lost its message to another member after %v", time.Since(start))
				}
			})
		}, func() {
			backoff.Sleep(ctx, w.Job)
			if err := c.ack(ctx, leased{system: m.GetSystemProperties()}); err != nil {
				report(judge.CallFails, "cannot acknowledge: %v", err)
			}
		})
	})
	if !began {
		report(judge.ClientStalls, "has got no message in %v", jobStartTime)
	}
	return wrong
}

func (a *Apps) newWorker(topic string, w Worker, role string) grpcConsumer {
	kind := v2.ClientType_SIMPLE_CONSUMER
	if w.Push {
		kind = v2.ClientType_PUSH_CONSUMER
	}
	return newGRPCConsumer(client{Apps: a, name: w.Group() + "/" + role}, kind, w.Group(), topic, noFilter)
}

// awaitJob returns the next message, or nil when ctx ends.
func (c grpcConsumer) awaitJob(ctx context.Context, push bool) *v2.Message {
	for backoff.Sleep(ctx, time.Second) {
		if c.granted.Load() == nil {
			continue
		}
		b, err := c.receive(ctx, &v2.ReceiveMessageRequest{
			MessageQueue: c.queues(v2.Permission_READ)[0], BatchSize: 1, AutoRenew: push,
			InvisibleDuration: durationpb.New(jobInvisibleTime), LongPollingTimeout: durationpb.New(awaitTime),
		})
		if len(b.messages) > 0 {
			c.logf("gets a job, in attempt %d", b.messages[0].GetSystemProperties().GetDeliveryAttempt())
			return b.messages[0]
		} else if err != nil {
			c.logf("cannot receive: %v", err)
		}
	}
	return nil
}
