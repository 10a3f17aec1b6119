package main

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/harness"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

func newPuts() *harness.Puts { return &harness.Puts{Topic: topic, Queues: queues} }

// load puts messages until it is stopped.
type load struct {
	harness.Load
	puts    *harness.Puts
	pace    time.Duration // pause after each put, or each eight of a stream
	writers []*timeline   // when each was answered PUT_OK
	until   time.Time     // when it will be stopped; zero: not known
	full    func() bool   // with more messages, retention would remove some before they are checked
}

func startLoad(ctx context.Context, c *group, puts *harness.Puts, until time.Time) *load {
	kept := func() int64 { return int64(puts.Count(harness.Stored) + puts.Count(harness.Maybe)) }
	ld, most := &load{puts: puts, until: until}, kept()+(c.logSize-4*logFile)/messageSize
	ld.full = func() bool { return c.logSize > 0 && kept() > most }
	o := client.ProducerOptions{RetryFor: 200 * time.Millisecond, MaxInFlight: 128, MaxBatch: 16}
	unary, streams := 4, 2
	if c.failover {
		o, unary, streams, ld.pace = client.ProducerOptions{MaxInFlight: 128}, 2, 1, 150*time.Millisecond
	}
	p := c.Client.Producer(o)
	for i := range unary + streams {
		write, progress := ld.unary, &timeline{}
		if i >= unary {
			write = ld.stream
		}
		ld.writers = append(ld.writers, progress)
		ld.Go(ctx, func(ctx context.Context) { write(ctx, p, progress) })
	}
	if c.logSize > 0 {
		ld.Go(ctx, func(ctx context.Context) { ld.wait(ctx, c, p) })
	}
	return ld
}

func (ld *load) ended(ctx context.Context) bool { return ld.Ended(ctx) || ld.full() }

func (ld *load) unary(ctx context.Context, p *client.Producer, progress *timeline) {
	for !ld.ended(ctx) {
		if ld.puts.PutNext(ctx, p) {
			progress.mark()
		}
		backoff.Sleep(ctx, ld.pace)
	}
}

func (ld *load) stream(ctx context.Context, p *client.Producer, progress *timeline) {
	for !ld.ended(ctx) {
		// The error belongs to the last message, which its callback has noted.
		_ = p.Stream(ctx, func(s *client.Sender) error {
			for sent := 1; !ld.ended(ctx); sent++ {
				n, m := ld.puts.Next()
				done := func(o client.Outcome) {
					if ld.puts.Note(n, o.Result, o.Err) {
						progress.mark()
					}
				}
				if _, err := s.Send(ctx, m, done); err != nil {
					ld.puts.Note(n, nil, err)
					return err
				}
				if sent%8 == 0 {
					backoff.Sleep(ctx, max(ld.pace, 5*time.Millisecond))
				}
			}
			return nil
		})
		backoff.Sleep(ctx, 10*time.Millisecond)
	}
}
