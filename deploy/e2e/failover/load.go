package failover

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

// pace is the pause after each put, or after each eight of a stream.
const pace = 150 * time.Millisecond

// load puts messages until it is stopped.
type load struct {
	rig.Load
	puts    *rig.Puts
	writers []*timeline // when each was answered PUT_OK
	full    func() bool // with more messages, retention would remove some before they are checked
}

func startLoad(ctx context.Context, c *group, puts *rig.Puts) *load {
	const unary, streams = 2, 1
	ld, most := &load{puts: puts}, int((c.logSize-4*logFile)/messageSize)
	ld.full = func() bool {
		return c.logSize > 0 && puts.Count(judge.MustBeStored)+puts.Count(judge.MayBeStored) > most
	}
	p := c.Client.Producer(client.ProducerOptions{MaxInFlight: 128})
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
		backoff.Sleep(ctx, pace)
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
					backoff.Sleep(ctx, pace)
				}
			}
			return nil
		})
		backoff.Sleep(ctx, 10*time.Millisecond)
	}
}
