package rig

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

const (
	// ledgerWriters append in a LedgerLoad: the first over a stream, the others by calls.
	ledgerWriters = 9
	// appendsInFlight bounds the entries of the stream that have no outcome yet.
	appendsInFlight = 16
)

// entryCounts are the entries of each writer.
type entryCounts [ledgerWriters]atomic.Int64

func (c *entryCounts) values() (all [ledgerWriters]int64) {
	for i := range c {
		all[i] = c[i].Load()
	}
	return all
}

// LedgerLoad is an application of a ledger, which appends numbered entries and tails them.
type LedgerLoad struct {
	Client *ledger.Client
	// Await waits for a condition, as long as the harness has patience.
	Await func(ctx context.Context, what string, ok func() bool) error
	// PerStep is how many appends of each writer are acknowledged before and after each step.
	PerStep int64
	// Pause is the time between two appends of a writer.
	Pause time.Duration
	// Foreign is the body of entries that others append, if there are any. The tails skip them.
	Foreign string

	written entryCounts
}

// During does the steps of a scene while its client appends and tails. No append may fail. The tail, and a new
// one from the first entry at the end, must see each entry once, in the order of its writer. That includes the
// entries of earlier calls.
func (l *LedgerLoad) During(ctx context.Context, steps int, step func(context.Context, int)) {
	ctx, fail := context.WithCancelCause(ctx)
	var reader, writers sync.WaitGroup
	defer reader.Wait()
	defer writers.Wait()
	defer fail(nil)
	var tailed, reread entryCounts
	var stop atomic.Bool
	reader.Go(func() { fail(l.tail(ctx, &tailed)) })
	for w := range ledgerWriters {
		writers.Go(func() {
			if err := l.write(ctx, w, &l.written[w], &stop); err != nil {
				fail(fmt.Errorf("an append has failed: %w", err))
			}
		})
	}
	err := must.Try(func() {
		l.awaitAppends(ctx)
		for i := range steps {
			step(ctx, i)
			l.awaitAppends(ctx)
		}
	})
	must.Do(errors.Join(context.Cause(ctx), err)) // a failed client is the reason why a step ends early
	stop.Store(true)
	writers.Wait()
	reader.Go(func() { fail(l.tail(ctx, &reread)) })
	all := l.written.values()
	must.Do(l.Await(ctx, "the tails", func() bool { return tailed.values() == all && reread.values() == all }))
	fmt.Printf("no append has failed, and two tails have read each once; entries of the writers: %v\n", all)
	must.Do(context.Cause(ctx))
}

func (l *LedgerLoad) awaitAppends(ctx context.Context) {
	before := l.written.values()
	must.Do(l.Await(ctx, "appends", func() bool {
		for w, n := range l.written.values() {
			if n < before[w]+l.PerStep {
				return false
			}
		}
		return true
	}))
}

// write appends numbered entries until it is stopped, and counts those that are acknowledged.
func (l *LedgerLoad) write(ctx context.Context, w int, done *atomic.Int64, stop *atomic.Bool) error {
	a := l.Client.Appender(ledger.AppenderOptions{MaxInFlight: appendsInFlight})
	if w > 0 {
		for ; !stop.Load(); done.Add(1) {
			backoff.Sleep(ctx, l.Pause)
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
		for n := done.Load(); err == nil && !stop.Load(); n++ {
			backoff.Sleep(ctx, l.Pause)
			_, err = sender.Send(ctx, fmt.Append(nil, w, n), count)
		}
		return err
	})
	return errors.Join(err, failed)
}

// tail counts the entries from the first one on. It ends only with an error.
func (l *LedgerLoad) tail(ctx context.Context, read *entryCounts) error {
	began := time.Now()
	err := l.Client.Tail(ctx, ledger.TailOptions{}, func(e *ledger.Entry) error {
		if e.GetNoOp() || l.Foreign != "" && string(e.GetBody()) == l.Foreign {
			return nil
		}
		var w uint
		var n int64
		if _, err := fmt.Sscan(string(e.GetBody()), &w, &n); err != nil || w >= ledgerWriters || n != read[w].Load() {
			return fmt.Errorf("entry %d is %q, after these of the writers: %v", e.GetIndex(), e.GetBody(), read.values())
		}
		read[w].Add(1)
		return nil
	})
	return fmt.Errorf("a tail has ended after %.0f s: %w", time.Since(began).Seconds(), err)
}
