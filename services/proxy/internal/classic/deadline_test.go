package classic

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

func pass(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // fake time

func TestSendsOfAMomentShareAContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 640 * time.Millisecond
		contexts := &sharedContexts{parent: t.Context()}
		first := contexts.withTimeout(time.Now(), limit)
		pass(9 * time.Millisecond)
		if contexts.withTimeout(time.Now(), limit) != first {
			t.Error("a send of the same moment has a context of its own")
		}
		for _, own := range []time.Duration{limit + 2*time.Millisecond, limit / 2} {
			if deadline, _ := contexts.withTimeout(time.Now(), own).Deadline(); time.Until(deadline) != own {
				t.Errorf("a send of %v gets %v", own, time.Until(deadline))
			}
		}
	})
}

func TestAllTriesOfASendAreAnsweredWithinItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		times, began := &sendDeadlines{clientTimeout: 3 * time.Second}, time.Now()
		r := &Request{Command: &frame.Command{Code: sendWithShortNames, Fields: map[string]string{"i": "UNIQ_KEY\x01id"}}}
		for try := range 3 {
			deadline, first := times.deadline(r, time.Now())
			if !deadline.After(time.Now()) || deadline.Sub(began) >= times.clientTimeout {
				t.Errorf("try %d ends after %v", try, deadline.Sub(began))
			}
			pass(time.Until(deadline))
			times.recordFailure(r, first)
		}
		pass(time.Second)
		deadline, _ := times.deadline(r, time.Now())
		if time.Until(deadline) != 2500*time.Millisecond || len(times.firstTryTimes) > 0 {
			t.Errorf("a later send of the message gets %v, and %d are kept", time.Until(deadline), len(times.firstTryTimes))
		}
	})
}
