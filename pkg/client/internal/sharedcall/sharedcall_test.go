package sharedcall

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// joinLater joins a request in the background, and returns the channel of its result.
func joinLater(ctx context.Context, calls *Calls[int, int], request int, makeCall func(*Call[int, int])) <-chan int {
	results := make(chan int, 1)
	go func() {
		own, result := calls.Join(ctx, request)
		if own != nil {
			makeCall(own)
		}
		results <- result
	}()
	synctest.Wait()
	return results
}

func TestRequestsBehindACallShareTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls Calls[int, int]
		began := time.Now()
		first, _ := calls.Join(t.Context(), 1)
		answerOne := func(c *Call[int, int]) {
			if want := []int{3, 4, 5}; !slices.Equal(c.Further, want) {
				t.Errorf("the further requests are %v, want %v", c.Further, want)
			}
			c.Answer([]int{30, 40})
		}
		leaving, leave := context.WithCancel(t.Context())
		joinLater(t.Context(), &calls, 2, answerOne)
		served, left := joinLater(t.Context(), &calls, 3, nil), joinLater(leaving, &calls, 4, nil)
		unserved := joinLater(t.Context(), &calls, 5, nil)
		leave()
		results := []int{<-left}
		first.Answer(nil)
		if results = append(results, <-served, <-unserved); !slices.Equal(results, []int{0, 30, 0}) {
			t.Errorf("the results are %v", results)
		}
		if waited := time.Since(began); waited != 0 {
			t.Errorf("the calls have waited for %v", waited)
		}
	})
}

func TestASlowCallHoldsUpTheNextOneOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls Calls[int, int]
		began := time.Now()
		calls.Join(t.Context(), 1)
		if next, _ := calls.Join(t.Context(), 2); next == nil || time.Since(began) != longestGap {
			t.Errorf("the next call is %v after %v", next, time.Since(began))
		}
	})
}

func TestOnlyLingeringRequestsWaitAfterASharedCall(t *testing.T) {
	for _, c := range []struct {
		linger, shared bool
		took, want     time.Duration
	}{
		{linger: true, shared: true, took: time.Millisecond, want: lingerFactor * time.Millisecond},
		{linger: true, shared: true, took: time.Second, want: longestGap},
		{linger: true, took: time.Millisecond},
		{shared: true, took: time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			calls := Calls[int, int]{Linger: c.linger}
			first, _ := calls.Join(t.Context(), 1)
			second := joinLater(t.Context(), &calls, 2, func(call *Call[int, int]) {
				synctest.Sleep(c.took)
				call.Answer(nil)
			})
			if c.shared {
				joinLater(t.Context(), &calls, 3, nil)
			}
			first.Answer(nil)
			<-second
			began := time.Now()
			if calls.Join(t.Context(), 4); time.Since(began) != c.want {
				t.Errorf("%+v: the next call has waited for %v", c, time.Since(began))
			}
		})
	}
}
