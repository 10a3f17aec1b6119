package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/client"
)

const (
	steps      = 10
	flatMiB    = 24
	twoHours   = 18 // the level
	backlogged = "Backlog"
)

func (r *run) playWaiting(ctx context.Context) error {
	node, each := r.Nodes[0].Storage(), r.waiting/steps
	var memory []float64
	for i := 1; i <= steps; i++ {
		if err := r.fill(ctx, each); err != nil {
			return err
		}
		mib, err := r.holds(ctx, i*each)
		if err != nil {
			return err
		}
		memory = append(memory, mib)
		r.Say("%d wait, %.0f MiB", i*each, mib)
	}
	growth := slices.Max(memory[steps/2:]) - slices.Max(memory[:steps/2])
	r.Note(fmt.Sprintf("waiting: MiB after each %d", each), "%.0f", memory)
	r.Check("waiting: MiB that the second half adds", int(growth), fmt.Sprint("<= ", flatMiB), growth <= flatMiB)
	node.Kill()
	if err := r.restart(ctx, "kill -9", steps*each); err != nil {
		return err
	}
	if err := node.Terminate(cluster.Patience); err != nil {
		return err
	}
	return r.restart(ctx, "a stop", steps*each)
}

// fill puts n messages that wait between 2 and 70 hours; a tenth of them has a level.
func (r *run) fill(ctx context.Context, n int) (failed error) {
	plain := &client.Message{Topic: backlogged, Body: make([]byte, 100)}
	done := func(o client.Outcome) {
		if failed == nil && o.Result.GetStatus() != client.StatusOK {
			failed = cmp.Or(o.Err, fmt.Errorf("a put is answered %v", o.Result))
		}
	}
	p := r.Client.Producer(client.ProducerOptions{})
	err := p.Stream(ctx, func(s *client.Sender) (err error) {
		for i := 0; i < n && err == nil; i++ {
			m := client.WithDelay(plain, 2*time.Hour+rand.N(68*time.Hour))
			if i%10 == 0 {
				m = client.WithDelayLevel(plain, twoHours)
			}
			_, err = s.Send(ctx, m, done)
		}
		return err
	})
	return cmp.Or(err, failed)
}

// holds waits until the node is ready with n messages that wait, and returns its memory.
func (r *run) holds(ctx context.Context, n int) (float64, error) {
	_, err := r.Master(ctx, fmt.Sprint(n, " waiting messages"), func(s *client.NodeStatus) bool {
		d := s.GetDelivery()
		return d.GetDelivering() && d.GetLevelMessages()+d.GetTimedMessages() == int64(n)
	})
	if err != nil {
		return 0, err
	}
	return cluster.Memory(r.Nodes[0].Storage().PID(), "RssAnon")
}

func (r *run) restart(ctx context.Context, after string, n int) error {
	began := time.Now()
	if err := r.Nodes[0].Storage().Start(); err != nil {
		return err
	}
	mib, err := r.holds(ctx, n)
	if err != nil {
		return err
	}
	r.within("waiting: start to ready after "+after, time.Since(began), 3*time.Second)
	r.Note("waiting: MiB then", "%.0f", mib)
	probe := &client.Message{Topic: fmt.Sprint("Probe", began.UnixMilli()), QueueId: new(int32(0)), Body: []byte(after)}
	p := r.Client.Producer(client.ProducerOptions{})
	if _, err := p.Put(ctx, client.WithDelay(probe, 100*time.Millisecond)); err != nil {
		return err
	}
	return r.Await(ctx, "a new timed message", func() bool {
		got, err := r.Client.Reader().Get(ctx, &client.GetRequest{Topic: probe.GetTopic()})
		return err == nil && len(got.GetMessages()) == 1
	})
}
