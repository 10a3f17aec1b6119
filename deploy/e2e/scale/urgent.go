package scale

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/backoff"
)

const (
	urgentWithin = 100 * time.Millisecond
	// urgentMessages are sent one after the other, each after urgentPause.
	urgentMessages, urgentPause = 100, 50 * time.Millisecond
	// batchWork is for how long the consumer works on a batch, before it has room for the next.
	batchWork = 10 * time.Millisecond
	// spareBacklog is more than the consumer takes during the measurement.
	spareBacklog = 64_000
	backlogBatch = 500
)

// urgent is the scene urgent.
func (r *run) urgent(ctx context.Context, l *cluster.Launcher) {
	r.onGroup(ctx, l, 1, newFeatureTables("PRIORITY"), nil, func(c *cluster.Cluster) {
		ctx, leave := context.WithCancel(ctx)
		defer leave()
		backlog := r.fillBacklog(ctx, proxyOf(c))
		var (
			urgent  light.Tally
			taken   atomic.Int64
			running sync.WaitGroup
		)
		defer running.Wait()
		defer leave()
		consumer, producer := newMember(ctx, proxyOf(c), "consumer"), newMember(ctx, proxyOf(c), "producer")
		must.Do(consumer.Join(ctx, v2.ClientType_PUSH_CONSUMER))
		running.Go(func() { workOff(ctx, consumer, &urgent, &taken) })
		must.Do(patiently.Until(ctx, "the first batch", func() bool { return taken.Load() > 0 }))
		for range urgentMessages {
			must.Sleep(ctx, urgentPause)
			must.Do(producer.Send(ctx, &v2.SystemProperties{
				MessageType: v2.MessageType_PRIORITY, Priority: new(int32(featureQueues - 1)),
			}))
		}
		_ = wait.Limit{Patience: wakeWithin, Pause: 10 * time.Millisecond}.Until(ctx, "urgent messages", func() bool {
			return urgent.Good() >= urgentMessages
		}) // the verdict says what is missing
		got, left := urgent.Take(), backlog-int(taken.Load())
		r.Check("urgent: messages that have come", got.Good, fmt.Sprint(urgentMessages), got.Good == urgentMessages)
		r.Check("urgent: backlog at the end", left, fmt.Sprint(">= ", urgentBacklog), left >= urgentBacklog)
		r.checkFailures("urgent: failed calls of the consumer", got)
		r.Note("urgent: p50 from send to listener", "%v", rounded(got.Percentile(50)))
		r.Note("urgent: p99 from send to listener", "%v", rounded(got.Percentile(99)))
		r.Within("urgent: maximum from send to listener", got.Percentile(100), urgentWithin)
	})
}

// fillBacklog fills the queue of the lowest priority, and returns the number of its messages.
func (r *run) fillBacklog(ctx context.Context, addr string) int {
	began := time.Now()
	sender := newProducer(featureName, 1, 100, light.NewConn(ctx, addr))
	sender.Batch, sender.Timeout = backlogBatch, time.Minute
	awaitSend(ctx, sender)
	sender.Flood(ctx, 4, (urgentBacklog+spareBacklog)/backlogBatch, cluster.Patience)
	sent := sender.Take()
	syscall.Sync() // else the disk would write the backlog during the measurement
	r.Say("%d messages wait after %v%s", sent.Good*backlogBatch, rounded(time.Since(began)), failures(sent))
	return sent.Good * backlogBatch
}

// workOff consumes until ctx ends. It times the urgent messages, and counts the others.
func workOff(ctx context.Context, consumer *light.Member, urgent *light.Tally, others *atomic.Int64) {
	for ctx.Err() == nil {
		batch, err := consumer.Receive(ctx)
		for _, m := range batch {
			if m.GetSystemProperties().GetPriority() > 0 {
				urgent.Add(light.Age(m))
			} else {
				others.Add(1)
			}
		}
		if backoff.Sleep(ctx, batchWork) && len(batch) > 0 {
			err = consumer.Ack(ctx, batch)
		}
		if err != nil && ctx.Err() == nil {
			urgent.Fail(err)
		}
	}
}
