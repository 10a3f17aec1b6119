package failover

import (
	"context"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/consumer"
)

const (
	consumerGroup = "TortureReaders"
	// consumerLife is the time after which the consumer of an odd queue is replaced by one that begins at the committed
	// offset. Those of the even queues are never restarted.
	consumerLife = 7 * time.Second
)

// consume reads a queue with pkg/client/consumer. Messages may come again, but none may be skipped, Run may not end by
// itself, and in the end the position must be committed.
func (c *group) consume(ctx context.Context, r *reader, queue int32) {
	if err := c.runConsumers(ctx, r, queue); err != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.bad = append(r.bad, fmt.Sprintf("queue %d: %v", queue, err))
	}
}

func (c *group) runConsumers(ctx context.Context, r *reader, queue int32) error {
	configs, err := config.Dial(config.Options{Addresses: c.SyncAddrs})
	if err != nil {
		return err
	}
	defer configs.Close() //nolint:errcheck // nothing is sent any more
	o := consumer.Options{
		Group: consumerGroup, Topic: topic, Queues: []int32{queue}, CommitInterval: time.Second, StopTimeout: healTime / 3,
		Each: func(_ context.Context, m *consumer.Message) error {
			if !r.saw(queue, m) {
				r.take(queue, m)
			}
			return nil
		},
	}
	for {
		one, err := consumer.New(c.Client.Reader(), configs.Offsets(), o)
		if err != nil {
			return err
		}
		life, cancel := ctx, func() {}
		if queue%2 == 1 {
			life, cancel = context.WithTimeout(ctx, consumerLife)
		}
		err = one.Run(life)
		early := life.Err() == nil
		cancel()
		if early {
			return fmt.Errorf("ended by itself: %w", err)
		}
		if ctx.Err() != nil {
			return err // of the last commit, to a healed cluster
		}
	}
}

// saw reports whether the reader has seen this message at this place before.
func (r *reader) saw(queue int32, m *consumer.Message) bool {
	number, err := rig.Number(m)
	r.mu.Lock()
	defer r.mu.Unlock()
	at, seen := m.GetQueueOffset(), r.seen[queue]
	return err == nil && at >= 0 && at < int64(len(seen)) &&
		seen[at] == judge.Shown{Number: number, Offset: m.GetOffset()}
}
