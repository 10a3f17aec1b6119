package syncx

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestACallerWaitsUntilTheLockIsFreeOrItsContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, calls := NewLock(), 0
		work := func() error { calls++; return io.EOF }
		if err := l.Acquire(t.Context()); err != nil {
			t.Fatal(err)
		}
		patient := make(chan error)
		go func() { patient <- l.Do(t.Context(), work) }()

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := l.Do(ctx, work); !errors.Is(err, context.DeadlineExceeded) || calls != 0 || !l.IsHeld() {
			t.Fatalf("while the lock is held: %v, and %d calls", err, calls)
		}
		l.Release()
		if err := <-patient; !errors.Is(err, io.EOF) || calls != 1 {
			t.Fatalf("after the release: %v, and %d calls", err, calls)
		}
		if l.IsHeld() {
			t.Fatal("a call that has failed keeps the lock")
		}
	})
}
