package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

const (
	// sceneWriters append in a scene: the first over a stream, the others by calls.
	sceneWriters = 9
	// perStep is how many appends of each writer are acknowledged before and after each step of a scene.
	perStep = 200
)

// counts are the entries of each writer.
type counts [sceneWriters]atomic.Int64

func (c *counts) values() (all [sceneWriters]int64) {
	for i := range c {
		all[i] = c[i].Load()
	}
	return all
}

// underClients does the steps of a scene while its client appends and tails. No append may fail. The tail, and a new
// one from the first entry at the end, must see each entry once, in the order of its writer.
func (s *scene) underClients(ctx context.Context, steps int, step func(context.Context, int)) {
	ctx, fail := context.WithCancelCause(ctx)
	var reader, writers sync.WaitGroup
	defer reader.Wait()
	defer writers.Wait()
	defer fail(nil)
	var written, tailed, reread counts
	var stop atomic.Bool
	reader.Go(func() { fail(s.tail(ctx, &tailed)) })
	for w := range sceneWriters {
		writers.Go(func() {
			if err := s.write(ctx, w, &written[w], &stop); err != nil {
				fail(fmt.Errorf("an append has failed: %w", err))
			}
		})
	}
	err := must.Try(func() {
		s.awaitAppends(ctx, &written)
		for i := range steps {
			step(ctx, i)
			s.awaitAppends(ctx, &written)
		}
	})
	must.Do(errors.Join(context.Cause(ctx), err)) // a failed client is the reason why a step ends early
	stop.Store(true)
	writers.Wait()
	reader.Go(func() { fail(s.tail(ctx, &reread)) })
	all := written.values()
	must.Do(s.Await(ctx, "the tails", func() bool { return tailed.values() == all && reread.values() == all }))
	fmt.Printf("no append has failed, and two tails have read each once; entries of the writers: %v\n", all)
	must.Do(context.Cause(ctx))
}

func (s *scene) awaitAppends(ctx context.Context, written *counts) {
	before := written.values()
	must.Do(s.Await(ctx, "appends", func() bool {
		for w, n := range written.values() {
			if n < before[w]+perStep {
				return false
			}
		}
		return true
	}))
}

// write appends numbered entries until it is stopped, and counts those that are acknowledged.
func (s *scene) write(ctx context.Context, w int, done *atomic.Int64, stop *atomic.Bool) error {
	a := s.client.Appender(ledger.AppenderOptions{MaxInFlight: inFlight})
	if w > 0 {
		for ; !stop.Load(); done.Add(1) {
			if _, err := a.Append(ctx, fmt.Append(nil, w, done.Load())); err != nil {
				return err
			}
		}
		return nil
	}
	var failed error
	count := func(o ledger.Outcome) {
		done.Add(1)
		failed = errors.Join(failed, o.Err)
	}
	err := a.Stream(ctx, func(sender *ledger.Sender) (err error) {
		for n := 0; err == nil && !stop.Load(); n++ {
			_, err = sender.Send(ctx, fmt.Append(nil, w, n), count)
		}
		return err
	})
	return errors.Join(err, failed)
}

// tail counts the entries from the first one on. It ends only with an error.
func (s *scene) tail(ctx context.Context, read *counts) error {
	began := time.Now()
	err := s.client.Tail(ctx, ledger.TailOptions{}, func(e *ledger.Entry) error {
		if e.GetNoOp() {
			return nil
		}
		var w uint
		var n int64
		if _, err := fmt.Sscan(string(e.GetBody()), &w, &n); err != nil || w >= sceneWriters || n != read[w].Load() {
			return fmt.Errorf("entry %d is %q, after these of the writers: %v", e.GetIndex(), e.GetBody(), read.values())
		}
		read[w].Add(1)
		return nil
	})
	return fmt.Errorf("a tail has ended after %.0f s: %w", time.Since(began).Seconds(), err)
}
