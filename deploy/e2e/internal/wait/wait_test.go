package wait

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestStatus(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		limit, asked := Limit{Patience: time.Minute, Pause: time.Second}, 0
		ask := func(ctx context.Context) (int, error) {
			asked++
			switch {
			case asked == 1:
				return 3, io.EOF // a status that comes with an error does not count
			case asked > 5:
				<-ctx.Done()
				return 0, ctx.Err()
			}
			return asked, nil
		}
		is := func(want int) func(int) bool { return func(n int) bool { return n == want } }
		if got, err := Status(t.Context(), limit, "3", ask, is(3)); got != 3 || asked != 3 || err != nil {
			t.Errorf("got %d after %d tries, %v", got, asked, err)
		}
		began := time.Now()
		_, err := Status(t.Context(), limit, "9", ask, is(9))
		const want = "waited for 9: it did not come within 1m0s; last try: the status is 5"
		if err == nil || err.Error() != want || time.Since(began) != time.Minute {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestAWaitEndsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(io.EOF)
	if err := (Limit{time.Hour, time.Hour}).Until(ctx, "it", func() bool { return false }); !errors.Is(err, io.EOF) {
		t.Errorf("got %v", err)
	}
}
