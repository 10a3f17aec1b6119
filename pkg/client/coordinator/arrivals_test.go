package coordinator

import (
	"slices"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestOnlyBatchesWhoseConnectionHoldsHaveArrived(t *testing.T) {
	old, sound, broken := time.Now().Add(-ArrivalTime), func() bool { return false }, func() bool { return true }
	for closing, want := range map[bool][]uint64{false: {1}, true: {1, 3}} {
		a := arrivals{all: map[uint64]arrival{
			1: {"", old, sound}, 2: {"", old, broken}, 3: {"", time.Now(), sound}, 4: {"", time.Now(), broken},
		}}
		got, _ := a.due(closing)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("closing %v: %v, want %v", closing, got, want)
		}
	}
}

func TestAJournalKnowsWhatItHasForgotten(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		var j journal
		for version := range int64(10) {
			j.add([]*report{{}, {}}, &configsyncv1.SettleResponse{Ordered: []int32{1, 2}, Version: version})
			<-time.After(time.Second)
		}
		for version, want := range map[int64]configsyncv1.Replay{
			3: configsyncv1.Replay_REPLAY_INCOMPLETE, 4: configsyncv1.Replay_REPLAY_COMPLETE,
		} {
			if reports, end := j.since(version); len(reports) != 6 || end != want {
				t.Errorf("since %d: %d reports, %v", version, len(reports), end)
			}
		}
	})
}
