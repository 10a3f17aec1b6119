package store_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

const (
	linkRate = 4 << 20 // bytes each second
	bodySize = 16 << 10
	sendTime = 2500 * time.Millisecond
	// backlogTime is how far the log may be ahead of the slaves.
	backlogTime = 500 * time.Millisecond
)

var largeBody = make([]byte, bodySize)

// thinLink confirms the log at linkRate, except while it is paused, until the test ends.
func (r *rig) thinLink(t *testing.T) (paused *atomic.Bool) {
	t.Helper()
	return r.steppingLink(t, 10*time.Millisecond, linkRate)
}

// steppingLink is thinLink with another rate, and with one step of progress in each period.
func (r *rig) steppingLink(t *testing.T, every time.Duration, rate float64) (paused *atomic.Bool) {
	t.Helper()
	paused = new(atomic.Bool)
	mark := r.slaves.marks[1]
	go func() {
		for tick := time.Tick(every); ; {
			select {
			case <-t.Context().Done():
				return
			case <-tick:
			}
			if !paused.Load() {
				mark.Advance(min(r.log.End(), mark.Load()+int64(rate*every.Seconds())))
			}
		}
	}()
	return paused
}

// outcomes counts the puts of offer by how they have ended.
type outcomes struct{ confirmed, refused, inVain atomic.Int64 }

// offer begins puts at a multiple of linkRate for a time, each in its own goroutine, and waits for them.
func (r *rig) offer(t *testing.T, factor float64, lasts time.Duration) *outcomes {
	t.Helper()
	var puts sync.WaitGroup
	got, count := new(outcomes), int(factor*linkRate/bodySize*lasts.Seconds())
	for range count {
		puts.Go(func() {
			w := store.Wait{Acks: -1, Deadline: time.Now().Add(sendTime)}
			switch res, err := r.Put(t.Context(), &store.Message{Topic: "T", Body: largeBody}, w); {
			case errors.Is(err, store.ErrNoRoom):
				got.refused.Add(1)
			case err != nil:
				t.Error(err)
			case res.Status == store.PutOK:
				got.confirmed.Add(1)
			default:
				got.inVain.Add(1)
			}
		})
		<-time.After(lasts / time.Duration(count))
	}
	puts.Wait()
	return got
}

// shareOfLink is the part of a link's time that so many puts take. A file of the tests has room for three.
func shareOfLink(puts int64, d time.Duration) float64 {
	return float64(puts) * fileSize / 3 / linkRate / d.Seconds()
}

func TestAMasterAppendsNoMoreThanItCanConfirmInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, store.Options{SyncMaster: true}, newSlaves(1))
		r.thinLink(t)
		time.AfterFunc(4*time.Second, func() {
			if got := r.Bottleneck(); got != store.SlavesBehind {
				t.Errorf("the bottleneck is %d", got)
			}
		})
		began := time.Now()
		got := r.offer(t, 4, 5*time.Second)
		share := shareOfLink(got.confirmed.Load(), time.Since(began))
		// Until the first refusal, the last puts of what may be a burst get their chance.
		stored, wasted := got.confirmed.Load()+got.inVain.Load(), shareOfLink(got.inVain.Load(), backlogTime)
		if share < 0.9 || wasted > 0.3 || r.log.End() > (stored/3+1)*fileSize {
			t.Errorf("%.2f of the link is confirmed; %d puts are stored in vain, and the log has %d bytes for %d puts",
				share, got.inVain.Load(), r.log.End(), got.confirmed.Load())
		}
		if got := r.Bottleneck(); got != store.NoBottleneck {
			t.Errorf("the bottleneck of an idle master is %d", got)
		}
	})
}

func TestProgressInLongStepsStillShowsItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, store.Options{SyncMaster: true}, newSlaves(1))
		r.steppingLink(t, 600*time.Millisecond, linkRate/4)
		if got := r.offer(t, 1, 12*time.Second); got.inVain.Load() > got.confirmed.Load()/4 {
			t.Errorf("%d puts are confirmed, and %d are stored in vain", got.confirmed.Load(), got.inVain.Load())
		}
	})
}

func TestNoPutIsRefusedThatCanBeConfirmedInTime(t *testing.T) {
	for name, c := range map[string]struct {
		factor       float64
		lasts, pause time.Duration
	}{
		"two seconds' work at once": {15, 100 * time.Millisecond, 0},
		"slaves that pause":         {0.5, 3 * time.Second, 2300 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, store.Options{SyncMaster: true}, newSlaves(1))
			paused := r.thinLink(t)
			paused.Store(true)
			time.AfterFunc(c.pause, func() { paused.Store(false) })
			if got := r.offer(t, c.factor, c.lasts); got.refused.Load()+got.inVain.Load() > 0 {
				t.Errorf("%s: %d puts are refused, and %d late", name, got.refused.Load(), got.inVain.Load())
			}
		})
	}
}

// A proxy gives a put half of its time if another broker group could take it.
func TestTheRefusalOfAHastyPutDoesNotMakeABurstAnOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, store.Options{SyncMaster: true}, newSlaves(1))
		r.thinLink(t)
		time.AfterFunc(100*time.Millisecond, func() {
			w := store.Wait{Acks: -1, Deadline: time.Now().Add(sendTime / 2)}
			if _, err := r.Put(t.Context(), &store.Message{Topic: "T", Body: largeBody}, w); !errors.Is(err, store.ErrNoRoom) {
				t.Errorf("the hasty put ends with %v", err)
			}
		})
		if got := r.offer(t, 15, 100*time.Millisecond); got.refused.Load()+got.inVain.Load() > 0 {
			t.Errorf("%d puts are refused, and %d late", got.refused.Load(), got.inVain.Load())
		}
	})
}

func TestOnlyPutsThatWaitForSlavesWaitForTheirRoom(t *testing.T) {
	for name, c := range map[string]struct {
		options      store.Options
		inSync, acks int
	}{
		"an asynchronous master":       {store.Options{}, 1, -1},
		"a put that asks for no slave": {store.Options{SyncMaster: true}, 1, 0},
		"no slave is in sync":          {store.Options{SyncMaster: true}, 0, -1},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, began := newRig(t, c.options, newSlaves(c.inSync)), time.Now()
			for range 200 {
				_, err := r.Put(t.Context(), &store.Message{Topic: "T", Body: largeBody}, store.Wait{Acks: c.acks})
				if err != nil || time.Since(began) > 0 {
					t.Fatalf("%s: %v after %v", name, err, time.Since(began))
				}
			}
		})
	}
}

func TestAnUnrefusablePutIsStoredWhenItsTimeIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, store.Options{SyncMaster: true}, newSlaves(1))
		for !r.IsCrowded() {
			_, err := r.Begin(t.Context(), &store.Message{Topic: "T", Body: largeBody}, byStore)
			testkit.Must(t, err)
		}
		for _, unrefusable := range []bool{false, true} {
			w, end := store.Wait{Acks: -1, Deadline: time.Now().Add(sendTime), Unrefusable: unrefusable}, r.log.End()
			_, err := r.Put(t.Context(), &store.Message{Topic: "T", Body: largeBody}, w)
			if errors.Is(err, store.ErrNoRoom) == unrefusable || r.log.End() > end != unrefusable {
				t.Errorf("unrefusable: %v; the error is %v, and the log has grown by %d", unrefusable, err, r.log.End()-end)
			}
		}
	})
}

func TestAWaitForRoomEndsWithTheEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := newRig(t, store.Options{SyncMaster: true}, newSlaves(1)), time.Now()
		time.AfterFunc(time.Second, func() {
			r.Stop()
			r.slaves.marks[1].Close(nil)
		})
		var err error
		for err == nil {
			_, err = r.Begin(t.Context(), &store.Message{Topic: "T", Body: largeBody}, byStore)
		}
		if !errors.Is(err, store.ErrStopping) || time.Since(began) != time.Second || r.log.End() > 1<<20+fileSize {
			t.Errorf("%v after %v, with %d bytes in the log", err, time.Since(began), r.log.End())
		}
	})
}

func TestPutsGetRoomInTheOrderOfTheirArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := newRig(t, store.Options{SyncMaster: true}, newSlaves(1)), time.Now()
		for !r.IsCrowded() {
			_, err := r.Begin(t.Context(), &store.Message{Topic: "T", Body: largeBody}, byStore)
			testkit.Must(t, err)
		}
		var puts sync.WaitGroup
		offsets := make([]int64, 3)
		for _, rank := range []int{1, 2, 0} {
			puts.Go(func() {
				w := store.Wait{Acks: -1, Came: began.Add(time.Duration(rank))}
				res, err := r.Put(t.Context(), &store.Message{Topic: "T", Body: largeBody}, w)
				if offsets[rank] = res.Offset; err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		time.AfterFunc(time.Second, func() { r.thinLink(t) })
		if r.AwaitWaitingPuts(t.Context()); time.Since(began) < time.Second || time.Since(began) > 1100*time.Millisecond {
			t.Errorf("the wait for the waiting puts has taken %v", time.Since(began))
		}
		if puts.Wait(); !slices.IsSorted(offsets) {
			t.Errorf("the offsets are %v", offsets)
		}
	})
}

func TestTheStoresOwnRecordsAndProducersShareTheRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, store.Options{SyncMaster: true}, newSlaves(1))
		r.thinLink(t)
		w, err := r.Writer()
		testkit.Must(t, err)
		const lasts = 6 * time.Second
		ctx, cancel := context.WithTimeout(t.Context(), lasts+sendTime)
		defer cancel()
		own := make(chan int64)
		go func() {
			var count int64
			for ; w.AwaitRoom(ctx, fileSize/3) == nil && ctx.Err() == nil; count++ {
				if _, err := w.Append(ctx, record.Draft{Topic: "T", Body: largeBody}); err != nil {
					t.Error(err)
				}
			}
			own <- count
		}()
		got := r.offer(t, 3, lasts)
		producers, timers := shareOfLink(got.confirmed.Load(), lasts+sendTime), shareOfLink(<-own, lasts+sendTime)
		if producers < 0.5 || timers < 0.15 || math.Abs(producers+timers-1) > 0.15 {
			t.Errorf("producers get %.2f of the link, and the store's own records %.2f", producers, timers)
		}
	})
}
