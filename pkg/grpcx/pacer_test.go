package grpcx

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// congest makes a pacer find its probe still in the scheduler's queue, and then takes all its places.
func congest(p *Pacer) {
	p.probeBegan.Store(new(time.Now().Add(-2 * congestedAfter)))
	p.Pass()
	p.probeBegan.Store(nil)
	for range pacedAtOnce {
		p.places <- struct{}{}
	}
}

func TestAPacerHoldsCallersBackOnlyWhileTheSchedulerIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pacer
		for range 10 * probeEvery {
			p.Pass()
		}
		synctest.Wait()
		if p.places != nil {
			t.Fatal("callers were paced although the scheduler has kept up")
		}
		congest(&p)
		var passed atomic.Int32
		for range 100 {
			go func() { p.Pass(); passed.Add(1) }()
		}
		synctest.Wait()
		if passed.Load() > 0 {
			t.Errorf("%d callers have passed while all places are taken", passed.Load())
		}
		<-p.places
		synctest.Wait()
		if passed.Load() != 100 {
			t.Errorf("%d of 100 callers have passed through a free place", passed.Load())
		}
		<-time.After(calmAfter)
		if p.congested() {
			t.Error("pacing goes on after the load")
		}
	})
}

func TestOnlyCallsOfThePacedServiceWaitAndOnlyLargeOnesAreRefused(t *testing.T) {
	for method, want := range map[string]struct {
		waits bool
		err   error
	}{
		"/Peers/Heartbeat": {false, nil},
		"/Messages/Ack":    {true, nil},
		"/Messages/Send":   {true, ErrOverloaded},
	} {
		synctest.Test(t, func(t *testing.T) {
			reported := false
			s := &Server{opts: ServerOptions{
				PacedService: "Messages", LargeRequests: []string{"/Messages/Send"}, Overloaded: func() { reported = true },
			}}
			congest(&s.pacer)
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			defer time.AfterFunc(2*time.Second, func() { <-s.pacer.places }).Stop()
			began := time.Now()
			err := FromStatus(s.pace(ctx, method))
			if !errors.Is(err, want.err) || time.Since(began) > 0 != want.waits || reported != (err != nil) {
				t.Errorf("%s: %v after %v; reported: %v", method, err, time.Since(began), reported)
			}
		})
	}
}
