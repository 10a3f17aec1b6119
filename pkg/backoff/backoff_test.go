package backoff_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

func TestBackoff(t *testing.T) {
	b := backoff.Backoff{Min: 100 * time.Millisecond, Max: 350 * time.Millisecond}
	for range 100 {
		for _, due := range []time.Duration{100, 200, 350, 350} {
			due *= time.Millisecond
			if got := b.Next(); got < due/2 || got > due {
				t.Fatalf("a pause of %v where %v is due", got, due)
			}
		}
		b.Reset()
	}
	if got := (&backoff.Backoff{}).Next(); got != 0 {
		t.Errorf("a pause of %v without a limit", got)
	}
}

func TestWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began := backoff.Backoff{Min: time.Hour, Max: time.Hour}, time.Now()
		if !b.Wait(t.Context()) || time.Since(began) < time.Hour/2 {
			t.Errorf("woke after %v", time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if b.Wait(ctx) {
			t.Error("it outlasted its context")
		}
	})
}

func TestSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		if !backoff.Sleep(t.Context(), time.Hour) || time.Since(start) != time.Hour {
			t.Errorf("woke after %v", time.Since(start))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if backoff.Sleep(ctx, time.Hour) || time.Since(start) != time.Hour+time.Minute {
			t.Errorf("its context ended after a minute, it woke after %v", time.Since(start)-time.Hour)
		}
	})
}
