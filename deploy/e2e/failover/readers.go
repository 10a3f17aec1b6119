package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

// reader follows all queues, each by itself, and keeps what it saw.
type reader struct {
	name   string
	follow func(ctx context.Context, r *reader, queue int32)

	mu   sync.Mutex
	seen judge.Image // by queue, without a gap
	bad  []string

	progress timeline // of queue 0
}

func newReader(name string, follow func(context.Context, *reader, int32)) *reader {
	return &reader{name: name, follow: follow, seen: make(judge.Image, queues)}
}

func (r *reader) next(queue int32) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return int64(len(r.seen[queue]))
}

// take adds a message; whatever is not the next one of its queue is a violation.
func (r *reader) take(queue int32, m *storagev1.StoredMessage) {
	number, err := rig.Number(m)
	r.mu.Lock()
	defer r.mu.Unlock()
	next := judge.Cursor(len(r.seen[queue]))
	switch found := next.Take("it", m.GetQueueOffset()); {
	case err != nil:
		r.bad = append(r.bad, err.Error())
	case len(found) > 0:
		r.bad = append(r.bad, fmt.Sprintf("queue %d, message %d: %v", queue, number, judge.Err(found)))
		return
	}
	r.seen[queue] = append(r.seen[queue], judge.Shown{Number: number, Offset: m.GetOffset()})
	if queue == 0 {
		r.progress.mark()
	}
}

// reading is the readers of one scene.
type reading struct {
	rig.Load
	all []*reader
}

// startReaders starts a reader per node, one that asks whichever node answers, and one that has a stream open.
// With config sync a consumer comes last.
func startReaders(ctx context.Context, c *group) *reading {
	rd := &reading{}
	for id := range c.Nodes {
		m := c.message(id)
		get := func(ctx context.Context, req *client.GetRequest) (*client.GetResponse, error) { return m.Get(ctx, req) }
		rd.all = append(rd.all, newReader("reader of "+c.Nodes[id].Name, poll(get)))
	}
	rd.all = append(rd.all,
		newReader("roaming reader", poll(c.Client.Reader().Get)),
		newReader("streaming reader", func(ctx context.Context, r *reader, queue int32) { tail(ctx, c, r, queue) }))
	if c.configSync {
		rd.all = append(rd.all, newReader("consumer", c.consume))
	}
	for _, r := range rd.all {
		for q := range int32(queues) {
			rd.Go(ctx, func(ctx context.Context) { r.follow(ctx, r, q) })
		}
	}
	return rd
}

// poll asks again and again, with a pause after an answer with few messages.
func poll(
	get func(context.Context, *client.GetRequest) (*client.GetResponse, error),
) func(context.Context, *reader, int32) {
	const pause, few = time.Second, 200
	return func(ctx context.Context, r *reader, queue int32) {
		for ctx.Err() == nil {
			call, cancel := context.WithTimeout(ctx, 400*time.Millisecond)
			resp, err := get(call, &client.GetRequest{Topic: topic, QueueId: queue, QueueOffset: r.next(queue), MaxMessages: 256})
			cancel()
			for _, m := range resp.GetMessages() {
				r.take(queue, m)
			}
			if err != nil || len(resp.GetMessages()) <= few {
				backoff.Sleep(ctx, pause)
			}
		}
	}
}

var errUnexpected = errors.New("not the next message")

func tail(ctx context.Context, c *group, r *reader, queue int32) {
	rd := c.Client.Reader()
	for ctx.Err() == nil {
		// A stream that no node takes up is begun anew here.
		_ = rd.Tail(ctx, client.TailOptions{Topic: topic, QueueID: queue, From: r.next(queue)}, func(m *client.StoredMessage) error {
			due := r.next(queue)
			r.take(queue, m)
			if r.next(queue) != due+1 {
				return errUnexpected
			}
			return nil
		})
		backoff.Sleep(ctx, 20*time.Millisecond)
	}
}

// end waits until every reader has come to the ends of the queues, then stops them.
func (rd *reading) end(ctx context.Context, img judge.Image) {
	defer rd.Cancel()
	limit := wait.Limit{Patience: 30 * time.Second, Pause: 2 * time.Millisecond}
	must.Do(limit.For(ctx, "the readers, after all nodes are in sync", func(context.Context) error {
		for _, r := range rd.all {
			for q, records := range img {
				if at := r.next(int32(q)); at < int64(len(records)) {
					return fmt.Errorf("%s stays at %d of %d in queue %d", r.name, at, len(records), q)
				}
			}
		}
		return nil
	}))
}
