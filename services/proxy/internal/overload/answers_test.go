package overload

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const (
	budget = 48 << 20
	large  = 1 << 20
)

// client is a connection with its share. Closing it drops its answers.
type client struct {
	*Share
	answers  *testAnswers
	progress atomic.Uint64
	aborted  atomic.Bool
}

func (c *client) Progress() uint64 { return c.progress.Load() }
func (c *client) String() string   { return "client" }

func (c *client) Abort() {
	if !c.aborted.Swap(true) {
		c.Written(c.Unwritten())
	}
}

// testAnswers is a budget with one broker group.
type testAnswers struct {
	*Answers
	source Source
}

func newAnswers() *testAnswers {
	return &testAnswers{Answers: NewAnswers(budget, new(Limits), slog.New(slog.DiscardHandler))}
}

func newClient(a *testAnswers) *client {
	c := &client{answers: a}
	c.Share = a.NewShare(c, 0)
	return c
}

// answer queues n bytes when there is memory for them, and returns how long it has waited.
func (c *client) answer(n int64) time.Duration {
	began, r := time.Now(), c.Reserve()
	defer r.Release()
	if !r.Ensure(&c.answers.source, n) {
		granted := make(chan struct{})
		r.Await(&c.answers.source, n, func() { close(granted) })
		select {
		case <-granted:
		case <-time.After(time.Minute):
			return time.Minute
		}
	}
	c.Queued(n)
	return time.Since(began)
}

// freeze gives each client of a crowd one answer that it never reads.
func freeze(a *testAnswers, count int, size int64, all *sync.WaitGroup) (crowd []*client) {
	for range count {
		c := newClient(a)
		crowd = append(crowd, c)
		all.Go(func() { c.answer(size) })
		synctest.Wait()
	}
	return crowd
}

func countAborted(crowd []*client) (n int) {
	for _, c := range crowd {
		if c.aborted.Load() {
			n++
		}
	}
	return n
}

func TestAFrozenCrowdDelaysNoSmallAnswerAndALargeOneBriefly(t *testing.T) {
	for _, size := range []int64{32 << 10, 256 << 10, 4 * large} {
		synctest.Test(t, func(t *testing.T) {
			var all sync.WaitGroup
			a := newAnswers()
			crowd, healthy := freeze(a, 2000, size, &all), newClient(a)
			for range 10 {
				for n, limit := range map[int64]time.Duration{8 << 10: 0, large: stallTime + 2*inspectEvery} {
					if waited := healthy.answer(n); waited > limit || a.Used() > budget {
						t.Errorf("beside answers of %d bytes, %d wait for %v, and %d are used", size, n, waited, a.Used())
					}
					healthy.Written(n)
				}
				<-time.After(300 * time.Millisecond)
			}
			if all.Wait(); countAborted(crowd) == 0 || a.limits.Count(LimitStalls) == 0 {
				t.Errorf("%d connections are ended", countAborted(crowd))
			}
		})
	}
}

func TestOnlyTheLongestStallsAreEndedAndOnlyIfMemoryIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all sync.WaitGroup
		a := newAnswers()
		first := freeze(a, 20, large, &all)
		if <-time.After(time.Hour); countAborted(first) > 0 {
			t.Error("a connection is ended although there is memory")
		}
		second := freeze(a, 15, large, &all)
		if <-time.After(time.Hour); countAborted(first) == 0 || countAborted(second) > 0 {
			t.Errorf("%d of the first and %d of the second connections are ended", countAborted(first), countAborted(second))
		}
	})
}

func TestSlowReadersAreNotEndedAndLetPromptOnesGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readers, rounds = 200, 3
		var all sync.WaitGroup
		var crowd []*client
		a, freed := newAnswers(), make(chan time.Time, readers*rounds)
		for n := range readers {
			c := newClient(a)
			crowd = append(crowd, c)
			all.Go(func() {
				for range rounds {
					if c.answer(large) >= time.Minute {
						t.Error("a slow reader gets no memory")
						return
					}
					for range 20 {
						<-time.After(250*time.Millisecond + time.Duration(n)*time.Millisecond)
						c.progress.Add(1)
					}
					freed <- time.Now()
					c.Written(large)
				}
			})
		}
		<-time.After(50 * time.Second) // Each has shown its speed.
		healthy := newClient(a)
		for range 20 {
			// The readers free their memory in waves, so only its turn can be demanded, and no time.
			began, missed := time.Now(), 0
			for healthy.answer(large); len(freed) > 0; {
				if at := <-freed; at.After(began) && at.Before(time.Now()) {
					missed++
				}
			}
			if missed > 1 { // One grant of several goes to a slow client.
				t.Errorf("a prompt client has waited while %d slow ones got memory", missed)
			}
			healthy.Written(large)
			<-time.After(time.Second)
		}
		if all.Wait(); countAborted(crowd) > 0 || a.Used() != 0 || a.limits.Count(LimitAnswers) == 0 {
			t.Errorf("%d connections are ended, %d bytes are used, and the report is %v", countAborted(crowd), a.Used(),
				a.limits.Report())
		}
	})
}

func TestOneClientLeavesMostOfTheMemoryToOthers(t *testing.T) {
	a, greedy := newAnswers(), make([]Reservation, 512)
	c := newClient(a)
	for i := range greedy {
		if greedy[i] = c.Reserve(); !greedy[i].Ensure(nil, large) {
			greedy[i].Await(new(Source), large, func() {})
		}
	}
	other := newClient(a).Reserve()
	if a.Used() > budget/4 || !other.Ensure(nil, 4*large) {
		t.Errorf("one client holds %d bytes", a.Used())
	}
}

func TestReadsThatHangLeaveMemoryToOtherBrokerGroups(t *testing.T) {
	var hanging, healthy Source
	a := newAnswers()
	for range 10_000 {
		r := newClient(a).Reserve()
		r.Widen(&hanging, 0, large)
		r.Await(&hanging, large, func() {})
	}
	for i := range 16 {
		if r := newClient(a).Reserve(); r.Widen(&healthy, 0, 256<<10) != 256<<10 {
			t.Fatalf("read %d at another broker group gets %d bytes", i, r.Bytes())
		}
	}
}

func TestLargeReadsAtABrokerGroupLeaveItsSmallOnesTheirRoom(t *testing.T) {
	var source Source
	a := newAnswers()
	for range 100 {
		r := newClient(a).Reserve()
		r.Await(&source, large, func() {})
	}
	r := newClient(a).Reserve()
	first := r.Widen(&source, 0, large)
	if again := r.Widen(&source, 0, large); first < 32<<10 || again != first {
		t.Errorf("a read gets %d bytes, and then %d", first, again)
	}
}

func TestLargeReadsTakeTurnsInTheWindowOfTheirBrokerGroup(t *testing.T) {
	var reads []*Reservation
	a, granted := newAnswers(), 0
	for range 20 {
		r := newClient(a).Reserve()
		r.Await(&a.source, large, func() { granted++ })
		reads = append(reads, &r)
	}
	for ended, r := range reads[:10] {
		if !r.Ensure(&a.source, large) || granted != readWindow/large+ended {
			t.Fatalf("%d reads have begun when %d have ended", granted, ended)
		}
		r.Keep(large)
	}
}

func TestAnAnswerLargerThanTheBudgetIsGranted(t *testing.T) {
	if r := newClient(newAnswers()).Reserve(); !r.Ensure(new(Source), 2*budget) {
		t.Error("it must wait at an idle proxy")
	}
}

// Whatever the order of the steps, reservations stay within the budget, no claim is forgotten, and nothing is left.
func TestRandomStepsKeepTheAccounts(t *testing.T) {
	for seed := range uint64(40) {
		dice, a := rand.New(rand.NewPCG(seed, 0)), newAnswers()
		var sources [2]Source
		reservations, waits := make([]Reservation, 200), make([]bool, 200)
		shares := make([]*Share, 1+dice.IntN(40))
		for i := range shares {
			shares[i] = a.NewShare(new(client), int64(dice.IntN(2))*large)
		}
		for i := range reservations {
			reservations[i] = shares[i%len(shares)].Reserve()
		}
		for range 3000 {
			source := &sources[dice.IntN(2)]
			i, n := dice.IntN(len(reservations)), 1+dice.Int64N(1<<(10+dice.IntN(13)))
			switch r, step := &reservations[i], dice.IntN(6); {
			case step == 0:
				r.Release()
				waits[i] = false
			case step == 1:
				r.share.Written(min(n, r.share.Unwritten()))
			case waits[i]:
			case step == 2 && r.Ensure(nil, 0):
				r.Widen(source, n/3, n)
			case step == 3 && r.Ensure(nil, 0):
				n = r.Bytes()
				r.share.Queued(n)
				r.Release()
			case !r.Ensure(source, n):
				waits[i] = true
				r.Await(source, n, func() { waits[i] = false })
			}
			if a.Used() > budget {
				t.Fatalf("seed %d: %d bytes are used", seed, a.Used())
			}
		}
		for _, s := range shares {
			s.Written(s.Unwritten())
		}
		for range reservations {
			for i := range reservations {
				if !waits[i] {
					reservations[i].Release()
				}
			}
		}
		if slices.Contains(waits, true) || a.Used() != 0 || sources[0].small.Load()|sources[1].large.Load() != 0 || a.queued.Load() != 0 {
			t.Fatalf("seed %d: claims wait: %t; %d bytes are used", seed, slices.Contains(waits, true), a.Used())
		}
	}
}

func TestTheBudgetsOfAProxyFitIntoItsHeap(t *testing.T) {
	const heap = 768 << 20
	if s := SizesFor(heap, heap, 4<<20); s.Waiting+s.ClassicRequests+s.Answers > heap || s.GRPCSends+3*s.Answers > heap {
		t.Errorf("the budgets are %+v", s)
	}
}
