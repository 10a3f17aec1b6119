package overload

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// LargeBody is the size above which the body of a send needs a turn, bytes.
	LargeBody = 256 << 10
	// A turn lasts at most readTime while the body is read, and then storeTime. A body that takes longer has a slow
	// link, or waits for a master, and must not hold up the others.
	readTime, storeTime = 250 * time.Millisecond, time.Second
)

// Bodies lets the large bodies of sends be read in turn. More of them at a time would only wait in memory.
type Bodies struct {
	size int64
	free *semaphore.Weighted
}

// NewBodies returns turns for so many bytes at a time. A larger body takes them all.
func NewBodies(size int64) *Bodies { return &Bodies{size, semaphore.NewWeighted(size)} }

// TryTurn returns the turn of a body with so many bytes, or nil if that needs a wait.
func (b *Bodies) TryTurn(size int64) *Turn {
	if n := min(size, b.size); b.free.TryAcquire(n) {
		return b.turnOf(n)
	}
	return nil
}

// AwaitTurn returns nil if ctx ends, or the time giveUpAt comes, before the body has its turn.
func (b *Bodies) AwaitTurn(ctx context.Context, size int64, giveUpAt time.Time) *Turn {
	ctx, cancel := context.WithDeadline(ctx, giveUpAt)
	defer cancel()
	if n := min(size, b.size); b.free.Acquire(ctx, n) == nil {
		return b.turnOf(n)
	}
	return nil
}

func (b *Bodies) turnOf(n int64) *Turn {
	end := sync.OnceFunc(func() { b.free.Release(n) })
	return &Turn{end, time.AfterFunc(readTime, end)}
}

// Turn is the turn of one body. Its methods may be called on nil.
type Turn struct {
	end     func()
	timeout *time.Timer // calls end.
}

// BodyArrived gives the send its time for being stored.
func (t *Turn) BodyArrived() {
	if t != nil {
		t.timeout.Reset(storeTime)
	}
}

// End passes the turn on.
func (t *Turn) End() {
	if t != nil {
		t.timeout.Stop()
		t.end()
	}
}
