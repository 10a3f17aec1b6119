package bench

import (
	"context"
	"crypto/rand"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/client/ledger"
)

// LedgerOptions describe a load on a ledger.
type LedgerOptions struct {
	Callers int
	Size    int // of a body, bytes
	Batch   int // entries of one call; 0: single appends
	Stream  bool
	NoKey   bool
	For     time.Duration
}

// Append measures appends of random entries until the time is up, ctx ends or one fails. The result counts entries as
// messages, and has no statuses.
func Append(ctx context.Context, c *ledger.Client, o LedgerOptions) *Result {
	b := &ledgerLoad{LedgerOptions: o, ap: c.Appender(ledger.AppenderOptions{NoKey: o.NoKey}), body: make([]byte, o.Size)}
	_, _ = rand.Read(b.body) // never fails
	began := time.Now()
	end, stop := context.WithTimeout(ctx, o.For)
	defer stop()
	all, end := errgroup.WithContext(end)
	for range o.Callers {
		all.Go(func() error { return b.calls(ctx, end) })
	}
	r := &b.result
	r.Err = all.Wait()
	r.Took, r.Messages, r.Bytes = time.Since(began), b.entries.Load(), b.entries.Load()*int64(o.Size)
	return r
}

type ledgerLoad struct {
	LedgerOptions

	ap      *ledger.Appender
	body    []byte
	entries atomic.Int64
	result  Result
}

// calls makes one call after the other until end ends.
func (b *ledgerLoad) calls(ctx, end context.Context) error {
	if b.Stream {
		return b.ap.Stream(ctx, func(s *ledger.Sender) error {
			for end.Err() == nil {
				at := time.Now()
				if _, err := s.Send(ctx, b.body, func(o ledger.Outcome) { b.note(at, 1, o.Err) }); err != nil {
					return err
				}
			}
			return nil
		})
	}
	bodies := slices.Repeat([][]byte{b.body}, b.Batch)
	for end.Err() == nil {
		var err error
		at := time.Now()
		if b.Batch > 0 {
			_, err = b.ap.AppendBatch(ctx, bodies)
		} else {
			_, err = b.ap.Append(ctx, b.body)
		}
		b.note(at, max(1, b.Batch), err)
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *ledgerLoad) note(at time.Time, n int, err error) {
	if err == nil {
		b.entries.Add(int64(n))
		b.result.Latency.Add(time.Since(at))
	}
}
