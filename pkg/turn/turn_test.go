package turn

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func pass(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // fake time

// TestPutsAreStoredInTheOrderOfTheirTurns has puts take random ways and times, and fail now and then.
func TestPutsAreStoredInTheOrderOfTheirTurns(t *testing.T) {
	for seed := range uint64(200) {
		synctest.Test(t, func(t *testing.T) {
			var lines Lines
			var mu sync.Mutex
			var stored []int
			store := func(i int) {
				mu.Lock()
				defer mu.Unlock()
				stored = append(stored, i)
			}
			type queued struct {
				number int
				done   chan struct{}
			}
			stream := make(chan queued, 40)
			defer close(stream)
			go func() {
				for put := range stream {
					pass(time.Millisecond)
					store(put.number)
					close(put.done)
				}
			}()
			var all sync.WaitGroup
			for i := range cap(stream) {
				turn, dice := new(Turn), rand.New(rand.NewPCG(seed, uint64(i)))
				pause := func() { pass(time.Duration(dice.IntN(5000)) * time.Microsecond) }
				lines.Take(Queue{ID: "0"}, turn)
				all.Go(func() {
					defer turn.End()
					defer pause() // for its slaves
					switch pause(); dice.IntN(5) {
					case 0: // it is refused before it leaves
					case 1:
						turn.Repeat()
						fallthrough
					case 2:
						_ = turn.Await(t.Context(), nil)
						pause()
						store(i)
						turn.Try().Appended()
					default:
						_ = turn.Await(t.Context(), stream)
						done := make(chan struct{})
						stream <- queued{i, done}
						turn.Queued(stream)
						<-done
					}
				})
			}
			all.Wait()
			if !slices.IsSorted(stored) || len(lines.last) > 0 {
				t.Errorf("seed %d: stored %v; %d lines are left", seed, stored, len(lines.last))
			}
		})
	}
}

func TestOnlyAPutOfTheSameQueueWaits(t *testing.T) {
	var lines Lines
	var first, second, other Turn
	lines.Take(Queue{ID: "0"}, &first)
	lines.Take(Queue{ID: "0"}, &second)
	lines.Take(Queue{ID: "1"}, &other)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if other.Await(ended, nil) != nil || From(ended).Await(ended, nil) != nil {
		t.Error("a put waits for one of another queue, or without a turn")
	}
	if err := From(With(ended, &second)).Await(ended, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("the second put of a queue gets %v", err)
	}
}

// Another node may be a new master, where the put before is still to be repeated.
func TestOnlyAPutToItsNodeFollowsOneInTheLog(t *testing.T) {
	var lines Lines
	var first, second Turn
	lines.Take(Queue{}, &first)
	lines.Take(Queue{}, &second)
	over, cancel := context.WithCancel(t.Context())
	cancel()
	first.To("old")
	second.To("old")
	if first.Queued("stream"); second.IsNext() {
		t.Error("it is next behind a put that is only queued")
	}
	first.Try().Appended()
	for _, way := range []any{nil, "stream", "other stream"} {
		second.To("new")
		if err := second.Await(over, way); !errors.Is(err, context.Canceled) || second.IsNext() {
			t.Errorf("to another node by %v: %v; next: %v", way, err, second.IsNext())
		}
		second.To("old")
		if err := second.Await(over, way); err != nil || !second.IsNext() {
			t.Errorf("to the same node by %v: %v; next: %v", way, err, second.IsNext())
		}
	}
	if first.Repeat(); second.IsNext() {
		t.Error("it is next behind a put that is repeated")
	}
}
