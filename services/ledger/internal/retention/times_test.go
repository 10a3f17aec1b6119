package retention

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// TestEntriesExpireOnTime commits an entry a minute for a day, and then none.
func TestEntriesExpireOnTime(t *testing.T) {
	const age, day = 640 * time.Minute, 24 * 60
	start, first := time.UnixMilli(1e12), raft.Index(0)
	var all times
	for minute := range raft.Index(2 * day) {
		now := start.Add(time.Duration(minute) * time.Minute)
		all.note(now, age, first, min(minute, day))
		first = max(first, all.expired(now, age)+1)
		if most, least := min(minute-640, day), min(minute-650, day); first-1 > max(most, -1) || first-1 < least {
			t.Fatalf("minute %d: purged to %d, want %d to %d", minute, first-1, least, most)
		}
		if len(all) > stampsPerAge+1 {
			t.Fatalf("minute %d: %d stamps", minute, len(all))
		}
	}
}

func TestClockThatWasSetBack(t *testing.T) {
	now := time.UnixMilli(1e12)
	var all times
	all.note(now, time.Hour, 0, 10)
	all.note(now.Add(-48*time.Hour), time.Hour, 0, 20)
	if got := all.expired(now, time.Hour); got != raft.NoIndex {
		t.Errorf("entries up to %d have expired", got)
	}
}

func FuzzDecodeTimes(f *testing.F) {
	f.Add([]byte(`[{"index":5,"time":1},{"index":50,"time":2},{"index":60,"time":3}]`), int64(20))
	f.Add([]byte(`[{"index":5,"time":1}]`), int64(-1))
	f.Add([]byte(`[{"index":5,"time":1},{"index":4,"time":2}]`), int64(20))
	f.Add([]byte(`null`), int64(0))
	f.Fuzz(func(t *testing.T, data []byte, committed int64) {
		all, err := decodeTimes(data, raft.Index(committed))
		if err != nil {
			return
		}
		if slices.ContainsFunc(all, func(s stamp) bool { return s.Index < 0 || s.Index > raft.Index(committed) }) {
			t.Fatalf("%v with the commit index %d", all, committed)
		}
		saved, _ := json.Marshal(all)
		if again, err := decodeTimes(saved, raft.Index(committed)); err != nil || !slices.Equal(all, again) {
			t.Fatalf("%v, then %v, %v", all, again, err)
		}
	})
}
