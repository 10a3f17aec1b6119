package scale

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/waiting"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

func (r *deliveryRun) playDelayed(ctx context.Context) {
	s := &deliveryStory{deliveryRun: r, name: "delayed", total: r.delayed}
	v := s.play(ctx, s.putDelayed,
		change{"kill -9 of the master", r.KillMaster}, change{"planned change of the master", r.ChangeMaster})
	var calm, stored []time.Duration
	var worst time.Duration
	for _, e := range v.Delivered {
		late := time.Duration(e.Seen-e.Due) * time.Millisecond
		if s.changes.Near(time.UnixMilli(e.Due), time.Second, 2*time.Second) {
			worst = max(worst, late)
		} else {
			calm, stored = append(calm, late), append(stored, time.Duration(e.Stored-e.Due)*time.Millisecond)
		}
	}
	must.Hold(len(calm) > 0, "no message was due outside of the changes: raise -duration")
	r.Note("delayed: repeats from the second before a change", "%d", v.Repeats)
	r.Within("delayed: p99 lateness outside of the changes", rig.Percentile(calm, 99), 200*time.Millisecond+r.slack)
	r.Note("delayed: p50; greatest; messages", "%v; %v; %d", rig.Percentile(calm, 50), slices.Max(calm), len(calm))
	r.Note("delayed: p50; p99 until the master stored it", "%v; %v",
		rig.Percentile(stored, 50), rig.Percentile(stored, 99))
	r.Note("delayed: greatest lateness in a change", "%v", worst)
}

// putDelayed puts until all are confirmed. Towards the end the delays get shorter, so that it all takes the duration.
func (s *deliveryStory) putDelayed(ctx context.Context, p *client.Producer) {
	began := time.Now()
	for s.book.Live() < s.total && backoff.Sleep(ctx, 10*time.Millisecond) {
		// The book has the outcome of each message.
		_ = p.Stream(ctx, func(sender *client.Sender) error {
			for n := s.book.Live(); n < s.total; n = s.book.Live() {
				at := s.duration / time.Duration(s.total) * time.Duration(n)
				if ahead := at - time.Since(began); ahead > 5*time.Millisecond {
					backoff.Sleep(ctx, ahead)
				}
				delay := 100*time.Millisecond + rand.N(min(70*time.Second, s.duration-at))
				m, done := s.book.Delayed([]waiting.Kind{waiting.Level, waiting.Timer}[n%2], min(delay, time.Minute))
				if _, err := sender.Send(ctx, m, done); err != nil {
					done(client.Outcome{Err: err})
					return err
				}
			}
			return nil
		})
	}
}

func (r *deliveryRun) playTransactions(ctx context.Context) {
	kinds := []waiting.Kind{
		waiting.Committed, waiting.RolledBack, waiting.CheckCommitted,
		waiting.Committed, waiting.RolledBack, waiting.CheckRolledBack,
	}
	s, began := &deliveryStory{deliveryRun: r, name: "transactions", total: r.transactions}, time.Now()
	s.play(ctx, func(ctx context.Context, p *client.Producer) {
		var callers rig.Load
		var turn atomic.Int64
		for range 32 {
			callers.Go(ctx, func(ctx context.Context) {
				for s.book.Live() < s.total && ctx.Err() == nil {
					s.book.Put(ctx, p, kinds[int(turn.Add(1))%len(kinds)], 0)
				}
			})
		}
		callers.Stop()
	}, change{"kill -9 of the master", r.KillMaster})
	r.Note("transactions: until all were decided and read", "%.1f s", time.Since(began).Seconds())
}
