package coordinator

import (
	"math"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

func TestRemovedLiteMessagesCountBeforeAndAfterTheSubscription(t *testing.T) {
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
		_, removed := r.c.LagAndLoss("G", topic, entry.QueueOffset{Offset: entry.NoOffset}, r.ends(math.MaxInt64)[topic][0])
		r.check(removed == 3, "%d messages count as removed, want 3", removed)
	})
}

func TestALateSubscriberHasMissedRemovedLiteMessages(t *testing.T) {
	simulate(t, func(r *rig) {
		topic := inT("a")
		r.bind()
		r.mu.Lock()
		r.begins[place{topic, 0}] = 5
		r.mu.Unlock()
		r.putLite("a", 6)
		r.subscribe("m", "a")
		r.ack(r.expectLite("m", "a5")...)
		pass(time.Minute)
		_, removed := r.c.LagAndLoss("G", topic, entry.QueueOffset{Offset: 6}, r.ends(math.MaxInt64)[topic][0])
		r.check(removed == 5, "%d messages count as removed, want 5", removed)
	})
}

func TestANewLiteGroupHasNotMissedWhatAnotherGroupHasRead(t *testing.T) {
	for readByOther, want := range map[int64]int64{5: 0, 0: 5} {
		simulate(t, func(r *rig) {
			topic, bounds := inT("a"), storageclient.Bounds{Min: 5, Max: 6}
			r.bind()
			r.mu.Lock()
			r.begins[place{topic, 0}] = 5
			r.mu.Unlock()
			r.putLite("a", 6)
			r.c.CountLossBeforeCommit(r.t.Context(), "other", topic, entry.QueueOffset{Offset: readByOther}, bounds)
			r.commitOffset(topic, "other", 6)
			r.must(r.tables.FlushCommits(r.t.Context()))
			r.subscribe("m", "a")
			r.expectLite("m", "a5")
			_, removed := r.c.LagAndLoss("G", topic, entry.QueueOffset{Offset: entry.NoOffset}, bounds)
			r.check(removed == want, "%d messages count as removed, want %d", removed, want)
		})
	}
}

// A request for the lag may read the bounds before an expiry, and the offsets after it.
func TestALiteTopicThatHasJustExpiredHasLostNothing(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("m", "a")
		_, removed := r.c.LagAndLoss("G", inT("a"), entry.QueueOffset{Offset: entry.NoOffset},
			storageclient.Bounds{Min: 5, Max: 5})
		r.check(removed == 0, "%d messages count as removed", removed)
	})
}
