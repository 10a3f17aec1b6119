package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/consumer"
)

const (
	topic     = "load"
	queues    = 8
	bodySize  = 250_000
	producers = 16
)

// flow counts messages, and measures the longest pause between two.
type flow struct {
	count atomic.Int64

	mu    sync.Mutex
	last  time.Time
	pause time.Duration
}

func (f *flow) add() {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if f.count.Add(1) > 1 {
		f.pause = max(f.pause, now.Sub(f.last))
	}
	f.last = now
}

// produce puts rate MB a second until done says so. Any other answer than PUT_OK is an error.
func produce(ctx context.Context, c *cluster.Cluster, rate float64, put *flow, done func() bool) error {
	p, body := c.Client.Producer(client.ProducerOptions{}), make([]byte, bodySize)
	began, step := time.Now(), time.Duration(bodySize/(rate*1e6)*float64(time.Second))
	var turn atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for range producers {
		g.Go(func() error {
			for !done() && backoff.Sleep(ctx, time.Until(began.Add(time.Duration(turn.Add(1))*step))) {
				r, err := p.Put(ctx, &client.Message{Topic: topic, Body: body})
				if err != nil {
					return fmt.Errorf("put: %w", err)
				}
				if r.GetStatus() != client.StatusOK {
					return fmt.Errorf("put: %s", client.StatusName(r.GetStatus()))
				}
				put.add()
			}
			return ctx.Err()
		})
	}
	return g.Wait()
}

// consume reads as a group until ctx ends. A message out of order is an error.
func consume(ctx context.Context, c *cluster.Cluster, read *flow) error {
	var next [queues]int64
	group, err := consumer.New(c.Client.Reader(), c.Config.Offsets(), consumer.Options{
		Group: "readers", Topic: topic,
		Each: func(_ context.Context, m *consumer.Message) error {
			want := &next[m.GetMessage().GetQueueId()]
			if m.GetQueueOffset() != *want {
				return fmt.Errorf("the group got offset %d in place of %d", m.GetQueueOffset(), *want)
			}
			*want++
			read.add()
			return nil
		},
	})
	if err != nil {
		return err
	}
	return group.Run(ctx)
}
