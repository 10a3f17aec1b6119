package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/waiting"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
)

// story is a load with changes of the master at even steps, while the topic is read and checks are answered.
type story struct {
	*run
	name    string
	total   int
	book    waiting.Book
	read    atomic.Int64
	changes cluster.Spans
}

type change struct {
	name string
	do   func(ctx context.Context, master int) error
}

// play returns when all is delivered and read, and reports what holds for every kind of message.
func (s *story) play(
	ctx context.Context, load func(context.Context, *client.Producer), changes ...change,
) (v waiting.Verdict, err error) {
	var beside, loading sync.WaitGroup
	defer beside.Wait()
	defer loading.Wait()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	p := s.Client.Producer(client.ProducerOptions{})
	for q := range int32(waiting.Queues) {
		if _, err := p.Put(ctx, &client.Message{Topic: waiting.Topic, QueueId: &q, Body: []byte("first")}); err != nil {
			return v, err
		}
		beside.Go(func() { abort(s.follow(ctx, q)) })
	}
	beside.Go(func() { abort(s.book.AnswerChecks(ctx, p)) })
	beside.Go(func() { abort(s.watch(ctx)) })
	loading.Go(func() { load(ctx, p) })
	for i, c := range changes {
		if err := s.change(ctx, c, s.total*(i+1)/(len(changes)+1)); err != nil {
			return v, err
		}
	}
	loading.Wait()
	err = s.drain(ctx)
	v = s.book.Judge()
	s.Note(s.name+": confirmed; not confirmed", "%d; %d", s.book.Live(), v.Unconfirmed)
	s.Note(s.name+": delivered", "%d", len(v.Delivered))
	s.Say("confirmed: %v", v.Confirmed)
	s.None(s.name+": lost", v.Lost)
	s.None(s.name+": before their time", v.Early)
	s.None(s.name+": visible and must not be", v.Forbidden)
	return v, err
}

// follow reads a queue behind its first message, which only creates it.
func (s *story) follow(ctx context.Context, queue int32) error {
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
func (s *story) watch(ctx context.Context) error {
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

func (s *story) change(ctx context.Context, c change, after int) error {
	for s.book.Live() < after {
		if !backoff.Sleep(ctx, 5*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	master, err := s.Ready(ctx)
	if err != nil {
		return err
	}
	s.Say("%s, node %d, after %d messages", c.name, master, s.book.Live())
	began := time.Now()
	if err := c.do(ctx, master); err != nil {
		return err
	}
	if master, err = s.Ready(ctx); err != nil {
		return err
	}
	s.changes = append(s.changes, cluster.Span{From: began, To: time.Now()})
	s.Say("node %d is master, and the group is ready", master)
	return nil
}

func (s *story) drain(ctx context.Context) error {
	master, err := s.Master(ctx, "the last delivery", func(st *client.NodeStatus) bool {
		w := st.GetWatermarks()
		return waiting.Drained(st) && min(w.GetReadableOffset(), w.GetDispatchedOffset()) == w.GetWrittenOffset()
	})
	if err != nil {
		return err
	}
	admin, err := s.Client.Admin(s.Addrs[master])
	if err != nil {
		return err
	}
	return s.Await(ctx, "the reader", func() bool {
		queues, err := admin.ListQueues(ctx, waiting.Topic)
		left := -s.read.Load()
		for _, q := range queues {
			left += q.GetMaxQueueOffset()
		}
		return err == nil && left == 0
	})
}
