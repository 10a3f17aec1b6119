package table

import (
	"testing"

	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// TestDiffShowsOffsetZeroOfQueueZero: it is not the same as no offset.
func TestDiffShowsOffsetZeroOfQueueZero(t *testing.T) {
	both := entry.QueueOffset{Queue: 1, Offset: 5}
	var got []Difference
	diffOffsets(entry.ConsumerOffsets, "T@G", entry.NewOffsets(entry.QueueOffset{}, both), entry.NewOffsets(both),
		func(d Difference) bool { got = append(got, d); return true })
	want := Difference{Kind: entry.ConsumerOffsets, Key: "T@G", Field: "queue 0", Left: "0"}
	if len(got) != 1 || got[0] != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
