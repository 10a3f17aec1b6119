package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff is the pauses between the tries of one caller.
type Backoff struct {
	Min, Max time.Duration // of the first pause, and of every one
	last     time.Duration
}

// Next returns the next pause: between half of what is due and all of it.
func (b *Backoff) Next() time.Duration {
	b.last = min(max(2*b.last, b.Min), b.Max)
	return b.last/2 + rand.N(b.last/2+1)
}

// Wait waits for the next pause; false when ctx ended first.
func (b *Backoff) Wait(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset makes the next pause the first one again.
func (b *Backoff) Reset() { b.last = 0 }

// Sleep waits for d and reports whether ctx lasted. To wait for an event, use package watermark.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
