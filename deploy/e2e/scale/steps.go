package scale

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/light"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/pkg/backoff"
)

func newProducer(topic string, queues, body int, conns ...*light.Conn) *light.Producer {
	return &light.Producer{Conns: conns, Topics: []string{topic}, Queues: queues, Body: body, Timeout: sendTimeout}
}

// confirmedWithin repeats a send until it is confirmed in time.
func confirmedWithin(ctx context.Context, p *light.Producer, patience time.Duration) error {
	limit := wait.Limit{Patience: patience, Pause: 50 * time.Millisecond}
	return limit.For(ctx, "a confirmed send", func(ctx context.Context) error {
		p.Flood(ctx, 1, 1, sendTimeout)
		if c := p.Take(); c.Good == 0 {
			return cmp.Or(c.FirstError, ctx.Err())
		}
		return nil
	})
}

// awaitSend waits until the proxy knows a new topic.
func awaitSend(ctx context.Context, p *light.Producer) { must.Do(confirmedWithin(ctx, p, time.Minute)) }

// inParallel calls step for each number below count, a few at a time, and fails if one of the steps does.
func inParallel(count int, step func(i int) error) {
	var steps errgroup.Group
	steps.SetLimit(16)
	for i := range count {
		steps.Go(func() error { return step(i) })
	}
	must.Do(steps.Wait())
}

// every calls step after each pause, until stop is called.
func every(ctx context.Context, pause time.Duration, step func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for backoff.Sleep(ctx, pause) {
			step()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
