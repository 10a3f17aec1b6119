package share_test

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client/internal/share"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

type (
	lane    = share.Lane[int, int]
	answers = share.Answers[int]
	outcome = share.Outcome[int, int]
)

// wire is a stream whose other end is the test.
type wire struct {
	ctx   context.Context //nolint:containedctx // a stream has one
	sent  chan []int      // closed by the client
	reply chan answers
	end   chan error
}

func (w *wire) LeastTime() time.Duration { return time.Millisecond }

// Encode refuses negative numbers.
func (w *wire) Encode(calls []int) (any, error) {
	if slices.Min(calls) < 0 {
		return nil, errors.New("negative")
	}
	return calls, nil
}

func (w *wire) SendMsg(request any) error {
	calls, _ := request.([]int)
	select {
	case w.sent <- calls:
		return nil
	case <-w.ctx.Done():
		return w.ctx.Err()
	}
}

func (w *wire) Recv() (answers, error) {
	select {
	case a := <-w.reply:
		return a, nil
	case err := <-w.end:
		return answers{}, err
	case <-w.ctx.Done():
		return answers{}, w.ctx.Err()
	}
}

func (w *wire) CloseSend() error { close(w.sent); return nil }

// open returns a lane with another caller who keeps it busy, and its first stream.
func open(t *testing.T) (*lane, *wire) {
	t.Helper()
	opened := make(chan *wire, 1)
	l := share.New(share.Options[int, int]{
		Open: func(ctx context.Context) (share.Stream[int, int], error) {
			w := &wire{ctx: ctx, sent: make(chan []int), reply: make(chan answers), end: make(chan error, 1)}
			opened <- w
			return w, nil
		},
		MaxCalls: 8, MaxBytes: 100,
		NotTaken: func(err error) uint64 {
			if errors.Is(err, errSecond) {
				return 2
			}
			return 0
		},
	})
	l.Enter()
	if l.Enter() {
		t.Error("shares a stream that is not there")
	}
	l.Leave()
	synctest.Wait()
	return l, <-opened
}

var errSecond = errdefs.New(errdefs.Internal, "SECOND", "the second call has failed")

// do makes a call of its own goroutine.
func do(ctx context.Context, l *lane, n int) <-chan outcome {
	out := make(chan outcome, 1)
	go func() { out <- l.Do(ctx, time.Minute, n, 10) }()
	synctest.Wait()
	return out
}

func TestCallsAreGathered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := open(t)
		first := do(t.Context(), l, 1) // SendMsg blocks: the test does not read yet
		second, third := do(t.Context(), l, 2), do(t.Context(), l, 3)
		if a, b := <-w.sent, <-w.sent; len(a) != 1 || len(b) != 2 || b[0] != 2 || b[1] != 3 {
			t.Errorf("sent %v and %v", a, b)
		}
		w.reply <- answers{Results: []int{10, 20}}
		w.reply <- answers{Results: []int{30}}
		for i, out := range []<-chan outcome{first, second, third} {
			if o := <-out; o.Result != share.Answered || o.Answer != 10*(i+1) {
				t.Errorf("call %d: %+v", i+1, o)
			}
		}
		w.end <- io.EOF
	})
}

// TestABrokenStream: what the other side has not taken is made alone, the rest is lost.
func TestABrokenStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := open(t)
		first := do(t.Context(), l, 1)
		<-w.sent
		second := do(t.Context(), l, 2)
		<-w.sent
		w.end <- errSecond
		if o := <-first; o.Result != share.Lost || o.Number != 1 || !errors.Is(o.Err, errSecond) {
			t.Errorf("the first: %+v", o)
		}
		if o := <-second; o.Result != share.Alone {
			t.Errorf("the second: %+v", o)
		}
	})
}

func TestACallerWhoLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := open(t)
		ctx, cancel := context.WithCancel(t.Context())
		sent := do(ctx, l, 1)
		stays := do(t.Context(), l, 2)
		queued := do(ctx, l, 3)
		<-w.sent // the first one
		cancel()
		if o := <-sent; o.Result != share.Lost || !errors.Is(o.Err, context.Canceled) {
			t.Errorf("sent: %+v", o)
		}
		if o := <-queued; o.Result != share.Lost && o.Result != share.GivenUp || !errors.Is(o.Err, context.Canceled) {
			t.Errorf("queued: %+v", o)
		}
		n := len(<-w.sent)
		w.reply <- answers{Results: []int{10, 20, 30}[:1+n]}
		if o := <-stays; o.Answer != 20 {
			t.Errorf("the one that stays: %+v", o)
		}
		w.end <- io.EOF
	})
}

func TestEachCallEndsAtItsOwnLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := open(t)
		began := time.Now()
		sent := do(t.Context(), l, 1) // SendMsg blocks, so the next call stays queued
		check := func(o outcome, result share.Result, after time.Duration) {
			t.Helper()
			if o.Result != result || !errors.Is(o.Err, context.DeadlineExceeded) || time.Since(began) != after {
				t.Errorf("after %v: %+v, want result %d after %v", time.Since(began), o, result, after)
			}
		}
		check(l.Do(t.Context(), time.Second, 2, 10), share.GivenUp, time.Second)
		check(<-sent, share.Lost, time.Minute)
		w.end <- io.EOF
	})
}

func TestACallThatCannotBeEncodedLeavesTheStreamIntact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := open(t)
		if o := l.Do(t.Context(), time.Minute, -1, 100); o.Result != share.Alone {
			t.Errorf("the bad call: %+v", o)
		}
		next := do(t.Context(), l, 2)
		<-w.sent
		w.end <- errSecond
		if o := <-next; o.Result != share.Lost || o.Number != 1 {
			t.Errorf("the next one: %+v", o)
		}
	})
}

func TestAnOnlyCallerUsesTheStreamWhileItCallsOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := open(t)
		l.Leave()
		backoff.Sleep(t.Context(), 100*time.Millisecond)
		for i := range 100 {
			if got := l.Enter(); got != (i >= 64) {
				t.Errorf("call %d uses the stream: %v", i+1, got)
			}
			l.Leave()
			backoff.Sleep(t.Context(), time.Millisecond)
		}
		backoff.Sleep(t.Context(), 100*time.Millisecond)
		if l.Enter() {
			t.Error("uses the stream after a pause")
		}
		w.end <- io.EOF
	})
}

// TestStreamsAreClosed: by the client after a while without calls, and where the server wants to stop; calls go alone
// then.
func TestStreamsAreClosed(t *testing.T) {
	for name, stop := range map[string]func(*testing.T, *wire){
		"idle":    func(t *testing.T, _ *wire) { backoff.Sleep(t.Context(), 3*time.Second) },
		"closing": func(_ *testing.T, w *wire) { w.reply <- answers{Closing: true} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, w := open(t)
				stop(t, w)
				if calls, more := <-w.sent; more {
					t.Errorf("sent %v", calls)
				}
				if o := l.Do(t.Context(), time.Minute, 1, 10); o.Result != share.Alone {
					t.Errorf("%+v", o)
				}
				w.end <- io.EOF
			})
		})
	}
}

// TestBounds: a call that does not fit in, or has too little time, goes alone.
func TestBounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, w := open(t)
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		for name, o := range map[string]outcome{
			"ended": l.Do(cancelled, time.Minute, 1, 10),
			"bytes": l.Do(t.Context(), time.Minute, 1, 101), "time": l.Do(t.Context(), time.Microsecond, 1, 10),
		} {
			if o.Result != share.Alone {
				t.Errorf("%s: %+v", name, o)
			}
		}
		w.reply <- answers{Calls: 1}
		synctest.Wait()
		first := do(t.Context(), l, 1)
		if o := l.Do(t.Context(), time.Minute, 2, 10); o.Result != share.Alone {
			t.Errorf("above the window: %+v", o)
		}
		<-w.sent
		w.reply <- answers{Results: []int{10}}
		<-first
		w.end <- io.EOF
	})
}

// TestAServerThatTakesNone is one that refuses or says nothing: no caller waits for it, and it is not
// asked all the time.
func TestAServerThatTakesNone(t *testing.T) {
	for name, answer := range map[string]func(context.Context) error{
		"refuses": func(context.Context) error { return errdefs.New(errdefs.InvalidArgument, "", "bodies is empty") },
		"silent":  func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tries := 0
				l := share.New(share.Options[int, int]{Open: func(ctx context.Context) (share.Stream[int, int], error) {
					tries++
					return nil, answer(ctx)
				}})
				l.Enter()
				for range 60 {
					began := time.Now()
					if l.Enter() || time.Since(began) > 0 {
						t.Error("waited, or shares")
					}
					l.Leave()
					backoff.Sleep(t.Context(), time.Second)
				}
				if tries != 1 {
					t.Errorf("asked %d times in a minute", tries)
				}
			})
		})
	}
}

// TestCallersOpenOneStream: also those who come while the stream is being published.
func TestCallersOpenOneStream(t *testing.T) {
	for range 2000 {
		synctest.Test(t, func(t *testing.T) {
			var opened atomic.Int32
			end := make(chan error)
			l := share.New(share.Options[int, int]{
				Open: func(ctx context.Context) (share.Stream[int, int], error) {
					opened.Add(1)
					return &wire{ctx: ctx, end: end}, nil
				},
				NotTaken: func(error) uint64 { return 0 },
			})
			for tries := 1; !l.Enter(); tries++ {
				if tries%1000 == 0 {
					runtime.Gosched()
				}
			}
			synctest.Wait()
			for range opened.Load() {
				end <- io.EOF
			}
			if n := opened.Load(); n != 1 {
				t.Fatalf("%d streams", n)
			}
		})
	}
}
