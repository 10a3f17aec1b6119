package route

import (
	"testing"
	"time"
)

func TestARouteAwaitsItsLookupAfterAnOldFailure(t *testing.T) {
	now := time.Now()
	for age, want := range map[time.Duration]bool{lookupTimeout: false, 30 * time.Second: true} {
		failed := cached[int]{err: errNoAnswer, lookedUpAt: now.Add(-age), runningLookup: &lookup{}}
		if route, send := failed.mustWait(freshIfQuick, now), failed.mustWait(recentlyCached, now); route != want || send {
			t.Errorf("%v after a failure, a route waits: %t; a send waits: %t", age, route, send)
		}
	}
}
