package produce

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

// flushingStorage is a link to a storage on a simulated clock. That storage flushes all that has come at once, and its
// answers then travel for some time.
type flushingStorage struct {
	*storageLink
	t *testing.T

	mu      sync.Mutex
	flushes int
	waits   []time.Duration // It has the time of each send until it has left the link.
	rounds  []time.Duration // It has the time of each send until its answer.
}

func startFlushingStorage(t *testing.T, flush, distance time.Duration) *flushingStorage {
	t.Helper()
	s, arrived := &flushingStorage{t: t}, make(chan sendgroup.Outcome, 1<<16)
	s.storageLink = openLink(linkKey{}, func() {}, func(_ context.Context, l *storageLink) error {
		defer close(arrived)
		return l.forEachSendGroup(func(group []*sendgroup.Send, _ int) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, send := range group {
				s.waits = append(s.waits, time.Since(send.Came))
				arrived <- sendgroup.Outcome{SendNumber: send.Number, Results: []*client.Result{{Status: client.StatusOK}}}
			}
			return nil
		})
	})
	go func() {
		for first := range arrived {
			<-time.After(time.Microsecond) // The rest of the group arrives.
			outcomes := []sendgroup.Outcome{first}
			for len(arrived) > 0 {
				outcomes = append(outcomes, <-arrived)
			}
			s.mu.Lock()
			s.flushes++
			s.mu.Unlock()
			<-time.After(flush)
			time.AfterFunc(distance, func() { s.deliverOutcomes(outcomes) })
		}
	}()
	t.Cleanup(func() { s.cancel(nil) })
	return s
}

func (s *flushingStorage) send() {
	done := make(tryWaiter)
	try := &Try{listener: done}
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	try.prepare(ctx, new(numberedPut(0)))
	began := time.Now()
	s.enqueue([]*Try{try})
	if <-done; !try.isConfirmed() {
		s.t.Errorf("a send has failed: %v", try.err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rounds = append(s.rounds, time.Since(began))
}

// sendInTurn has each sender make its next send after the answer to its last one. The senders share one processor.
func (s *flushingStorage) sendInTurn(senders, sends int) {
	var all sync.WaitGroup
	processor := make(chan struct{}, 1)
	for range senders {
		all.Go(func() {
			for range sends {
				processor <- struct{}{}
				<-time.After(53 * time.Microsecond)
				<-processor
				s.send()
			}
		})
	}
	all.Wait()
}

// quantile returns the time that this share of some times does not exceed.
func quantile(times []time.Duration, share float64) time.Duration {
	slices.Sort(times)
	return times[int(share*float64(len(times)-1))]
}

func TestSendersThatWaitForTheirAnswersShareAFlush(t *testing.T) {
	for _, flush := range []time.Duration{300 * time.Microsecond, time.Millisecond, 3 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			s := startFlushingStorage(t, flush, 0)
			s.sendInTurn(16, 200)
			if each := len(s.waits) / s.flushes; each < 13 {
				t.Errorf("a flush of %v serves only %d of 16 senders", flush, each)
			}
		})
	}
}

func TestFewSendersNeverWait(t *testing.T) {
	for senders := 1; senders < fewestSenders; senders++ {
		synctest.Test(t, func(t *testing.T) {
			s := startFlushingStorage(t, time.Millisecond, 0)
			if s.sendInTurn(senders, 50); slices.Max(s.waits) > 0 {
				t.Errorf("one of %d senders has waited for %v", senders, slices.Max(s.waits))
			}
		})
	}
}

func TestSendersWithAPaceOfTheirOwnHardlyWait(t *testing.T) {
	for _, c := range []struct{ flush, distance time.Duration }{
		{500 * time.Microsecond, 0},
		{time.Millisecond, 0},
		{3 * time.Millisecond, 0},
		{20 * time.Millisecond, 0},
		{time.Millisecond, 5 * time.Millisecond},
		{time.Millisecond, 150 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := startFlushingStorage(t, c.flush, c.distance)
			var all sync.WaitGroup
			for range 6000 {
				<-time.After(503 * time.Microsecond)
				all.Go(s.send)
			}
			all.Wait()
			// Without any hold, a send waits for a part of the flush before its own.
			for _, share := range []float64{0.5, 0.9} {
				unheld := time.Duration((1+share)*float64(c.flush)) + c.distance
				if got := quantile(s.rounds, share); got > unheld+unheld/20+300*time.Microsecond {
					t.Errorf("%+v: %.1f of the sends take up to %v, and %v without holds", c, share, got, unheld)
				}
			}
			if longest := slices.Max(s.waits); longest > longestHold {
				t.Errorf("%+v: a send has waited for %v", c, longest)
			}
		})
	}
}
