package worker

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// WarmUp is the part of a measurement that does not count.
const WarmUp = 100 * time.Millisecond

// Loop lets callers, each made by `caller`, do one thing after the other for d, or until each has done one that counts, and
// answers with rate and percentiles.
func Loop(callers int, d time.Duration, caller func(i int) func() error) (Answer, error) {
	took := make([][]time.Duration, callers)
	errs := make([]error, callers)
	warm := time.Now().Add(WarmUp)
	end := warm.Add(d)
	var wg sync.WaitGroup
	for i := range callers {
		do := caller(i)
		wg.Go(func() {
			mine := make([]time.Duration, 0, 1<<12)
			for began := time.Now(); errs[i] == nil && (len(mine) == 0 || began.Before(end)); {
				errs[i] = do()
				now := time.Now()
				if began.After(warm) {
					mine = append(mine, now.Sub(began))
				}
				began = now
			}
			took[i] = mine
		})
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return Answer{}, err // the others say the same
		}
	}
	return Report(slices.Concat(took...), d)
}

// Window keeps n things under way for d: send begins one, and its callback is called at its end, by one goroutine in the order
// of the calls to send. It answers with rate and percentiles.
func Window(n int, d time.Duration, send func(done func(error)) error) (Answer, error) {
	room := make(chan struct{}, n)
	took := make([]time.Duration, 0, 1<<16)
	var failed error        // until all have ended the callbacks' own, as is took
	var counted atomic.Bool // or one has failed
	warm := time.Now().Add(WarmUp)
	end := warm.Add(d)
	for {
		room <- struct{}{}
		began := time.Now()
		if counted.Load() && !began.Before(end) {
			<-room
			break
		}
		err := send(func(oneErr error) {
			switch {
			case oneErr != nil:
				failed = oneErr
				counted.Store(true)
			case began.After(warm):
				took = append(took, time.Since(began))
				counted.Store(true)
			}
			<-room
		})
		if err != nil {
			return Answer{}, err // the others may never end
		}
	}
	for range n {
		room <- struct{}{}
	}
	if failed != nil {
		return Answer{}, failed
	}
	return Report(took, d)
}

// Report turns the durations of what was done within d into a rate and percentiles.
func Report(took []time.Duration, d time.Duration) (Answer, error) {
	if len(took) == 0 {
		return Answer{}, errors.New("nothing was done in that time")
	}
	slices.Sort(took)
	percentile := func(p float64) float64 { return float64(took[int(p*float64(len(took)-1))].Nanoseconds()) / 1e3 }
	a := Rated(float64(len(took)), d, percentile(0.50), percentile(0.99))
	a.Number["p99.9 us"], a.Number["longest us"] = percentile(0.999), percentile(1)
	return a, nil
}

// Rated is the answer for n things that were done within d; "done" is about what was done in all, with the warm-up.
func Rated(n float64, d time.Duration, p50, p99 float64) Answer {
	return Answer{Number: map[string]float64{
		"done": n * (d + WarmUp).Seconds() / d.Seconds(), "per second": n / d.Seconds(), "p50 us": p50, "p99 us": p99,
	}}
}
