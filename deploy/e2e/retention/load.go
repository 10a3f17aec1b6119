package main

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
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

// produce puts rate MB a second until done says so. Any other answer than PUT_OK is an error.
func produce(ctx context.Context, c *cluster.Cluster, rate float64, put *harness.Meter, done func() bool) error {
	p, body := c.Client.Producer(client.ProducerOptions{}), make([]byte, bodySize)
	began, step := time.Now(), time.Duration(bodySize/(rate*1e6)*float64(time.Second))
	var turn atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for range producers {
		g.Go(func() error {
			for !done() && backoff.Sleep(ctx, time.Until(began.Add(time.Duration(turn.Add(1))*step))) {
				if err := harness.Confirmed(p.Put(ctx, &client.Message{Topic: topic, Body: body})); err != nil {
					return err
				}
				put.Mark()
			}
			return ctx.Err()
		})
	}
	return g.Wait()
}

// consume reads as a group until ctx ends. A message out of order is an error.
func consume(ctx context.Context, c *cluster.Cluster, read *harness.Meter) error {
	var next [queues]judge.Cursor
	group, err := consumer.New(c.Client.Reader(), c.Config.Offsets(), consumer.Options{
		Group: "readers", Topic: topic,
		Each: func(_ context.Context, m *consumer.Message) error {
			read.Mark()
			return judge.Err(next[m.GetMessage().GetQueueId()].Take("the group", m.GetQueueOffset()))
		},
	})
	if err != nil {
		return err
	}
	return group.Run(ctx)
}
