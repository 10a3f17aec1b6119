package scale

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/waiting"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

// deliveryStory is a load with changes of the master at even steps, while the topic is read and checks are answered.
type deliveryStory struct {
	*deliveryRun
	name    string
	total   int
	book    waiting.Book
	read    atomic.Int64
	changes rig.Spans
}

type change struct {
	name string
	do   func(ctx context.Context, master int) error
}

// play returns when all is delivered and read, and reports what holds for every kind of message.
func (s *deliveryStory) play(
	ctx context.Context, load func(context.Context, *client.Producer), changes ...change,
) (v waiting.Verdict) {
	var beside, loading rig.Load
	defer beside.Cancel()
	defer loading.Cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	p := s.Client.Producer(client.ProducerOptions{})
	for q := range int32(waiting.Queues) {
		must.Get(p.Put(ctx, &client.Message{Topic: waiting.Topic, QueueId: &q, Body: []byte("first")}))
		beside.Go(ctx, func(ctx context.Context) { abort(s.follow(ctx, q)) })
	}
	beside.Go(ctx, func(ctx context.Context) { abort(s.book.AnswerChecks(ctx, p)) })
	beside.Go(ctx, func(ctx context.Context) { abort(s.watch(ctx)) })
	loading.Go(ctx, func(ctx context.Context) { load(ctx, p) })
	for i, c := range changes {
		s.change(ctx, c, s.total*(i+1)/(len(changes)+1))
	}
	loading.Stop()
	stuck := must.Try(func() { s.drain(ctx) }) // the report then says which messages are missing
	v = s.book.Judge(func(e waiting.Entry) bool {
		return s.changes.Near(time.UnixMilli(e.Stored), time.Second+s.slack, s.slack)
	})
	s.Note(s.name+": confirmed; not confirmed", "%d; %d", s.book.Live(), v.Unconfirmed)
	s.Note(s.name+": delivered", "%d", len(v.Delivered))
	s.Say("confirmed: %v", v.Confirmed)
	s.None(s.name+": lost, early, repeated, or visible and must not be", judge.Texts(v.Findings))
	must.Do(stuck)
	return v
}

// follow reads a queue behind its first message, which only creates it.
func (s *deliveryStory) follow(ctx context.Context, queue int32) error {
	o := client.TailOptions{Topic: waiting.Topic, QueueID: queue}
	return s.Client.Reader().Tail(ctx, o, func(m *client.StoredMessage) error {
		if m.GetQueueOffset() > 0 {
			s.book.Saw(m)
		}
		s.read.Add(1)
		return nil
	})
}

// watch prints progress, and ends a story in which nothing is read any more.
func (s *deliveryStory) watch(ctx context.Context) error {
	for last, moved := int64(0), time.Now(); backoff.Sleep(ctx, 15*time.Second); {
		if now := s.read.Load(); now > last {
			last, moved = now, time.Now()
		} else if time.Since(moved) > cluster.Patience*3/2 {
			return errors.New("nothing is delivered any more")
		}
		s.Say("%d of %d put, %d read", s.book.Live(), s.total, last)
	}
	return nil
}

func (s *deliveryStory) change(ctx context.Context, c change, after int) {
	for s.book.Live() < after {
		must.Sleep(ctx, 5*time.Millisecond)
	}
	master := must.Get(s.Ready(ctx))
	s.Say("%s, node %d, after %d messages", c.name, master, s.book.Live())
	began := time.Now()
	must.Do(c.do(ctx, master))
	master = must.Get(s.Ready(ctx))
	s.changes.Add(began)
	s.Say("node %d is master, and the group is ready", master)
}

func (s *deliveryStory) drain(ctx context.Context) {
	master := must.Get(s.Master(ctx, "the last delivery", func(st *client.NodeStatus) bool {
		w := st.GetWatermarks()
		return waiting.Drained(st) && min(w.GetReadableOffset(), w.GetDispatchedOffset()) == w.GetWrittenOffset()
	}))
	admin := must.Get(s.Client.Admin(s.Addrs[master]))
	must.Do(s.Await(ctx, "the reader", func() bool {
		queues, err := admin.ListQueues(ctx, waiting.Topic)
		left := -s.read.Load()
		for _, q := range queues {
			left += q.GetMaxQueueOffset()
		}
		return err == nil && left == 0
	}))
}
