package main

import (
	"context"
	"fmt"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// consumer is a consumer group of one: it reads the demo's topic from a storage and commits to the config sync node beside it.
type consumer struct {
	cluster *site
	at      offsets
	read    map[int]int // how often it got each message, by number

	committedAt time.Time
}

// offsets are the next ones, by queue.
type offsets map[int32]int64

func (o offsets) String() string { return fmt.Sprint(map[int32]int64(o)) }

const readers = "DemoReaders"

func newConsumer(c *site) *consumer {
	return &consumer{cluster: c, at: offsets{}, read: map[int]int{}}
}

// committed asks the config sync node beside a storage where the group stands.
func (c *consumer) committed(ctx context.Context, side string) (offsets, error) {
	r, err := c.cluster.offsets(configOf(side)).Query(ctx, &configsyncv1.QueryRequest{Group: readers, Topic: topic})
	at := offsets{}
	for _, o := range r.GetOffsets() {
		at[o.GetQueueId()] = o.GetOffset()
	}
	return at, err
}

// consume goes on in each queue up to the offset that until returns, and commits.
func (c *consumer) consume(ctx context.Context, side string, until func(*storagev1.Queue) int64) int {
	qs := must.Get(c.cluster.message(side).ListQueues(ctx, &storagev1.ListQueuesRequest{Topic: topic}))
	all := 0
	for _, q := range qs.GetQueues() {
		all += c.queue(ctx, side, q.GetQueueId(), until(q))
	}
	return all
}

func (c *consumer) queue(ctx context.Context, side string, queue int32, until int64) int {
	if c.at[queue] >= until {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	const most = 1024
	stream := must.Get(c.cluster.message(side).GetStream(ctx, &storagev1.GetStreamRequest{
		Topic: topic, QueueId: queue, QueueOffset: c.at[queue], MaxMessages: most, MaxBytes: 1 << 20,
	}))
	n := 0
	for c.at[queue] < until {
		r := must.Get(stream.Recv())
		for _, m := range r.GetMessages() {
			next := judge.Cursor(c.at[queue])
			must.Dof(judge.Err(next.Take(readers, m.GetQueueOffset())), "queue %d", queue)
			if c.at[queue] == until {
				break
			}
			c.read[must.Get(rig.Number(m))]++
			c.at[queue]++
			n++
		}
	}
	offset := &configsyncv1.ConsumerOffset{Group: readers, Topic: topic, QueueId: queue, Offset: c.at[queue]}
	must.Get(c.cluster.offsets(configOf(side)).Commit(ctx, &configsyncv1.CommitRequest{Offset: offset}))
	c.committedAt = time.Now()
	return n
}

// all reads to the end.
func all(q *storagev1.Queue) int64 { return q.GetMaxQueueOffset() }

// half reads half of what there is.
func half(q *storagev1.Queue) int64 { return (q.GetMinQueueOffset() + q.GetMaxQueueOffset()) / 2 }
