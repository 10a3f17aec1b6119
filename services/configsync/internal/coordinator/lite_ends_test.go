package coordinator

import (
	"math"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

func TestRemovedLiteMessagesCountFromTheSubscriptionOn(t *testing.T) {
	simulate(t, func(r *rig) {
		topic := inT("a")
		retain := func(first int64) {
			pass(time.Second)
			r.mu.Lock()
			r.begins[place{topic, 0}] = first
			r.mu.Unlock()
			r.putLite("a", 0)
			pass(time.Second)
		}
		r.bind()
		r.subscribe("m", "other")
		r.expectLite("m", "")
		r.putLite("a", 4)
		retain(1)
		r.subscribe("m", "a")
		retain(3)
		r.expectLite("m", "a3")
		_, removed := r.c.Account("G", topic, entry.QueueOffset{Offset: entry.NoOffset}, r.ends(math.MaxInt64)[topic][0])
		r.check(removed == 2, "%d messages count as removed, want 2", removed)
	})
}
