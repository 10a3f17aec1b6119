package coordinator

import (
	"math"
	"strings"
	"testing"
	"time"
)

// A message that cannot be copied keeps its place, and its tries do not multiply the others.
func TestForwardingStopsAtAFailedCopy(t *testing.T) {
	simulate(t, func(r *rig) {
		const from, to, count, bad = "%RETRY%G", "%RETRY%G_T", 3 * maxCopies, 2*maxCopies - 1
		expect := func(want int64) {
			offset, copies := r.tables.Offsets(from, "G")[0].Offset, r.ends(math.MaxInt64).Max(to, 0)
			r.check(offset == want && copies == want, "at offset %d with %d copies, want %d", offset, copies, want)
		}
		r.mu.Lock()
		r.refused = []byte{bad}
		r.mu.Unlock()
		r.put(from, 0, count)
		r.expect(&request{ClientId: "m"})
		pass(time.Minute)
		expect(bad)
		r.check(strings.Contains(r.logged.Tail(), "retries cannot follow"), "the log has %s", r.logged.Tail())
		r.mu.Lock()
		r.refused = nil
		r.mu.Unlock()
		pass(2 * failurePause)
		expect(count)
	})
}

func TestForwardingCountsWhatItFindsRemoved(t *testing.T) {
	simulate(t, func(r *rig) {
		const from = "%RETRY%G"
		r.put(from, 0, 5)
		r.mu.Lock()
		r.refused = []byte{1}
		r.mu.Unlock()
		r.expect(&request{ClientId: "m"})
		pass(time.Minute)
		r.mu.Lock()
		r.refused, r.begins[place{from, 0}] = nil, 3 // the watch does not show it
		r.mu.Unlock()
		pass(2 * failurePause)
		at := r.tables.Offsets(from, "G")[0]
		lag, removed := r.c.LagAndLoss("G", from, at, r.ends(math.MaxInt64)[from][0])
		r.check(lag == 0 && removed == 2, "lag %d, removed %d", lag, removed)
	})
}
