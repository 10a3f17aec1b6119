package judge

import (
	"testing"
	"time"
)

func TestAForcedPromotionDoesNotExcuseARequiredEntry(t *testing.T) {
	entry := Entry{"broker-a", "orders"}
	for _, required := range []bool{false, true} {
		for _, found := range []bool{false, true} {
			h := New()
			h.Require(entry, required)
			h.Observe(entry.Broker, State{Forced: true, Forfeited: true})
			if got := h.CheckTables(map[Entry]bool{entry: found}); (len(got) == 0) != (found == required) {
				t.Errorf("an entry that is required (%t) and found (%t) gives %v", required, found, got)
			}
		}
	}
}

func TestAnOffsetMustBeThatOfThePrevailingHistory(t *testing.T) {
	for found, want := range map[int64]Check{1: AckUndone, 2: "", 3: Skipped} {
		var got Check
		for _, f := range CheckOffset("billing", 2, found) {
			got = f.Check
		}
		if got != want {
			t.Errorf("the offset %d fails %q, want %q", found, got, want)
		}
	}
}

func TestARestoreExcusesOnlyTheChangesAfterItsTables(t *testing.T) {
	for tablesLater, want := range map[time.Duration]int{-time.Hour: 1, time.Hour: 2} {
		h := New()
		h.Require(Entry{"broker-a", "orders"}, true)
		h.Require(Entry{"broker-b", "orders"}, true)
		h.StartRestored("broker-a", time.Now().Add(tablesLater))
		if got := h.CheckTables(nil); len(got) != want {
			t.Errorf("tables from %v after the changes give %v, want %d findings", tablesLater, got, want)
		}
	}
}
