package requests

import (
	"testing"
	"testing/synctest"
	"time"
)

func pass(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // fake time

func TestSendsOfAMomentShareAContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 640 * time.Millisecond
		contexts := &SharedContexts{Parent: t.Context()}
		first := contexts.WithTimeout(time.Now(), limit)
		pass(9 * time.Millisecond)
		if contexts.WithTimeout(time.Now(), limit) != first {
			t.Error("a send of the same moment has a context of its own")
		}
		for _, own := range []time.Duration{limit + 2*time.Millisecond, limit / 2} {
			if deadline, _ := contexts.WithTimeout(time.Now(), own).Deadline(); time.Until(deadline) != own {
				t.Errorf("a send of %v gets %v", own, time.Until(deadline))
			}
		}
	})
}
