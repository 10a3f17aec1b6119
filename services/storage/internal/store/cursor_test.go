package store_test

import (
	"testing"

	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// A topic that RocketMQ has made again goes on behind its new messages, however far the queues are built.
func TestPutsFollowTheNewMessagesOfARecreatedTopic(t *testing.T) {
	for _, built := range []string{"nothing", "the old messages", "all"} {
		r := newRig(t, store.Options{}, newSlaves(0))
		put := func(count int) (last store.Result) {
			for range count {
				var err error
				if last, err = r.Put(t.Context(), msg("x"), byStore); err != nil {
					t.Fatal(err)
				}
			}
			return last
		}
		begin := func(dispatched int64) {
			if err := r.BeginEpoch(dispatched, r.log.End()); err != nil {
				t.Fatal(err)
			}
		}
		put(10)
		old := r.log.End()
		begin(old) // without a queue the cursor is at 0 again, as after a deletion
		put(3)
		to := map[string]int64{"the old messages": old, "all": r.log.End()}[built]
		if err := r.disp.CatchUp(t.Context(), to); err != nil {
			t.Fatal(err)
		}
		begin(to)
		if got := put(1).QueueOffset; got != 3 {
			t.Errorf("built %s: the next put has queue offset %d", built, got)
		}
		r.show(t)
		if got, err := r.Get(t.Context(), get(0)); err != nil || len(got.Records) != 4 || got.Records[0].Offset != old {
			t.Errorf("built %s: %d messages, %v", built, len(got.Records), err)
		}
	}
}
