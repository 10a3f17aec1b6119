package sendorder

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

// TestPutsAreStoredInTheOrderOfTheirTickets has puts take random times, and fail now and then.
func TestPutsAreStoredInTheOrderOfTheirTickets(t *testing.T) {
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
			join := func(ticket *Ticket, put queued) (joined bool) {
				mu.Lock()
				defer mu.Unlock()
				if _, joined = ticket.Join("node", stream, uint64(put.number)+1); joined {
					stream <- put
				}
				return joined
			}
			var all sync.WaitGroup
			for i := range cap(stream) {
				ticket, dice := new(Ticket), rand.New(rand.NewPCG(seed, uint64(i)))
				pause := func() { pass(time.Duration(dice.IntN(5000)) * time.Microsecond) }
				lines.Take(Queue{ID: "0"}, ticket)
				all.Go(func() {
					defer ticket.End()
					defer pause() // for its slaves
					switch pause(); dice.IntN(5) {
					case 0: // it is refused before it leaves
					case 1:
						ticket.Repeat()
						fallthrough
					case 2:
						_ = ticket.Await(t.Context())
						pause()
						store(i)
					default:
						done := make(chan struct{})
						for !join(ticket, queued{i, done}) {
							_ = ticket.AwaitOrMove(t.Context(), stream)
						}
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
	var first, second, other Ticket
	lines.Take(Queue{ID: "0"}, &first)
	lines.Take(Queue{ID: "0"}, &second)
	lines.Take(Queue{ID: "1"}, &other)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if other.Await(ended) != nil || (*Ticket)(nil).Await(ended) != nil {
		t.Error("a put waits for one of another queue, or without a ticket")
	}
	if err := second.Await(ended); !errors.Is(err, context.Canceled) {
		t.Errorf("the second put of a queue gets %v", err)
	}
}

func TestRefusedPutsFollowEachOtherToANewMaster(t *testing.T) {
	line := lineOf(2)
	for i := range line {
		line[i].Join("old", "broken", uint64(i)+1)
	}
	line[0].Repeat()
	line[1].Repeat()
	over, cancel := context.WithCancel(t.Context())
	cancel()
	wantJoin(t, &line[0], 1, 0)
	for _, want := range []error{ErrMoved, context.Canceled} {
		if err := line[1].AwaitOrMove(over, "broken"); !errors.Is(err, want) {
			t.Errorf("at the old node: %v, want %v", err, want)
		}
	}
	line[1].To("node")
	if line[1].AwaitOrMove(over, "stream") != nil || line[1].Await(over) == nil {
		t.Error("it does not follow the put before it on its stream, or takes that put for ended")
	}
}
