package syncx

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSharedWorkIsDoneOnceWhileItIsValid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared SharedWork[string]
		var runs, successes atomic.Int32
		var callers sync.WaitGroup
		call := func(ctx context.Context) {
			err := shared.Do(ctx, "key", func() (time.Duration, error) {
				runs.Add(1)
				<-time.After(time.Second)
				return time.Minute, ctx.Err()
			})
			if err == nil {
				successes.Add(1)
			}
		}
		impatient, leave := context.WithCancel(t.Context())
		for _, ctx := range []context.Context{impatient, t.Context(), t.Context()} {
			callers.Go(func() { call(ctx) })
			synctest.Wait()
		}
		leave()
		callers.Wait()
		if call(t.Context()); runs.Load() != 2 || successes.Load() != 3 {
			t.Errorf("%d runs have served %d callers, want 2 and 3", runs.Load(), successes.Load())
		}
		<-time.After(2 * time.Minute)
		if call(t.Context()); runs.Load() != 3 {
			t.Error("the work is still valid")
		}
	})
}
